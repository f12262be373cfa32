/** Draws storage layouts and their faults: up to three replicas, diskless users, tie-breakers and quorum. */
import { type Random, randomFrom } from './random.ts'
import type { FaultOf, Planned, StorageWorld, VolumePlan, WorldOptions } from './schedule.ts'

/** Seeds up to this one stay unchanged, because mutations refer to them. */
export const LAST_WITHOUT = 2_000
const MIXED_SHARE = 0.25
/** Of the other worlds. The rest have pairs. */
const LINSTOR_SHARE = 0.6

/** A separate random stream keeps the rest of the schedule unchanged. */
const randomOf = (seed: number): Random => randomFrom(Math.imul(seed, 49_979_687) + 23)

/** These schedules have freeze mode on all connections, and no quorum. With those that draw it anyway, that is over half. */
export const isRecommended = (seed: number): boolean => seed > LAST_WITHOUT && randomFrom(Math.imul(seed, 179_424_673) + 59).chance(0.45)

/** In these schedules most VMs are diskless, and the everyday events of such a site are among the faults. */
export const isFullSite = (seed: number): boolean => seed > LAST_WITHOUT && randomFrom(Math.imul(seed, 217_645_177) + 67).chance(0.8)

export function storageWorldOf(seed: number, nodes: readonly string[], options: WorldOptions): StorageWorld | undefined {
  const layout = drawStorage(seed, nodes, options)
  const drawn = isFullSite(seed)
    ? withDisklessVms(seed, nodes, layout ?? { volumes: pairsOn(nodes, options.vms), hasQuorum: false, upMs: [0, 1_000] })
    : layout
  return drawn && isRecommended(seed) ? { ...drawn, hasQuorum: false, fencing: 'everywhere', withHelper: undefined } : drawn
}

function withDisklessVms(seed: number, nodes: readonly string[], storage: StorageWorld): StorageWorld {
  const random = randomFrom(Math.imul(seed, 236_887_691) + 71)
  const volumes = storage.volumes.map((volume): VolumePlan => {
    const tieBreaker = isRecommended(seed) ? undefined : volume.tieBreaker
    const free = nodes.filter((node) => !volume.replicas.includes(node) && node !== tieBreaker)
    const home = free.length > 0 && random.chance(0.7) ? random.pick(free) : volume.home
    const first = random.pick(nodes)
    const second = random.pick(nodes.filter((node) => !isSameRoom(node, first)))
    return { ...volume, home, tieBreaker, ...(!storage.hasQuorum && random.chance(0.2) && { moreDisks: [[first, second]] }) }
  })
  return { ...storage, volumes, isSpread: random.chance(0.5) }
}

const MANY_VMS = 40
/** Such a schedule costs as much as ten others. */
const MANY_VMS_SHARE = 0.01

/** With 40 volumes, commands and reports queue up. The further VMs repeat the drawn layouts on other nodes of the same rooms. */
export function manyVolumesOf(
  seed: number,
  nodes: readonly string[],
  { vms, waveSize }: WorldOptions,
  storage: StorageWorld,
): Partial<WorldOptions> {
  if (seed <= LAST_WITHOUT || !randomFrom(Math.imul(seed, 334_214_459) + 97).chance(MANY_VMS_SHARE)) return {}
  const repeats = MANY_VMS / vms
  const volumes = Array.from({ length: repeats }).flatMap((_, shift) => {
    const shifted = (node: string): string => {
      const room = nodes.filter((other) => isSameRoom(other, node))
      return room[(room.indexOf(node) + shift) % room.length] ?? node
    }
    return storage.volumes.map(
      ({ home, replicas, tieBreaker, moreDisks }): VolumePlan => ({
        home: shifted(home),
        replicas: replicas.map(shifted),
        ...(tieBreaker !== undefined && { tieBreaker: shifted(tieBreaker) }),
        ...(moreDisks && { moreDisks: moreDisks.map((disk) => disk.map(shifted)) }),
      }),
    )
  })
  return { vms: MANY_VMS, storage: { ...storage, volumes }, ...(waveSize !== undefined && { waveSize: waveSize * repeats }) }
}

