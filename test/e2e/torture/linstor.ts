/**
 * What LINSTOR does to DRBD: it writes resource files and runs `drbdadm adjust`, on each node that reaches its controller. The controller is
 * outside both rooms. A node gets a diskless resource for as long as Kubernetes has the volume attached there.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Store } from '../../../src/testbed/stand-ins/apiserver/store.ts'
import { readAll } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import type { DemoNode } from '../../../src/testbed/stand-ins/nodes/node.ts'
import { stretched } from '../../support/timing.ts'
import { deviceOf, type Guests } from './guests.ts'
import { addressOf, indexOf, type NodeName, NODES, type Volume, VOLUMES } from './layout.ts'

const LOOK_MS = 250
/** After this time without its controller, a satellite adjusts all its resources when it reconnects. */
const OFFLINE_MS = 6_000
const RETRY_MS = 15_000
const ATTACH_MS = 60_000
/** LINSTOR waits for the connections of a new resource. */
const CONNECT_MS = 1_500
/** A full resync takes 25 s, so that it outlasts the next fault. */
const RESYNC_KIB_A_SECOND = 160
/** When no fault follows, it takes 3 s. */
const FAST_RESYNC_FACTOR = 8

const resyncRate = (factor: number): string => `${Math.ceil((factor * RESYNC_KIB_A_SECOND) / stretched(1))}k`

interface Resource {
  readonly diskless: Set<NodeName>
  allowsTwoPrimaries: boolean
  /** For a snapshot. */
  suspensions: number
}

/**
 * The settings of "Without Piraeus" in docs/integrations/linstor.md, except `tcp-cork`. With that, DRBD's sender can spin on a closed socket
 * until another thread runs, which is never on a guest's single CPU. LINSTOR adds `rs-discard-granularity` in a thin pool.
 */
export function resourceFile(
  volume: Volume,
  { diskless, allowsTwoPrimaries }: Omit<Resource, 'suspensions'>,
  here: NodeName,
  diskOf = deviceOf,
): string {
  const nodes = NODES.filter((node) => volume.replicas.includes(node) || diskless.has(node))
  const hostOf = (node: NodeName): string => `host ${node} address ${addressOf(node)}:${6000 + volume.minor};`
  const hosts = nodes.map(
    (node) => `on ${node} { node-id ${indexOf(node)};
      volume 0 { device minor ${volume.minor}; meta-disk internal; disk ${diskless.has(node) ? 'none' : diskOf(node, volume)}; } }`,
  )
  const peers = nodes.filter((node) => node !== here && !(diskless.has(node) && diskless.has(here)))
  // Without c-max-rate, DRBD exceeds resync-rate as soon as its requests are answered.
  const rate = resyncRate(1)
  return `resource ${volume.name} {
    options { quorum off; on-no-data-accessible suspend-io; on-suspended-primary-outdated disconnect; }
    net { fencing resource-and-stonith; rr-conflict retry-connect; verify-alg crc32c; allow-two-primaries ${allowsTwoPrimaries ? 'yes' : 'no'};
      tcp-cork no; ping-int ${Math.ceil(stretched(1))}; ping-timeout ${Math.ceil(stretched(5))}; }
    disk { rs-discard-granularity 16384; resync-without-replication no; c-plan-ahead 0; resync-rate ${rate}; c-max-rate ${rate}; }
    ${hosts.join('\n')}
    ${peers.map((peer) => `connection { ${hostOf(here)} ${hostOf(peer)} }`).join('\n')}
  }`
}

const migratingVms = (store: Store): ReadonlySet<string> =>
  new Set(
    readAll(store, 'virtualmachineinstancemigrations')
      .filter(({ status }) => status?.phase !== 'Failed' && status?.phase !== 'Succeeded')
      .map(({ spec }) => spec.vmiName),
  )

interface Satellite {
  readonly name: NodeName
  readonly host: DemoNode
  /** The resource files that DRBD was adjusted to during this boot, by volume. An empty one asks for another adjust. */
  readonly adjusted: Map<Volume, string>
  readonly suspended: Set<Volume>
  readonly notBeforeMs: Map<Volume, number>
  /** Ends the commands of this boot. */
  boot: AbortController
  heardAtMs: number
}

