/** `npm run bench -- site-life`: sites with mostly diskless VMs live through ordinary events, one after another. */
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import { type Random, randomFrom } from '../../../src/testbed/sim/schedule/random.ts'
import type { VolumePlan } from '../../../src/testbed/sim/schedule/schedule.ts'
import { copyAnew, failDisk } from '../../../src/testbed/sim/world/mesh-changes.ts'
import { outOfStep } from '../../../src/testbed/sim/world/volumes.ts'
import { inRoom } from './days.ts'
import { events, plannedEvents, replaceDisks, replaceNode } from './events.ts'
import { Life } from './life.ts'
import { nodeNames, Site } from './site.ts'
import { type Run, tableOf } from './table.ts'

export interface LifeOptions {
  /** The nodes of each room. By default the seed chooses. */
  readonly size?: readonly number[]
  readonly vms?: number
  readonly events: number
  /** Sets `timings.detectHostMs`. */
  readonly detectHostMs?: number
  /** Only events whose name contains this. */
  readonly only?: string
}

interface LifeResult {
  readonly title: string
  readonly runs: readonly Run[]
  /** What was wrong after the last event. A life ends at its first failure. */
  readonly problems: readonly string[]
}

/** By seed. Every tenth life is on the large site. */
const SITES = [
  { size: [5, 5], vms: 100 },
  { size: [3, 3], vms: 18 },
  { size: [2, 2], vms: 8 },
  { size: [2, 3], vms: 10 },
  { size: [3, 3], vms: 12 },
  { size: [2, 2], vms: 6 },
  { size: [4, 4], vms: 16 },
  { size: [3, 2], vms: 10 },
  { size: [3, 3], vms: 9 },
  { size: [2, 2], vms: 12 },
] as const
const LAST_SEED_OF_OLDER_DRBD = 50
/** The chance that a broken disk or a dead node is replaced before the next event. */
const REPAIR_CHANCE = 0.35
const CALM_MS = 15_000
/** The share of sudden events that begin during a resync. That is about a third of all events. */
const OVERLAP_CHANCE = 0.55
const SHORT_RESYNC_MS = [300, 4_000] as const
/** Longer than the pause between two events. */
const LONG_RESYNC_MS = [60_000, 200_000] as const
const FULL_COPY_MS = 60_000
const SETTLE_TIMEOUT_MS = 1_800_000

/** Each disk has a random node of each room, and one in five has a third. Three VMs in ten have two disks, and one has three. */
function randomVolumes(random: Random, nodes: readonly string[], vms: number): readonly VolumePlan[] {
  const replicas = (): readonly string[] => {
    const pair = ['a', 'b'].map((room) => random.pick(inRoom(room, nodes)))
    const others = nodes.filter((node) => !pair.includes(node))
    return others.length > 0 && random.chance(0.2) ? [...pair, random.pick(others)] : pair
  }
  return Array.from({ length: vms }, (_, vm) => ({
    home: nodes[vm % nodes.length] ?? '',
    replicas: replicas(),
    moreDisks: Array.from({ length: random.pick([0, 0, 0, 0, 0, 0, 1, 1, 1, 2]) }, replicas),
  }))
}

async function runLife(seed: number, options: LifeOptions, onLog?: (line: string) => void): Promise<LifeResult> {
  const { size, vms } = { ...(SITES[seed % SITES.length] ?? SITES[0]), ...options }
  const random = randomFrom(Math.imul(seed, 32_452_843) + 7)
  const nodes = nodeNames(size)
  const volumes = randomVolumes(random, nodes, vms)
  // Every third site also has pods on NFS.
  const array = seed % 3 === 0 && { array: { homes: nodes.filter(() => random.chance(0.5)) } }
  const storage = { volumes, hasQuorum: false, upMs: [0, 5_000], isSpread: true } as const
  const { detectHostMs } = options
  const timings = { ...defaultTimings, ...(detectHostMs !== undefined && { detectHostMs }) }
  // Real events are weeks apart, so no node counts as flapping.
  const site = new Site(
    {
      seed,
      nodesOfRooms: size,
      volumes,
      storage,
      timings,
      unfenceBackoffMs: 0,
      hasReconnectRaces: true,
      hasNewHandshake: seed > LAST_SEED_OF_OLDER_DRBD,
      fullCopyMs: FULL_COPY_MS,
      ...array,
    },
    onLog,
  )
  const life = new Life(site, random)
  const title = `seed ${seed} (${size.join('+')} nodes, ${vms} VMs)`
  for (const { name, home, sides } of site.world.volumes)
    site.world.note(
      `${name}: VM on ${nodes[home]}, replicas on ${sides.flatMap(({ node, part }) => (part === 'replica' ? [nodes[node]] : [])).join(', ')}`,
    )
  const ordinary = Object.entries(events).filter(([name]) => name.includes(options.only ?? ''))
  const runs: Run[] = []
  for (let left = options.events; left > 0; ) {
    await site.wait(CALM_MS)
    const repair = repairOf(life)
    if (!repair) left -= 1
    const [event, act] = repair ?? random.pick(ordinary)
    const isPlanned = repair !== undefined || event in plannedEvents
    const unsettled = isPlanned || !random.chance(OVERLAP_CHANCE) ? await settle(site) : await keepResyncing(life)
    if (unsettled.length > 0) return { title, runs, problems: unsettled }
    const isDuringResync = site.isResyncing
    site.setResyncTime(isPlanned || random.chance(0.5) ? SHORT_RESYNC_MS : LONG_RESYNC_MS)
    site.world.note(`EVENT ${event}`)
    site.beginEvent()
    life.operatorActions = 0
    const { struck, faultMs } = await act(life)
    const unrecovered = await life.recover()
    const harm = site.harm(struck, faultMs)
    runs.push({ event, ...harm, isDuringResync, operatorActions: life.operatorActions })
    const problems = [...harm.violations, ...unrecovered]
    if (problems.length > 0) return { title, runs, problems }
  }
  return { title, runs, problems: await settle(site) }
}

