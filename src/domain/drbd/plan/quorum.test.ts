/** LINSTOR's defaults: quorum majority, replicas on a1 and b1, a tie-breaker on b2. Room b is lost, fenced and proved to have stopped. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { quietView, remembered } from '../../../../test/support/survivor-views.ts'
import { commandLine } from '../commands.ts'
import { judgeFreezeMode } from '../volume/freeze-mode.ts'
import type { Connection, Resource } from '../model.ts'
import type { ShownResource } from '../adapter/show.ts'
import { parseStatus } from '../adapter/status.ts'
import type { SurvivorView } from './survivor-view.ts'
import { planSurvivor } from './survivor.ts'

function made(name: string): Resource {
  const [resource] = parseStatus(readFileSync(join(import.meta.dirname, '../fixtures', `${name}.status.txt`), 'utf8'))
  if (resource === undefined) throw new Error(`no resource in ${name}`)
  return resource
}
const shownAs = ({ name, connections }: Resource, quorum: string | undefined): ShownResource => ({
  name,
  onSuspendedPrimaryOutdated: 'disconnect',
  quorum,
  connections: connections.map(({ peer, peerNodeId }) => ({
    peer,
    peerNodeId,
    fencing: 'dont-care',
    protocol: 'C',
    pingIntMs: 1_000,
    pingTimeoutMs: 500,
    allowTwoPrimaries: false,
    rrConflict: 'retry-connect',
  })),
})
const lost: ReadonlySet<string> = new Set(['b1', 'b2'])
const viewOf = (resource: Resource, change: Partial<SurvivorView> = {}): SurvivorView => ({
  ...quietView(resource, shownAs(resource, 'majority')),
  fenced: lost,
  provedStopped: lost,
  memory: remembered(lost),
  lastAcks: new Map([...lost].map((peer) => [peer, { atMs: 0, isWhole: true }])),
  ...change,
})
const ran = (view: SurvivorView): string => {
  const step = planSurvivor(view)
  return step.kind === 'run' ? commandLine(step.command).join(' ') : step.kind
}

describe('a survivor without quorum', () => {
  test.each(['no-quorum-secondary', 'no-quorum-primary-io-error', 'no-quorum-primary-suspended'])(
    'cannot write until quorum is turned off: %s',
    (name) => {
      const resource = made(name)
      expect(ran(viewOf(resource))).toBe('resource-options pvc-1 --quorum=off')
      const off = {
        ...resource,
        volumes: resource.volumes.map((one) => ({ ...one, hasQuorum: true })),
        suspended: { ...resource.suspended, quorum: false },
      }
      expect(ran(viewOf(off, { shown: shownAs(off, 'off') }))).toBe('done')
    },
  )

  test('turns quorum off before it resumes I/O, so that the guest gets no errors', () => {
    const resource = made('no-quorum-primary-suspended')
    const frozen = { ...resource, suspended: { ...resource.suspended, fencing: true } }
    expect(ran(viewOf(frozen))).toBe('resource-options pvc-1 --quorum=off')
    const off = {
      ...frozen,
      volumes: frozen.volumes.map((one) => ({ ...one, hasQuorum: true })),
      suspended: { ...frozen.suspended, quorum: false },
    }
    expect(ran(viewOf(off, { shown: shownAs(off, 'off') }))).toBe('resume-io 1000')
  })

  test('keeps quorum while an unfenced or unknown voter is missing', () => {
    const resource = made('no-quorum-secondary')
    const b1: ReadonlySet<string> = new Set(['b1'])
    expect(planSurvivor(viewOf(resource, { fenced: b1 }))).toMatchObject({
      kind: 'blocked',
      reason: expect.stringMatching(/b2 is unreachable but not fenced/),
    })
    expect(ran(viewOf(resource, { shown: shownAs(resource, undefined) }))).toBe('wait')
  })
})

test('restores quorum last, when every voter is connected and UpToDate', () => {
  const resource = made('no-quorum-secondary')
  const volumes = resource.volumes.map((one) => ({ ...one, hasQuorum: true }))
  const back = (change: Partial<Connection> = {}): Resource => ({
    ...resource,
    volumes,
    connections: resource.connections.map((one) => ({
      ...one,
      connectionState: 'Connected',
      volumes: one.volumes.map((volume) => ({
        ...volume,
        peerDiskState: volume.isPeerClient ? 'Diskless' : 'UpToDate',
        replicationState: 'Established',
      })),
      ...(one.peer === 'b2' ? change : {}),
    })),
  })
  const healed = (of: Resource) => ran({ ...quietView(of, shownAs(of, 'off')), formerQuorum: 'majority' })
  expect(healed(back())).toBe('resource-options pvc-1 --quorum=majority')
  expect(healed(back({ connectionState: 'Connecting' }))).toBe('done')
  expect(ran(quietView(back(), undefined))).toBe('done')
})

test('advises to turn quorum off only in freeze mode, because it is otherwise the only protection', () => {
  const resource = made('no-quorum-secondary')
  const advises = (fencing: string) => {
    const { connections, ...options } = shownAs(resource, 'majority')
    const shown = { ...options, connections: connections.map((one) => ({ ...one, fencing })) }
    const { warnings } = judgeFreezeMode({ resource, shown, ownRoom: 'a', peerRoom: () => 'b', usermodeHelper: 'disabled' })
    return warnings.join().includes('quorum is majority, but should be off')
  }
  expect(['resource-and-stonith', 'dont-care'].map(advises)).toEqual([true, false])
})