export class Linstor {
  readonly #guests: Guests
  readonly #store: Store
  readonly #note: (text: string) => void
  readonly #signal: AbortSignal
  readonly #satellites: readonly Satellite[]
  readonly #resources = new Map(
    VOLUMES.map((volume): [Volume, Resource] => [volume, { diskless: new Set(), allowsTwoPrimaries: false, suspensions: 0 }]),
  )
  /** Volumes that are being given a new disk, as `node volume`. */
  readonly #detached = new Set<string>()

  constructor(guests: Guests, store: Store, hosts: readonly DemoNode[], note: (text: string) => void, signal: AbortSignal) {
    this.#guests = guests
    this.#store = store
    this.#note = note
    this.#signal = signal
    this.#satellites = hosts.map((host) => ({
      name: host.name as NodeName,
      host,
      adjusted: new Map(),
      suspended: new Set(),
      notBeforeMs: new Map(),
      boot: new AbortController(),
      heardAtMs: -Infinity,
    }))
    for (const satellite of this.#satellites) {
      satellite.host.onEvent(({ type }) => type === 'down' && forgetBoot(satellite))
      void this.#follow(satellite)
    }
  }

  /** The nodes that must have this volume now. */
  nodesOf(volume: Volume): readonly NodeName[] {
    return [...volume.replicas, ...this.#resourceOf(volume).diskless]
  }

  isMigrating(vm: string): boolean {
    return migratingVms(this.#store).has(vm)
  }

  /** Resolves when a new attachment would be complete. */
  async untilAttached(volume: Volume, node: string): Promise<void> {
    const isBehind = (one: Satellite): boolean =>
      one.host.reachesApi() && this.nodesOf(volume).includes(one.name) && one.adjusted.get(volume) !== this.#fileOf(volume, one)
    const untilMs = performance.now() + stretched(ATTACH_MS)
    let hasWaited = false
    while (performance.now() < untilMs && (!this.nodesOf(volume).includes(node as NodeName) || this.#satellites.some(isBehind))) {
      hasWaited = true
      await sleep(LOOK_MS)
    }
    if (hasWaited) await sleep(stretched(CONNECT_MS))
  }

  /** As after a restart of the node's satellite. */
  adjust(node: NodeName, volumes: readonly Volume[] = VOLUMES): void {
    const { adjusted } = this.#satelliteOf(node)
    for (const volume of volumes) if (adjusted.has(volume)) adjusted.set(volume, '')
  }

  /** Changes nothing else, unlike an adjust. The next adjust makes it slow again. */
  async setResyncSpeed(speed: 'slow' | 'fast'): Promise<void> {
    const rate = resyncRate(speed === 'fast' ? FAST_RESYNC_FACTOR : 1)
    const linesOn = (node: NodeName): readonly string[] =>
      VOLUMES.filter(({ replicas }) => replicas.includes(node)).flatMap(({ name, replicas }) =>
        replicas
          .filter((peer) => peer !== node)
          .map((peer) => `drbdsetup peer-device-options ${name} ${indexOf(peer)} 0 --resync-rate=${rate} --c-max-rate=${rate}`),
      )
    const limit = AbortSignal.any([this.#signal, AbortSignal.timeout(Math.round(stretched(RETRY_MS)))])
    // A node that has not finished its boot starts with the slow rate.
    await Promise.allSettled(NODES.map(async (node) => this.#guests.shell(node, linesOn(node).join('; '), limit)))
  }

  /** @returns false if LINSTOR would refuse, because a node is offline */
  async snapshot(volume: Volume, forMs: number): Promise<boolean> {
    if (!this.nodesOf(volume).every((node) => this.#satelliteOf(node).host.reachesApi())) return false
    const resource = this.#resourceOf(volume)
    resource.suspensions++
    await sleep(forMs)
    resource.suspensions--
    return true
  }

  /** Detaches a disk, and attaches it again after `change`. @returns what `change` returned, or false if the disk could not be detached */
  async whileDetached(node: NodeName, volume: Volume, change: () => boolean): Promise<boolean> {
    const satellite = this.#satelliteOf(node)
    const key = `${node} ${volume.name}`
    if (!satellite.host.reachesApi() || !satellite.adjusted.get(volume) || this.#detached.has(key)) return false
    this.#detached.add(key)
    const isDetached = await this.#run(satellite, `drbdsetup detach ${volume.minor}`, `detach ${volume.name}`)
    const hasChanged = isDetached && change()
    this.#detached.delete(key)
    this.adjust(node, [volume])
    return hasChanged
  }

  async #follow(satellite: Satellite): Promise<void> {
    // Each adjust takes a guest a second, so the first one waits for the first attachments.
    await sleep(stretched(CONNECT_MS))
    while (!this.#signal.aborted) {
      await sleep(LOOK_MS)
      this.#followAttachments()
      if (!satellite.host.reachesApi()) continue
      if (isOffline(satellite)) this.adjust(satellite.name)
      for (const volume of VOLUMES) {
        if (!satellite.host.reachesApi()) break
        await this.#update(satellite, volume)
        satellite.heardAtMs = performance.now()
      }
    }
  }

  #attachedTo(volume: Volume): readonly NodeName[] {
    const attachments = readAll(this.#store, 'volumeattachments').filter(({ spec }) => spec.source.persistentVolumeName === volume.name)
    return attachments.map(({ spec }) => spec.nodeName as NodeName)
  }

  #followAttachments(): void {
    const migrating = migratingVms(this.#store)
    for (const [volume, resource] of this.#resources) {
      const attached = this.#attachedTo(volume)
      for (const node of attached) if (!volume.replicas.includes(node)) resource.diskless.add(node)
      // The peers forget a diskless resource after its own node has removed it, or if that node is offline.
      for (const satellite of this.#satellites) {
        const isGone = !satellite.adjusted.has(volume) || (!satellite.host.reachesApi() && isOffline(satellite))
        if (isGone && !attached.includes(satellite.name)) resource.diskless.delete(satellite.name)
      }
      resource.allowsTwoPrimaries = attached.length > 1 && (resource.allowsTwoPrimaries || migrating.has(volume.name))
    }
  }

  async #update(satellite: Satellite, volume: Volume): Promise<void> {
    const { name: node, adjusted, suspended, notBeforeMs, boot } = satellite
    const { name, minor } = volume
    if (this.#detached.has(`${node} ${name}`) || performance.now() < (notBeforeMs.get(volume) ?? 0)) return
    const step = async (what: string, script: string, onDone: () => unknown): Promise<void> => {
      const isDone = await this.#run(satellite, script, `${what} ${name}`)
      if (boot.signal.aborted) return
      if (isDone) onDone()
      else notBeforeMs.set(volume, performance.now() + stretched(RETRY_MS))
    }
    const { diskless, suspensions } = this.#resourceOf(volume)
    if (!volume.replicas.includes(node) && !(diskless.has(node) && this.#attachedTo(volume).includes(node))) {
      if (!adjusted.has(volume)) return
      // A failed `down` can have removed some connections, which the next attach must restore.
      adjusted.set(volume, '')
      await step('down', `drbdsetup down ${name}`, () => [adjusted.delete(volume), suspended.delete(volume)])
      return
    }
    const file = this.#fileOf(volume, satellite)
    if (adjusted.get(volume) !== file) {
      adjusted.set(volume, '')
      const script = `echo '${file}' >/run/${name}.res; exec drbdadm -c /run/${name}.res adjust ${name}`
      await step('adjust', script, () => adjusted.set(volume, file))
    } else if (suspensions > 0 && !suspended.has(volume)) {
      // It takes effect even if it times out behind a frozen write. LINSTOR sees that in DRBD's state.
      suspended.add(volume)
      await step('suspend-io', `drbdsetup suspend-io ${minor}`, () => undefined)
    } else if (suspensions === 0 && suspended.has(volume))
      await step('resume-io', `drbdsetup resume-io ${minor}`, () => suspended.delete(volume))
  }

  async #run({ name, boot }: Satellite, script: string, what: string): Promise<boolean> {
    const signal = AbortSignal.any([boot.signal, this.#signal])
    this.#note(`LINSTOR on ${name}: ${what}`)
    try {
      await this.#guests.shell(name, script, signal)
      return !signal.aborted
    } catch (error) {
      if (!signal.aborted) this.#note(`LINSTOR on ${name}: ${what} failed: ${(error as Error).message.replaceAll('\n', ' ')}`)
      return false
    }
  }

  #fileOf(volume: Volume, { name }: Satellite): string {
    return resourceFile(volume, this.#resourceOf(volume), name)
  }

  #resourceOf(volume: Volume): Resource {
    return this.#resources.get(volume) as Resource
  }

  #satelliteOf(node: NodeName): Satellite {
    return this.#satellites.find(({ name }) => name === node) as Satellite
  }
}

const isOffline = ({ heardAtMs }: Satellite): boolean => performance.now() - heardAtMs > stretched(OFFLINE_MS)

function forgetBoot(satellite: Satellite): void {
  satellite.boot.abort()
  satellite.boot = new AbortController()
  for (const perBoot of [satellite.adjusted, satellite.suspended, satellite.notBeforeMs]) perBoot.clear()
}
