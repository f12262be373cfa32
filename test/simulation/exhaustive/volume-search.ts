/**
 * Tries every sequence of events up to a given length on one volume: replicas on a1 and b1, and a diskless writer on a2. Each event either
 * settles, or is interrupted by the next one. Then all machines return, and the VM must run again without a forced command.
 */
import { randomFrom } from '../../../src/testbed/sim/schedule/random.ts'
import type { Fault } from '../../../src/testbed/sim/schedule/schedule.ts'
import { Life } from '../../bench/site-life/life.ts'
import { Site } from '../../bench/site-life/site.ts'

/** Undefined if the event is not possible now. */
type Event = (site: Site) => Fault | undefined

const isOn = ({ world }: Site, node: string): boolean => world.nodeByName.get(node)?.isPowered === true
const power =
  (node: string): Event =>
  (site) => ({ kind: isOn(site, node) ? 'power-off' : 'power-on', target: node })
const whileOn =
  (fault: Fault & { readonly target: string }): Event =>
  (site) =>
    isOn(site, fault.target) ? fault : undefined

const events: Readonly<Record<string, Event>> = {
  'power a1': power('a1'),
  'power b1': power('b1'),
  'power a2': power('a2'),
  'reboot a1': whileOn({ kind: 'shutdown', target: 'a1', backMs: 10_000 }),
  'reboot b1': whileOn({ kind: 'shutdown', target: 'b1', backMs: 10_000 }),
  'the disk of b1 fails': whileOn({ kind: 'storage', target: 'b1', how: 'disk-fails' }),
  'link cut': () => ({ kind: 'cut', from: 'a', to: 'b', isOneWay: false }),
}

/** Long enough for DRBD to notice a loss, and for a single node to be fenced and taken over. */
const WAITS_MS = [3_000, 30_000]

type Step = readonly [event: string, waitMs: number]

/** @returns the problems, or undefined if the sequence is not possible. */
async function runSequence(steps: readonly Step[]): Promise<readonly string[] | undefined> {
  const volumes = [{ home: 'a2', replicas: ['a1', 'b1'] }]
  const site = new Site({ nodesOfRooms: [2, 2], volumes, isSpread: true, rebootMs: [10_000, 12_000] })
  const life = new Life(site, randomFrom(1))
  await site.wait(3_000)
  for (const [name, waitMs] of steps) {
    const fault = events[name]?.(site)
    if (!fault) return undefined
    site.apply(fault)
    await site.wait(waitMs)
  }
  site.apply({ kind: 'heal' })
  life.power('power-on', life.nodes)
  await site.wait(15_000)
  return [...(await life.recover()), ...site.harm([]).violations]
}

/** @returns how many sequences it ran, and those that ended badly. */
export async function searchVolume(depth: number, first = Object.keys(events)): Promise<{ count: number; failures: string[] }> {
  const stepsOf = (names: readonly string[]): readonly Step[] => names.flatMap((name) => WAITS_MS.map((waitMs) => [name, waitMs] as const))
  let sequences = stepsOf(first).map((step) => [step])
  for (let length = 1; length < depth; length++)
    sequences = sequences.flatMap((steps) => stepsOf(Object.keys(events)).map((step) => [...steps, step]))
  const found = { count: 0, failures: [] as string[] }
  // The return of the machines interrupts no last event: that would be one more.
  for (const steps of sequences.filter((one) => one.at(-1)?.[1] === WAITS_MS[1])) {
    const problems = await runSequence(steps)
    if (problems !== undefined) found.count += 1
    if (problems?.length)
      found.failures.push(`${steps.map(([name, waitMs]) => `${name} (${waitMs} ms)`).join('; ')}: ${problems.join('; ')}`)
  }
  return found
}
