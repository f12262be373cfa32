/** Checks a scenario's expectations: which nodes are fenced, where VMs run, and whether they were restarted. */
import { type Expectation, nodesOf, type ScenarioFile } from '../../scenario/file.ts'
import { isLive, isWriting } from '../world/copies.ts'
import type { World } from '../world/world.ts'

/** Expectations that are checked at a given time. */
export interface Checkpoint {
  readonly atMs: number
  readonly unmet: (world: World) => readonly string[]
}

export const checkpointsOf = (file: ScenarioFile): readonly Checkpoint[] =>
  file.expect.map((expectation) => ({ atMs: expectation.atMs, unmet: (world) => unmet(world, file, expectation) }))

const list = (names: readonly string[]): string => (names.length > 0 ? names.join(', ') : 'none')

function unmet(
  world: World,
  file: ScenarioFile,
  { fenced, run, down, runOnArray, sameCopies, witnessVotes, observing }: Expectation,
): readonly string[] {
  const latest = world.observer.latest ?? world.genesis
  const wrong: string[] = []
  const isFenced = latest.members.filter(({ standing }) => standing === 'fenced').map(({ node }) => String(node))
  const mustBeFenced = nodesOf(file, fenced)
  if (isFenced.toSorted().join() !== mustBeFenced.toSorted().join())
    wrong.push(`fenced: ${list(mustBeFenced)} expected, ${list(isFenced)} seen`)
  const allowed = nodesOf(file, run)
  const downNodes = nodesOf(file, down)
  for (const { vm, home: index } of world.vms) {
    const home = world.nodes[index]?.name
    const isDown = run.length === 0 || (home !== undefined && downNodes.includes(home))
    const running = world.copies
      .filter((copy) => copy.vm === vm && isWriting(copy, world.timeline.nowMs))
      .map(({ node }) => world.nodes[node]?.name ?? '')
    if (isDown && running.length > 0) wrong.push(`vm${vm} writes on ${running.join(', ')}, but must not run`)
    if (!isDown && (running.length !== 1 || !running.every((node) => allowed.includes(node))))
      wrong.push(`vm${vm} writes on ${list(running)}, but must write on one of ${list(allowed)}`)
  }
  if (runOnArray) wrong.push(...unmetOnArray(world, nodesOf(file, runOnArray)))
  if (sameCopies && !(world.copies.length === world.vms.length && world.copies.every(isLive)))
    wrong.push('a VM was ended, moved or started again')
  if (witnessVotes !== undefined && latest.witness?.isVoting !== witnessVotes)
    wrong.push(`the witness ${witnessVotes ? 'has no vote' : 'has its vote still'}`)
  const isObserving = latest.members.filter(({ standing }) => standing === 'observing').map(({ node }) => String(node))
  if (observing && isObserving.toSorted().join() !== nodesOf(file, observing).toSorted().join())
    wrong.push(`without a vote: ${list(nodesOf(file, observing))} expected, ${list(isObserving)} seen`)
  return wrong.map((text) => `at ${expectationTime(world)} s: ${text}`)
}

function unmetOnArray({ array, nodes }: World, allowed: readonly string[]): readonly string[] {
  return (array?.volumes ?? []).flatMap((volume) => {
    const writing = array?.mounts.filter((mount) => mount.volume === volume && mount.isAlive && mount.writer > 0) ?? []
    const running = writing.flatMap(({ node }) => (nodes[node]?.guard === 'none' ? [nodes[node].name] : []))
    const isMet = running.length === Math.min(1, allowed.length) && running.every((node) => allowed.includes(node))
    return isMet ? [] : [`${volume.name} is written on ${list(running)}; allowed: ${list(allowed)}`]
  })
}

const expectationTime = (world: World): string => (world.timeline.nowMs / 1000).toFixed(0)
