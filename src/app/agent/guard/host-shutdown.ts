/**
 * Whether this host is shutting down (docs/protocol/containment.md, "When the host shuts down"). Only positive signs count: a failed liveness
 * probe also sends SIGTERM, and must cost no VM. Adapter.
 */
import { existsSync, rmSync } from 'node:fs'
import type { Env } from '../../../domain/env.ts'
import { readOptional } from '../../../lib/disk/files.ts'
import { virtualMachineInstanceView } from '../../../lib/kubernetes/kubevirt.ts'
import { listAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'

const NODE_TIMEOUT_MS = 1_000
const CALL_TIMEOUT_MS = 3_000
/** The kubelet updates its Node every ten seconds. */
const REPORTED_TIMEOUT_MS = 12_000
const POLL_INTERVAL_MS = 500

/** The host's unit writes the boot id here when logind announces a shutdown, or when systemd stops it. */
export const hostStoppingFile = (stateDirectory: string): string => `${stateDirectory}/host-stopping`

interface Guest {
  readonly namespace: string
  readonly name: string
}

export class HostShutdown {
  readonly #env: Env
  readonly #marker: string
  #guests: Promise<readonly Guest[]> | undefined

  constructor(env: Env) {
    this.#env = env
    this.#marker = hostStoppingFile(env.configuration.stateDirectory)
    // A soft reboot keeps the boot id, so an agent must not believe a marker that is older than itself.
    rmSync(this.#marker, { force: true })
  }

  async isUnderWay(): Promise<boolean> {
    if (this.#hasMarker()) return true
    const node = await this.#readNode(AbortSignal.timeout(NODE_TIMEOUT_MS))
    const isAnnounced = listAt(node, 'status', 'conditions').some(
      (condition) => textAt(condition, 'type') === 'Ready' && textAt(condition, 'message').includes('node is shutting down'),
    )
    return (isAnnounced && textAt(node, 'status', 'nodeInfo', 'bootID') === this.#env.state().self.bootId) || this.#hasMarker()
  }

  /**
   * Waits until the kubelet has reported that it uses no volume. If it stops before that, the failover waits until the Node is silent, which
   * takes most of a minute. Returns false after the time limit.
   */
  async untilVolumesReleased(timeoutMs = REPORTED_TIMEOUT_MS): Promise<boolean> {
    const signal = AbortSignal.timeout(timeoutMs)
    while (!signal.aborted) {
      const node = await this.#readNode(signal)
      if (node !== undefined && listAt(node, 'status', 'volumesInUse').length === 0) return true
      await this.#env.sleep(POLL_INTERVAL_MS, signal)
    }
    return false
  }

  /**
   * Call it at every tick. The kubelet's graceful shutdown ends guests before it ends the agent. KubeVirt takes that for the guest's own
   * wish, and deletes the instance of a RerunOnFailure VM before any fence can record it. So these VMs are noted when the shutdown begins.
   */
  review(): void {
    this.#guests = this.#hasMarker() ? (this.#guests ?? this.#listGuests().catch(() => [])) : undefined
  }

  /** Starts the VMs again that the shutdown has ended. Call it once the node's kill is verified. Never rejects. */
  async restartGuests(): Promise<void> {
    const restart = async (guest: Guest): Promise<void> =>
      this.#restart(guest).catch((error: unknown) => this.#env.log.info({ error, ...guest }, 'the start of a VM was not accepted'))
    await Promise.all(((await this.#guests) ?? []).map(restart))
  }

  #hasMarker(): boolean {
    return existsSync(this.#marker) && readOptional(this.#marker) === this.#env.state().self.bootId
  }

  async #readNode(signal: AbortSignal): Promise<unknown> {
    return this.#env.client.get(paths.node(this.#env.configuration.node), { signal }).catch(() => undefined)
  }

  async #listGuests(): Promise<readonly Guest[]> {
    const { items } = await this.#env.client.list(paths.virtualMachineInstances, {
      project: (vmi) => {
        const { namespace, name, nodeName, phase, isTerminating } = virtualMachineInstanceView(vmi)
        return nodeName === this.#env.configuration.node && phase === 'Running' && !isTerminating ? { namespace, name } : undefined
      },
      signal: AbortSignal.timeout(CALL_TIMEOUT_MS),
    })
    return items
  }

  async #restart({ namespace, name }: Guest): Promise<void> {
    const { client } = this.#env
    const call = { signal: AbortSignal.timeout(CALL_TIMEOUT_MS) }
    const vm = await client.get(paths.virtualMachine(namespace, name), call)
    // KubeVirt refuses to start a VM that runs or is about to.
    if (textAt(vm, 'spec', 'runStrategy') === 'RerunOnFailure')
      await client.putSubresource(paths.startVirtualMachine(namespace, name), {}, call)
  }
}
