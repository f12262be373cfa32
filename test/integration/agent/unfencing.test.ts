/** The coordinator's un-fence: from the checks to the epoch that a majority chooses, and on when it is learned. */
import { afterEach, expect, test } from 'vitest'
import { contactOf } from '../../../src/consensus/protocol/contact.ts'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import { Unfencing } from '../../../src/domain/unfence/unfencing.ts'
import { createLog } from '../../../src/lib/observe/log.ts'
import { testEnv } from '../../support/env.ts'
import { createFailoverBed, eventually, type FailoverBed, testConfig } from '../../support/failover-bed.ts'
import { agent, fencing, first, lifeOf, unfencing } from '../../support/protocol-states.ts'

let bed: FailoverBed
let stopping = new AbortController()
afterEach(async () => {
  stopping.abort()
  stopping = new AbortController()
  await bed.close()
})

const b1 = nodeId('b1')
const isFenced = (): boolean =>
  ((bed.store.get('nodes', undefined, 'b1')?.['spec'] as { taints?: { key: string }[] } | undefined)?.taints ?? []).some(
    ({ key }) => key === 'roomfence.io/fenced',
  )

/** What the coordinator has in a cluster whose last fence is that of b1. */
async function fencedCluster() {
  bed = await createFailoverBed()
  bed.taint('b1', 'NoSchedule', 'roomfence.io/fenced')
  const fenced = fencing(first, 'b1')
  const { state } = agent('a1', { durable: { membership: fenced } })
  // A request would be repeated only after the test's timeout.
  const configuration = { failover: { ...testConfig, events: false }, timings: { ...defaultTimings, detectMs: 3_600_000 } }
  const env = testEnv({ configuration, client: bed.client, state: () => state, signal: stopping.signal })
  return { fenced, state, env }
}

test('requests the epoch once, and continues as soon as it is learned', async () => {
  const { fenced, state, env } = await fencedCluster()
  Object.assign(contactOf(state, b1), { heardAtMs: Infinity, incarnation: lifeOf(b1), statement: { killedEpoch: fenced.epoch } })
  let requests = 0
  const shell = new Unfencing({ ...env, feed: () => void (requests += 1) }, { reported: () => [] })
  const done = shell.start(fenced.epoch, [b1], true, 'ada')
  await eventually('the epoch is asked for', () => requests > 0)
  expect(isFenced()).toBe(true)
  state.durable = { ...state.durable, membership: unfencing(fenced, 'b1') }
  shell.expectLeftovers()
  await eventually('its taint is gone', () => !isFenced())
  await done
  expect(requests).toBe(1)
})

test('logs a repeated rejection once', async () => {
  const { fenced, env } = await fencedCluster()
  const lines: string[] = []
  const log = Object.assign(createLog('fatal', 'test'), { warn: (_: unknown, text: string) => lines.push(text) })
  const shell = new Unfencing({ ...env, log }, { reported: () => [] })
  for (let time = 0; time < 3; time++) expect((await shell.startAutomatically(fenced.epoch, b1))?.outcome).toBe('rejected')
  expect(lines).toEqual(['un-fence of b1: rejected'])
})
