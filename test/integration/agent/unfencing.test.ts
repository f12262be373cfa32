/** The coordinator's un-fence: from the checks to the epoch that a majority chooses, and on when it is learned. */
import { afterEach, expect, test } from 'vitest'
import { createUnfencing } from '../../../src/domain/unfence/unfencing.ts'
import type { Configuration } from '../../../src/domain/config/schema.ts'
import { createLog } from '../../../src/lib/observe/log.ts'
import { contactOf } from '../../../src/consensus/protocol/contact.ts'
import { agent, fencing, first, lifeOf, unfencing } from '../../support/protocol-states.ts'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import { createFailoverBed, eventually, type FailoverBed, testClock, testConfig } from '../../support/failover-bed.ts'

let bed: FailoverBed
const stopping = new AbortController()
afterEach(async () => {
  stopping.abort()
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
  const configuration = {
    failover: { ...testConfig, events: false },
    // A request would be made again after longer than a test may take.
    timings: { ...defaultTimings, detectMs: 3_600_000 },
    containment: { localDrivers: [] },
    networkFence: { classes: {} },
    isDryRun: false,
  } as unknown as Configuration
  const surroundings = {
    configuration,
    client: bed.client,
    clock: testClock,
    state: () => state,
    reported: () => [],
    signal: stopping.signal,
  }
  return { fenced, state, surroundings }
}

test('goes on with the epoch as soon as it is learned, and asks for it once where nothing is lost', async () => {
  const { fenced, state, surroundings } = await fencedCluster()
  Object.assign(contactOf(state, b1), { heardAtMs: Infinity, incarnation: lifeOf(b1), statement: { killedEpoch: fenced.epoch } })
  let requests = 0
  const shell = createUnfencing({ ...surroundings, requestUnfence: () => (requests += 1), log: createLog('fatal', 'test') })
  const done = shell.start(fenced.epoch, [b1], true, 'ada')
  await eventually('the epoch is asked for', () => requests > 0)
  expect(isFenced()).toBe(true)
  state.durable = { ...state.durable, membership: unfencing(fenced, 'b1') }
  shell.expectLeftovers()
  await eventually('its taint is gone', () => !isFenced())
  await done
  expect(requests).toBe(1)
})

test('an un-fence that stays rejected is one line in the log', async () => {
  const { fenced, surroundings } = await fencedCluster()
  const lines: string[] = []
  const log = Object.assign(createLog('fatal', 'test'), { warn: (_: unknown, text: string) => lines.push(text) })
  const shell = createUnfencing({ ...surroundings, requestUnfence: () => undefined, log })
  for (let time = 0; time < 3; time++) expect((await shell.startByItself(fenced.epoch, b1))?.outcome).toBe('rejected')
  expect(lines).toEqual(['un-fence of b1: rejected'])
})