/** Waits for the end of every resync and suspicion. @returns the replicas that stay suspect. */
async function settle(site: Site): Promise<readonly string[]> {
  const wasBusy = site.isResyncing || site.suspects.length > 0
  await site.waitUntil(() => !site.isResyncing && site.suspects.length === 0, SETTLE_TIMEOUT_MS)
  if (wasBusy) await site.wait(CALM_MS)
  return site.suspects.map((replica) => `${replica} stays suspect`)
}

/** Unless a resync is left from the last event, a VM gets a new disk for one of its replicas. */
async function keepResyncing({ site, random }: Life): Promise<readonly string[]> {
  const inSync = site.world.volumes.filter((volume) => outOfStep(volume) === undefined)
  if (site.isResyncing || inSync.length === 0 || site.suspects.length > 0) return []
  const volume = random.pick(inSync)
  const { node } = random.pick(volume.sides.filter(({ part }) => part === 'replica'))
  failDisk(volume, node)
  volume.changes += 1
  await site.wait(3_000)
  copyAnew(volume, node, site.world.timeline.nowMs + random.between(...LONG_RESYNC_MS))
  await site.wait(CALM_MS)
  return []
}

function repairOf({ random, brokenNode, deadNode }: Life): readonly [string, typeof replaceNode] | undefined {
  if (brokenNode !== undefined && random.chance(REPAIR_CHANCE)) return ['a failed disk is replaced', replaceDisks]
  return deadNode !== undefined && random.chance(REPAIR_CHANCE) ? ['a dead node is repaired', replaceNode] : undefined
}

export interface SiteLifeOptions extends LifeOptions {
  /** The first life's seed. Alone, it selects that one life. */
  readonly seed?: number
  readonly lives?: number
  readonly log?: boolean
}

const DEFAULT_LIVES = 20
const MAX_PROBLEMS_SHOWN = 8

/** Prints each life as it ends, and then the table. @returns whether all ended well. */
export async function benchSiteLife({ seed, lives, log, ...options }: SiteLifeOptions, print: (line: string) => void): Promise<boolean> {
  if (!Object.keys(events).some((name) => name.includes(options.only ?? ''))) {
    print(`--only matches no event. The events are: ${Object.keys(events).join('; ')}`)
    return false
  }
  const count = lives ?? (seed === undefined ? DEFAULT_LIVES : 1)
  const results: LifeResult[] = []
  for (let index = 0; index < count; index++) {
    const result = await runLife((seed ?? 1) + index, options, log === true ? print : undefined)
    const { title, runs, problems } = result
    results.push(result)
    print(problems.length === 0 ? `${title}: ok` : `${title}: FAILED after: ${runs.map(({ event }) => event).join('; ')}`)
    for (const problem of problems.slice(0, MAX_PROBLEMS_SHOWN)) print(`  ${problem}`)
  }
  const runs = results.flatMap((result) => result.runs).toSorted((a, b) => a.event.localeCompare(b.event))
  for (const line of tableOf(runs)) print(line)
  print(`${runs.filter(({ isDuringResync }) => isDuringResync).length} of ${runs.length} events began during a resync`)
  const good = results.filter(({ problems }) => problems.length === 0).length
  print(`${good} of ${count} lives end with every VM running and every node in service, without a forced command`)
  return good === count
}