/** Snapshots, migrations to any node, failed disks, and nodes whose replicas are rebuilt after their death. */
export function siteEventsOf(
  seed: number,
  nodes: readonly string[],
  { vms, timings }: WorldOptions,
  fromMs: number,
  untilMs: number,
): readonly Planned[] {
  const random = randomFrom(Math.imul(seed, 256_203_161) + 73)
  return Array.from({ length: random.integer(1, 4) }).flatMap((): readonly Planned[] => {
    const [atMs, target, vm] = [Math.round(random.between(fromMs, untilMs)), random.pick(nodes), random.integer(0, vms - 1)]
    const forMs = random.integer(200, 2 * timings.permitMs)
    const rebuiltAtMs = Math.round(atMs + random.between(1.5, 3) * timings.detectNodeMs)
    return random
      .pick<readonly Planned[]>([
        [{ atMs, fault: { kind: 'migrate', vm, to: target } }],
        nodes.map((node) => ({ atMs, fault: { kind: 'storage', target: node, how: 'snapshot', vm, forMs } })),
        [{ atMs, fault: { kind: 'storage', target, how: 'disk-fails', vm } }],
        [
          { atMs, fault: { kind: 'power-off', target } },
          { atMs: rebuiltAtMs, fault: { kind: 'rebuild', target, isNodeLost: random.chance(0.5) } },
        ],
      ])
      .filter((planned) => planned.atMs <= untilMs)
  })
}

function drawStorage(seed: number, nodes: readonly string[], options: WorldOptions): StorageWorld | undefined {
  const random = randomOf(seed)
  const { vms } = options
  if (seed <= LAST_WITHOUT) return undefined
  if (!random.chance(MIXED_SHARE)) return random.chance(LINSTOR_SHARE) ? linstorWorldOf(seed, nodes, options) : undefined
  const isSlow = random.chance(0.2)
  return {
    volumes: Array.from({ length: vms }, (_, vm) => volumeOf(random, nodes, vm)),
    hasQuorum: random.chance(0.4),
    upMs: isSlow ? [2_000, 8_000] : [0, 1_000],
    ...(random.chance(0.1) ? { withHelper: [random.pick(nodes)] } : {}),
  }
}

const isSameRoom = (a: string, b: string): boolean => a.startsWith(b.slice(0, 1))

/** Two replicas in different rooms and no tie-breaker, as LINSTOR places them with `replicasOnDifferent` and two zones. */
export const pairsOn = (nodes: readonly string[], vms: number): readonly VolumePlan[] =>
  Array.from({ length: vms }, (_, vm) => {
    const home = nodes[vm % nodes.length] ?? ''
    const elsewhere = nodes.filter((node) => !isSameRoom(node, home))
    return { home, replicas: [home, elsewhere[(vm * 7 + 3) % elsewhere.length] ?? ''] }
  })

/** LINSTOR's default: two replicas and, where a third node exists, a tie-breaker in either room. */
export const withTieBreakers = (volumes: readonly VolumePlan[], nodes: readonly string[], offset = 0): readonly VolumePlan[] =>
  volumes.map((volume, vm) => {
    const free = nodes.filter((node) => !volume.replicas.includes(node))
    return { ...volume, tieBreaker: free[(vm + offset) % free.length] }
  })

export const linstorDefault = (nodes: readonly string[], vms: number, offset = 0): StorageWorld => ({
  volumes: withTieBreakers(pairsOn(nodes, vms), nodes, offset),
  hasQuorum: nodes.length > 2,
  upMs: [0, 0],
})

export function linstorWorldOf(seed: number, nodes: readonly string[], { vms, isFreezeMode }: WorldOptions): StorageWorld {
  const random = randomFrom(Math.imul(seed, 104_395_301) + 37)
  return {
    ...linstorDefault(nodes, vms, random.integer(0, nodes.length)),
    upMs: random.chance(0.2) ? [2_000, 8_000] : [0, 1_000],
    fencing: random.chance(0.3) ? 'between-rooms' : 'everywhere',
    // `check --pre` rejects freeze mode in the pod network.
    hasPodNetwork: !isFreezeMode && random.chance(0.5),
  }
}

