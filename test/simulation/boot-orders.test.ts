/**
 * Every order in which two rooms of two nodes boot after a blackout, within a few slots of time, with the link between the rooms there, late or cut, and with
 * a node that fails once more: nobody who boots is fenced, and no two rooms write for themselves (docs/protocol/choosing.md, "Cold start").
 */
import { describe, expect, it } from 'vitest'
import type { Checkpoint } from '../../src/testbed/sim/run/expectation.ts'
import { type Fault, hostileTimings, HOSTILE_WATCHDOG_MS, type Schedule, shippedBrakes } from '../../src/testbed/sim/schedule/schedule.ts'
import type { World } from '../../src/testbed/sim/world/world.ts'
import { edit } from '../support/mutation.ts'
import { buildMutant, type Simulator, withoutInvariants } from './mutant.ts'
import { runSchedule } from './bundled.ts'

type Planned = readonly (readonly [atMs: number, fault: Fault])[]

const nodes = ['a1', 'a2', 'b1', 'b2'] as const
const BLACKOUT_MS = 5_000
/** Boots lie apart by less and by more than the time for which a silent node is waited for, and by less than the grace. */
const slotsMs = [100, 2_600, 7_100]
const UNTIL_MS = 30_000
/** So long after its grace a room that is alone has fenced the other. */
const SETTLED_MS = 5_000

/** At least one boots at once. */
const boots = Array.from({ length: slotsMs.length ** nodes.length }, (_, code) =>
  nodes.map((_node, i) => slotsMs[Math.floor(code / slotsMs.length ** i) % slotsMs.length] ?? 0),
).filter((one) => one.includes(slotsMs[0] ?? 0))

const linkCut: Fault = { kind: 'cut', from: 'a', to: 'b', isOneWay: false, path: undefined }
const links: Readonly<Record<'there' | 'late' | 'cut', Planned>> = {
  there: [],
  late: [
    [BLACKOUT_MS - 100, linkCut],
    [BLACKOUT_MS + 4_000, { kind: 'heal' }],
  ],
  cut: [[BLACKOUT_MS - 100, linkCut]],
}
const second: Readonly<Record<'nobody' | 'a node', Planned>> = {
  nobody: [],
  'a node': [
    [BLACKOUT_MS + 3_000, { kind: 'power-off', target: 'b1' }],
    [BLACKOUT_MS + 3_500, { kind: 'power-on', target: 'b1' }],
  ],
}

function scheduleOf(bootsMs: readonly number[], link: Planned, fails: Planned, isFreezeMode: boolean): Schedule {
  const planned: Planned = [
    ...link,
    [BLACKOUT_MS, { kind: 'power-off', target: 'a' }],
    [BLACKOUT_MS, { kind: 'power-off', target: 'b' }],
    ...fails,
    ...nodes.map((target, i) => [BLACKOUT_MS + (bootsMs[i] ?? 0), { kind: 'power-on', target }] as const),
  ]
  return {
    options: {
      seed: 1,
      nodesOfRooms: [2, 2],
      hasWitness: true,
      paths: 1,
      vms: 4,
      isFreezeMode,
      watchdogMs: HOSTILE_WATCHDOG_MS,
      tickMs: 50,
      rebootMs: [100, 200],
      timings: hostileTimings,
      brakes: shippedBrakes,
    },
    planned: planned.map(([atMs, fault]) => ({ atMs, fault })).toSorted((a, b) => a.atMs - b.atMs),
    strikes: [],
    untilMs: UNTIL_MS,
    finale: undefined,
    isLeftUnrepaired: true,
  }
}

const roomsThatWrite = (world: World): number =>
  new Set(world.copies.filter(({ state }) => state === 'running').map(({ node }) => world.nodes[node]?.room)).size

const fencedIn = ({ observer, genesis }: World): readonly string[] =>
  (observer.latest ?? genesis).members.filter(({ standing }) => standing === 'fenced').map(({ node }) => node)

const everyHalfSecond = (isWrong: (world: World) => string | undefined): readonly Checkpoint[] =>
  Array.from({ length: (UNTIL_MS - BLACKOUT_MS) / 500 }, (_, i) => ({
    atMs: BLACKOUT_MS + 250 + i * 500,
    unmet: (world) => [isWrong(world) ?? []].flat(),
  }))

const nobodyIsFenced = everyHalfSecond((world) => (fencedIn(world).length > 0 ? `${fencedIn(world).join(', ')} fenced` : undefined))
const neverApart = everyHalfSecond((world) => (roomsThatWrite(world) > 1 ? 'both rooms write, and the link is cut' : undefined))
const allRun: Checkpoint = {
  atMs: UNTIL_MS,
  unmet: (world) => (world.copies.filter(({ state }) => state === 'running').length < 4 ? ['not all VMs run'] : []),
}
const oneGoesOn: Checkpoint = {
  atMs: BLACKOUT_MS + 7_500 + hostileTimings.bootGraceMs + SETTLED_MS,
  unmet: (world) => (fencedIn(world).length === 2 && roomsThatWrite(world) === 1 ? [] : ['no room goes on alone after the grace']),
}

/** The first that goes wrong, and how. */
async function firstWrong(
  simulator: Pick<Simulator, 'runSchedule'>,
  schedules: readonly Schedule[],
  checkpoints: readonly Checkpoint[],
): Promise<unknown> {
  for (const schedule of schedules) {
    const { violations, unmet } = await simulator.runSchedule(schedule, false, checkpoints)
    if (violations.length + unmet.length > 0) return { violations, unmet: unmet[0], planned: schedule.planned }
  }
  return undefined
}

const shipped = { runSchedule }
const connected = [links.there, links.late].flatMap((link) =>
  Object.values(second).flatMap((fails) => boots.map((one) => scheduleOf(one, link, fails, fails === second.nobody))),
)
const apart = Object.values(second).flatMap((fails) => boots.map((one) => scheduleOf(one, links.cut, fails, false)))

describe('after a blackout', () => {
  it('no node is fenced in any boot order, and all VMs run again', async () => {
    expect(await firstWrong(shipped, connected, [...nobodyIsFenced, allRun])).toBeUndefined()
  })

  it('with the link cut, neither room writes before one has fenced the other', async () => {
    expect(await firstWrong(shipped, apart, [...neverApart, oneGoesOn])).toBeUndefined()
  })

  it('healthy nodes are fenced if nodes that were not heard yet are suspected', async () => {
    const mutant = await buildMutant([edit('consensus/protocol/contact.ts#isAwaited', '-Infinity', 'Infinity'), ...withoutInvariants])
    expect(await firstWrong(mutant, connected, nobodyIsFenced)).toMatchObject({ unmet: expect.stringContaining('fenced') })
  })

  it('both rooms write if the first permit after a boot does not wait', async () => {
    const mutant = await buildMutant([
      edit('consensus/protocol/cold-start.ts#isWaitingForRooms', 'state.process.mayDiverge', 'nowMs < -1'),
      ...withoutInvariants,
    ])
    expect(await firstWrong(mutant, apart, neverApart)).toMatchObject({ unmet: 'both rooms write, and the link is cut' })
  })
})
