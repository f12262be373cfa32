import { expect, test } from 'vitest'
import { at, lostFence } from '../../../test/support/lost-vms.ts'
import { watched } from '../../../test/support/watched.ts'
import { lossesOf } from '../../domain/failover/outcome/losses.ts'
import { vmOutcomes } from '../../domain/failover/outcome/vm-outcome.ts'
import { explanationText } from './events.ts'
import { explainPublished } from './published.ts'

const outcome = { state: 'running', newNode: 'a1', runningAt: at(14) } as const
const fence = lostFence(
  ['db', 'web'].map((name) => ({ name, state: 'running', outcome })),
  'Unfenced',
)
const viewer = { client: { list: async () => ({ items: [fence] }) } as never, namespace: 'roomfence' }
/** The coordinator knows more than the Fence has recorded. */
const outcomes = vmOutcomes({ fence, nowMs: Date.parse(at(700)) }).map((vm) => ({ ...vm, newNode: 'a2' }))
const { overview } = watched({ shell: { losses: lossesOf([{ fence, outcomes }]) } })

const textOf = async (name: string, maxVms: number): Promise<string> => {
  const incidents = overview.incidents.map((incident) => ({ ...incident, vms: incident.vms.slice(0, maxVms) }))
  return explanationText(await explainPublished(name, viewer, { ...overview, incidents }), false)
}

test('a viewer gets an incident from the published status', async () => {
  expect(await textOf('fence-1', 2)).toMatch(/^shop\/db +runs +14 s +b1 -> a2 [^]*^shop\/web +runs +14 s +b1 -> a2 /m)
})

test.each([0, 1])('if the published status lists %i of 2 VMs, a viewer gets both from the Fence', async (maxVms) => {
  expect(await textOf('', maxVms)).toMatch(/^shop\/db +runs +14 s +b1 -> a1 [^]*^shop\/web +runs +14 s +b1 -> a1 /m)
})

test('a viewer is told that a Fence does not exist', async () => {
  expect(await explainPublished('fence-9', viewer, overview)).toMatchObject({ isMissing: true })
})
