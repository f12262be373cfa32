/** An outlet cannot say which machine it feeds. `roomfence power-test` finds out by cutting the power once, and the result is recorded. */
import { createHash } from 'node:crypto'
import type { FeedConfiguration } from '../../config/power-schema.ts'
import { type Feed, statusOfAll, switchAll } from './feed.ts'

/** Any change to a node's feeds needs a new test. The order of feeds and options, and the quoting of values, do not count. */
export function mappingDigest(node: string, feeds: readonly FeedConfiguration[]): string {
  const texts = feeds.map(({ agent, options }) =>
    [
      agent,
      ...Object.entries(options)
        .map((entry) => entry.join('='))
        .toSorted(),
    ].join('\n'),
  )
  return createHash('sha256')
    .update(JSON.stringify([node, texts.toSorted()]))
    .digest('hex')
    .slice(0, 16)
}

export interface MappingTest {
  readonly node: string
  readonly feeds: readonly Feed[]
  /** The boot id of every node that sends heartbeats now. */
  readonly heard: () => Promise<ReadonlyMap<string, string>>
  readonly bootWithinMs: number
  /** Rejects when the operator interrupts the test. */
  readonly sleep: (ms: number) => Promise<void>
  readonly print: (line: string) => void
}

const SWITCH_WITHIN_MS = 60_000
const STAY_OFF_MS = 10_000
const LOOK_EVERY_MS = 10_000

/** @throws Error with the reason if the feeds do not power exactly this node. */
export async function testMapping(test: MappingTest): Promise<void> {
  const { node, feeds, heard, bootWithinMs, sleep, print } = test
  if ((await statusOfAll(feeds)).includes('off')) throw new Error('a feed is already off: switch all feeds on first')
  const before = await heard()
  if (!before.has(node)) throw new Error(`${node} sends no heartbeats: start it and its agent first`)
  try {
    await cutPower(test, [...before.keys()])
  } finally {
    print('Switching the feeds on again.')
    for (const error of await switchAll(feeds, 'on', SWITCH_WITHIN_MS)) print(`SWITCH THIS FEED ON BY HAND: ${error}`)
  }
  for (let waitedMs = 0; waitedMs < bootWithinMs; waitedMs += LOOK_EVERY_MS) {
    print(`Waiting for ${node} to boot (${waitedMs / 1000} s). Press its power button if it does not start by itself.`)
    await sleep(LOOK_EVERY_MS)
    const bootId = (await heard()).get(node)
    if (bootId === before.get(node)) throw new Error(`${node} was silent but did not reboot: the feeds may power its network switch`)
    if (bootId !== undefined) return
  }
  throw new Error(`${node} did not return within ${bootWithinMs / 1000} s: start it, and repeat the test with a longer --wait`)
}

async function cutPower({ node, feeds, heard, sleep, print }: MappingTest, running: readonly string[]): Promise<void> {
  print(`Switching off the feeds of ${node} for ${STAY_OFF_MS / 1000} s.`)
  const [error] = await switchAll(feeds, 'off', SWITCH_WITHIN_MS)
  if (error !== undefined) throw new Error(error)
  await sleep(STAY_OFF_MS)
  const left = await heard()
  const others = running.filter((one) => one !== node && !left.has(one))
  if (others.length > 0) throw new Error(`${others.join(', ')} fell silent: correct the feeds of ${node} in power.fenceAgents`)
  if (left.has(node)) throw new Error(`${node} still runs: a feed is missing or wrong in power.fenceAgents`)
  if ((await statusOfAll(feeds)).includes('on')) throw new Error('a feed switched itself on again: disable that in the device')
}
