/**
 * Small worlds, to the end (docs/protocol/membership.md): every time at which a copy of a node's state begins, is started anew and is cut off with one of the
 * rooms; and every order in which agents are updated while a room is lost and comes back.
 */
import { expect, test } from 'vitest'
import { formatOf } from '../../src/consensus/protocol/formats.ts'
import { fencedNodes } from '../../src/consensus/protocol/membership.ts'
import type { Checkpoint } from '../../src/testbed/sim/run/expectation.ts'
import type { Fault, Schedule } from '../../src/testbed/sim/schedule/schedule.ts'
import { edit } from '../support/mutation.ts'
import { cut, scheduleOf } from './directed-schedules.ts'
import { buildMutant, type Simulator, withoutInvariants } from './mutant.ts'
import { runSchedule } from './bundled.ts'

async function firstWrong(
  { runSchedule: run }: Pick<Simulator, 'runSchedule'>,
  schedules: readonly Schedule[],
  checkpoints: readonly Checkpoint[] = [],
): Promise<unknown> {
  for (const schedule of schedules) {
    const { violations, unmet } = await run(schedule, false, checkpoints)
    if (violations.length + unmet.length > 0) return { violations, unmet: unmet[0], planned: schedule.planned }
  }
  return undefined
}

const everyOf = <A, B>(some: readonly A[], others: readonly B[]): readonly (readonly [A, B])[] =>
  some.flatMap((one) => others.map((other) => [one, other] as const))

/** b1 is away for four seconds, and its copy is believed meanwhile. Both are heard before the rooms are cut. */
const copy: Fault = { kind: 'copy', target: 'b1', at: 'a1', forMs: 60_000 }
const crash: Fault = { kind: 'crash', target: 'b1', backMs: 100 }
const replacements: readonly (readonly Fault[])[] = [[], [crash], [copy], [crash, copy]]
const copied = everyOf(everyOf([5_200, 5_700, 6_200], [13_500, 14_500, 16_000]), replacements).map(([[copiedMs, cutMs], replacement]) =>
  scheduleOf(1, {
    options: { hasWitness: false, preferredRoom: 'b', nodesOfRooms: [1, 2], vms: 0 },
    planned: [
      [5_000, { kind: 'leave', target: 'b1', backMs: 500 }],
      [copiedMs, copy],
      [cutMs, ...cut('a', 'b')],
      [cutMs + 100, ...replacement],
    ],
    untilMs: cutMs + 12_000,
    isLeftUnrepaired: true,
  }),
)

test('two agents that run as one node are both ignored once both were heard', async () => {
  expect(await firstWrong({ runSchedule }, copied)).toBeUndefined()
  const without = edit('consensus/protocol/step.ts#onMessage', 'if (isCopied(state, from, incarnation)) return', '')
  expect(await firstWrong(await buildMutant([without, ...withoutInvariants]), copied)).toBeDefined()
})

const APART_MS = 2_100
const install = (target: string): Fault => ({ kind: 'install', target, newestFormat: 2, backMs: 100 })
const events: readonly Fault[] = [
  install('a1'),
  install('a2'),
  install('b1'),
  { kind: 'power-off', target: 'b' },
  { kind: 'power-on', target: 'b' },
]
const ordersOf = (left: readonly Fault[]): readonly (readonly Fault[])[] =>
  left.length < 2 ? [left] : left.flatMap((event) => ordersOf(left.filter((other) => other !== event)).map((rest) => [event, ...rest]))
const updated = ordersOf(events).map((order) =>
  scheduleOf(1, {
    options: { newestFormat: 1, nodesOfRooms: [2, 1] },
    timings: { formatRaiseMs: 500 },
    planned: order.map((event, index) => [5_000 + index * APART_MS, event] as const),
    untilMs: 24_000,
  }),
)
const understood = Array.from(
  { length: 76 },
  (_, index): Checkpoint => ({
    atMs: 5_000 + index * 250,
    unmet: ({ observer, genesis, nodes }) => {
      const latest = observer.latest ?? genesis
      const fenced = new Set(fencedNodes(latest))
      return nodes
        .filter(({ name, newestFormat }) => !fenced.has(name) && newestFormat < formatOf(latest))
        .map(({ name }) => `${name} does not speak format ${formatOf(latest)}`)
    },
  }),
)

test('a newer format is used once all nodes support it, in any upgrade order', async () => {
  expect(await firstWrong({ runSchedule }, updated, understood)).toBeUndefined()
  const early = [
    edit(
      'consensus/protocol/agreement.ts#speaks',
      '(setupFrom(state, member, nowMs)?.formats.most ?? FIRST_FORMAT) >= format',
      'format > 0',
    ),
    edit('consensus/protocol/acceptor.ts#mayVote', 'isUnderstood(next, state.formats) &&', ''),
  ]
  expect(await firstWrong(await buildMutant([...early, ...withoutInvariants]), updated, understood)).toBeDefined()
})
