/**
 * Every agent's view of the VM instances. It is kept all the time, because after a loss neither the coordinator nor an API server may be
 * left to say which VMs ran where. Adapter shell.
 */
import type { Env } from '../../../domain/env.ts'
import type { EarlyVm } from '../../../domain/failover/fence/fence.ts'
import { fullName } from '../../../domain/failover/fence/names.ts'
import type { VmInventory } from '../../../domain/failover/outcome/vm-outcome.ts'
import { kindOf } from '../../../domain/failover/plan/record.ts'
import type { Subscription } from '../../../lib/kubernetes/cache.ts'
import type { VirtualMachineInstanceView } from '../../../lib/kubernetes/kubevirt.ts'
import { type PersistentVolumeView, resourceOfHandle } from '../../../lib/kubernetes/volumes.ts'
import { Poll } from '../../../lib/time/poll.ts'

/** Long enough for a fence that waits for an operator or for an API server. */
const STOPPED_RETENTION_MS = 3_600_000
const MAX_STOPPED = 5_000
const VOLUMES_MIN_INTERVAL_MS = 30_000
const VOLUMES_PAGE = 250
const RELIST_MIN_INTERVAL_MS = 5_000

export const resourcesByClaim = (volumes: readonly PersistentVolumeView[]): ReadonlyMap<string, string> =>
  new Map(volumes.flatMap(({ claim, handle }) => (claim ? [[fullName(claim), resourceOfHandle(handle)]] : [])))

export class VmWatch {
  readonly #env: Env
  readonly #volumes
  #watch: Subscription<VirtualMachineInstanceView> | undefined
  /** As the watch has them, but with the times of the changes that this agent saw. */
  readonly #instances = new Map<string, VirtualMachineInstanceView>()
  #handles: Pick<VmInventory, 'resources' | 'drbdResources'> = { resources: new Map(), drbdResources: new Set() }
  #stopped: EarlyVm[] = []
  #version = 0
  #isVolumeMissing = false
  #relistedAtMs = -Infinity

  constructor(env: Env) {
    this.#env = env
    // A failed read is repeated, because the volumes are still missing.
    this.#volumes = new Poll(async () => this.#readVolumes(), {
      nowMs: env.nowMs,
      everyMs: VOLUMES_MIN_INTERVAL_MS,
      onError: () => {},
    })
    env.signal.addEventListener('abort', () => this.#watch?.stop())
  }

  /** Call it while an API server answers. */
  review(): void {
    const { cluster, signal, nowMs } = this.#env
    if (signal.aborted) return
    this.#watch ??= cluster.vmis.subscribe({
      onChange: ({ item }) => {
        const current = this.#watch?.items() ?? new Map<string, VirtualMachineInstanceView>()
        for (const name of item ? [fullName(item)] : new Set([...this.#instances.keys(), ...current.keys()]))
          this.#update(name, current.get(name), item !== undefined)
        this.#version += 1
      },
    })
    if (cluster.vmis.isOutdated && nowMs() - this.#relistedAtMs >= RELIST_MIN_INTERVAL_MS) {
      this.#relistedAtMs = nowMs()
      this.#watch.relist()
    }
    if (this.#isVolumeMissing) this.#volumes.runIfDue()
  }

  /** Undefined until the first list. */
  inventory(): VmInventory | undefined {
    return this.#watch?.isFresh() === true
      ? { instances: this.#instances, ...this.#handles, isOutdated: this.#env.cluster.vmis.isOutdated }
      : undefined
  }

  /** The instances that this agent saw stop, oldest first. */
  stopped(): readonly EarlyVm[] {
    return this.#stopped
  }

  /** Increases with every change. */
  version(): number {
    return this.#version
  }

  /** @param isTimely the change has just happened. A list may report one that is much older. */
  #update(key: string, next: VirtualMachineInstanceView | undefined, isTimely: boolean): void {
    const before = this.#instances.get(key)
    const at = this.#env.isoTime()
    const isSameRun = before?.phase === 'Running' && next?.phase === 'Running' && before.uid === next.uid
    // An instance that is deleted while it runs was stopped on purpose.
    const isDeleted = before?.isTerminating === true || (isTimely && next?.isTerminating !== false)
    if (before?.phase === 'Running' && !isSameRun && !isDeleted) {
      const { namespace, name, uid, nodeName: node } = before
      const member = this.#env.state().durable.membership?.members.find((one) => one.node === node && one.standing === 'fenced')
      this.#stopped.push({ kind: kindOf(before), namespace, name, uid, node, at, fencedIn: member?.lastFence })
      while (this.#stopped.length > MAX_STOPPED || Date.parse(this.#stopped[0]?.at ?? at) < Date.parse(at) - STOPPED_RETENTION_MS)
        this.#stopped.shift()
    }
    if (!next) return void this.#instances.delete(key)
    // KubeVirt's own times have whole seconds, by another clock.
    const runningAt = isSameRun ? before.runningAt : next.phase === 'Running' && isTimely ? at : next.runningAt
    this.#instances.set(key, { ...next, runningAt })
    this.#isVolumeMissing ||= this.#lacksVolume(next)
  }

  #lacksVolume({ namespace, phase, claims }: VirtualMachineInstanceView): boolean {
    return phase === 'Running' && claims.some((claim) => !this.#handles.resources.has(`${namespace}/${claim}`))
  }

  async #readVolumes(): Promise<void> {
    const { cluster, configuration, signal } = this.#env
    const version = this.#version
    const volumes = await cluster.volumes.list({ limit: VOLUMES_PAGE, signal })
    const ofDrbd = volumes.filter(({ driver }) => configuration.failover.drbdDrivers.includes(driver))
    this.#handles = { resources: resourcesByClaim(volumes), drbdResources: new Set(resourcesByClaim(ofDrbd).values()) }
    // Only an instance that changed during the read can have a volume that another read would find.
    this.#isVolumeMissing = version !== this.#version && [...this.#instances.values()].some((instance) => this.#lacksVolume(instance))
  }
}