function volumeOf(random: Random, nodes: readonly string[], vm: number): VolumePlan {
  const first = nodes[vm % nodes.length] ?? ''
  const second = random.pick(nodes.filter((node) => !isSameRoom(node, first)))
  const others = nodes.filter((node) => node !== first && node !== second)
  const kind = random.next()
  const replicas = kind < 0.06 ? [first] : kind < 0.65 || others.length === 0 ? [first, second] : [first, second, random.pick(others)]
  const free = nodes.filter((node) => !replicas.includes(node))
  const home = free.length > 0 && random.chance(0.3) ? random.pick(free) : first
  const idle = free.filter((node) => node !== home)
  const hasTieBreaker = replicas.length === 2 && idle.length > 0 && random.chance(0.5)
  return { home, replicas, ...(hasTieBreaker ? { tieBreaker: random.pick(idle) } : {}) }
}

const hows: readonly FaultOf<'storage'>['how'][] = ['disk-fails', 'adjust', 'adjust', 'evict', 'skip', 'hang']

export function storageFaultsOf(
  seed: number,
  nodes: readonly string[],
  { storage, paths }: WorldOptions,
  fromMs: number,
  untilMs: number,
): readonly Planned[] {
  if (!storage) return []
  const random = randomFrom(Math.imul(seed, 67_867_967) + 29)
  const planned: Planned[] = []
  for (let left = random.integer(0, 4); left > 0; left--)
    planned.push({
      atMs: Math.round(random.between(fromMs, untilMs)),
      fault: { kind: 'storage', target: random.pick(nodes), how: random.pick(hows), forMs: random.integer(500, 8_000) },
    })
  if (paths > 1 && random.chance(0.6)) planned.push(...pathsOneByOne(random, nodes, paths - 1, fromMs, untilMs))
  return planned
}

/** Cuts only the storage network. Heartbeats continue on the other path. */
function pathsOneByOne(random: Random, nodes: readonly string[], path: number, fromMs: number, untilMs: number): readonly Planned[] {
  const pairs = nodes.flatMap((from) => nodes.filter((to) => !isSameRoom(to, from) && to > from).map((to) => [from, to] as const))
  let atMs = random.between(fromMs, untilMs)
  return pairs.flatMap(([from, to]) => {
    atMs += random.between(0, 1_500)
    return random.chance(0.6) ? [{ atMs: Math.round(atMs), fault: { kind: 'cut', from, to, isOneWay: false, path } }] : []
  })
}

/** In these schedules DRBD's connections return in any order, and a resync or a full copy may outlast several faults. */
export function racesOf(seed: number): Pick<WorldOptions, 'hasReconnectRaces' | 'resyncMs' | 'fullCopyMs'> {
  const random = randomFrom(Math.imul(seed, 275_604_541) + 79)
  if (!isFullSite(seed) || random.chance(0.4)) return {}
  return { hasReconnectRaces: true, ...(random.chance(0.5) && { resyncMs: [300, 15_000], fullCopyMs: 12_000 }) }
}

/** New sites get DRBD 9.3.4 or later. */
export const drbdVersionOf = (seed: number): Pick<WorldOptions, 'hasNewHandshake'> =>
  isFullSite(seed) && randomFrom(Math.imul(seed, 314_606_891) + 97).chance(0.5) ? { hasNewHandshake: true } : {}

/** A switch restarts or flaps: the rooms or one node are cut off for less time than a fence takes, up to three times. */
export function shortCutsOf(seed: number, nodes: readonly string[], fromMs: number, untilMs: number): readonly Planned[] {
  const random = randomFrom(Math.imul(seed, 295_075_147) + 83)
  const node = random.pick(nodes)
  const pairs = random.chance(0.6) ? [['a', 'b'] as const] : nodes.filter((other) => other !== node).map((other) => [node, other] as const)
  let atMs = Math.round(random.between(fromMs, untilMs))
  return Array.from({ length: random.integer(0, 3) }).flatMap(() => {
    const [cutMs, healMs] = [atMs, atMs + random.integer(1_000, 3_000)]
    atMs = healMs + random.integer(200, 4_000)
    if (healMs > untilMs) return []
    return pairs.flatMap(([from, to]): Planned[] => [
      { atMs: cutMs, fault: { kind: 'cut', from, to, isOneWay: false } },
      { atMs: healMs, fault: { kind: 'heal', between: [from, to] } },
    ])
  })
}
