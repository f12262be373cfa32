/** Stories of a room that is un-fenced while one survivor does not know of it. */
import type { Fault, Planned } from '../../src/testbed/sim/schedule/schedule.ts'
import { type DirectedSchedule, quarantineUnheard, quarantineWhileUnderWay } from './directed-schedules.ts'

const cut = (from: string, to: string, path?: number): Fault => ({ kind: 'cut', from, to, isOneWay: false, path })

/** a2 has not learned room b's un-fence, and moves its VMs at the end of its permit. A stall and a slow API server delay that call. */
export const quarantineWhileStopped: DirectedSchedule = (seed) => {
  const { options, planned, strikes, untilMs } = quarantineWhileUnderWay(seed, 16_750)
  return {
    options: { ...options, watchdogMs: 2_600 },
    planned: planned.map((one) => (one.fault.kind === 'api' ? { ...one, atMs: 17_000 } : one)).toSorted((a, b) => a.atMs - b.atMs),
    strikes: [...strikes, { moment: 'ordering', nth: 1, fault: { kind: 'stop', target: '@self', forMs: 1_400 } }],
    untilMs,
    finale: undefined,
  }
}

/**
 * Room b is un-fenced and reboots, so it starts a bound pod paused. a2 has not learned that, and moves the pod to a3, whose DRBD
 * does not reach room b. Room b loses the API server, and must not thaw the pod after its quarantine.
 */
export const quarantineWithoutApi: DirectedSchedule = (seed) => {
  const story = quarantineUnheard(seed)
  const more: readonly Planned[] = [
    { atMs: 14_600, fault: cut('a3', 'b', 1) },
    { atMs: 15_150, fault: { kind: 'power-off', target: 'b' } },
    { atMs: 15_160, fault: { kind: 'power-on', target: 'b' } },
    { atMs: 16_600, fault: { kind: 'heal', between: ['a3', 'api'] } },
  ]
  return {
    ...story,
    options: { ...story.options, nodesOfRooms: [3, 2], paths: 2, vms: 12, rebootMs: [10, 20] },
    planned: [...story.planned, ...more].toSorted((a, b) => a.atMs - b.atMs),
    strikes: [...story.strikes, { moment: 'decided', nth: 2, fault: cut('a2', 'a3') }],
  }
}
