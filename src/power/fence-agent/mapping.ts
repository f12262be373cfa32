/** An outlet cannot say which machine it feeds. `roomfence power-test` finds out by cutting the power once, and the result is recorded. */
import { createHash } from 'node:crypto'
import { type FeedConfiguration, feedText } from '../../config/power-schema.ts'
import { type Feed, statusOfAll, switchAll } from './feed.ts'

/** Any change to a node's feeds needs a new test. The order of feeds and options, and the quoting of values, do not count. */
export function mappingDigest(node: string, feeds: readonly FeedConfiguration[]): string {
  return createHash('sha256')
    .update(JSON.stringify([node, feeds.map(feedText).toSorted()]))
    .digest('hex')
    .slice(0, 16)
}

export interface MappingTest {
  readonly node: string
  readonly feeds: readonly Feed[]
  /** The boot id of every node that sends heartbeats now. */
  readonly heard: () => Promise<ReadonlyMap<string, string>>
  /** The same limit as in a real fence. */
  readonly offWithinMs: number
  readonly bootWithinMs: number
  /** Rejects when the operator interrupts the test. */
  readonly sleep: (ms: number) => Promise<void>
  readonly print: (line: string) => void
}

const ON_WITHIN_MS = 60_000
const COUNTDOWN_MS = 5_000
const STAY_OFF_MS = 10_000
const LOOK_EVERY_MS = 10_000

/** @throws Error with the reason if the feeds do not power exactly this node. */
export async function testMapping(test: MappingTest): Promise<void> {
  const { node, feeds, heard, bootWithinMs, sleep, print } = test
  if ((await statusOfAll(feeds)).includes('off')) throw new Error('a feed is already off: switch all feeds on first')
  const before = await heard()
  if (!before.has(node)) throw new Error(`${node} sends no heartbeats: start it and its agent first`)
  print(`The power is cut in ${COUNTDOWN_MS / 1000} s. Press Ctrl-C to cancel.`)
  await sleep(COUNTDOWN_MS)
  // Otherwise a wrong outlet would pass while the power supply on the right one is broken.
  for (const [index, kept] of feeds.length > 1 ? feeds.entries() : []) {
    print(`Checking that ${node} runs on feed ${index + 1} alone.`)
    const isRunning = await survives(
      test,
      feeds.filter((feed) => feed !== kept),
      before,
    )
    if (!isRunning) throw new Error(`${node} does not run on feed ${index + 1} alone: check that outlet and its power supply`)
  }
  print(`Switching off all feeds of ${node} for ${STAY_OFF_MS / 1000} s.`)
  if (await survives(test, feeds, before)) throw new Error(`${node} still runs: a feed is missing or wrong in power.fenceAgents`)
  for (let waitedMs = 0; waitedMs < bootWithinMs; waitedMs += LOOK_EVERY_MS) {
    print(`Waiting for ${node} to boot (${waitedMs / 1000} s). Start it only if you see that it is off. Never restart it.`)
    await sleep(LOOK_EVERY_MS)
    const bootId = (await heard()).get(node)
    if (bootId === before.get(node)) throw new Error(`${node} was silent but did not reboot: the feeds may power its network switch`)
    if (bootId !== undefined) return
  }
  throw new Error(`${node} did not return within ${bootWithinMs / 1000} s: start it, and repeat the test with a longer --wait`)
}

/** Cuts these feeds, observes the node, and restores the power. */
async function survives(test: MappingTest, cut: readonly Feed[], before: ReadonlyMap<string, string>): Promise<boolean> {
  const observed = observeWithout(test, cut, before)
  await Promise.allSettled([observed])
  const errors = await switchAll(cut, 'on', ON_WITHIN_MS)
  if (errors.length > 0) throw new Error(`SWITCH THE FEEDS ON BY HAND: ${errors.join('; ')}`)
  test.print('The feeds are on again.')
  return observed
}

async function observeWithout(test: MappingTest, cut: readonly Feed[], before: ReadonlyMap<string, string>): Promise<boolean> {
  const { node, heard, sleep, offWithinMs } = test
  // Rejects if the operator has interrupted the test meanwhile.
  await sleep(0)
  const [error] = await switchAll(cut, 'off', offWithinMs)
  if (error !== undefined) throw new Error(error)
  await sleep(STAY_OFF_MS)
  const left = await heard()
  const others = [...before.keys()].filter((one) => one !== node && !left.has(one))
  if (others.length > 0) throw new Error(`${others.join(', ')} fell silent: correct the feeds of ${node} in power.fenceAgents`)
  if ((await statusOfAll(cut)).includes('on')) throw new Error('a feed switched itself on again: disable that in the device')
  return left.has(node)
}
