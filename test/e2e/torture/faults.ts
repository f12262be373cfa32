/** Causes the faults of a schedule. They overlap, so a link or a node returns when its last fault ends. */
import { setTimeout as sleep } from 'node:timers/promises'
import { DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { amend } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import type { DemoNode } from '../../../src/testbed/stand-ins/nodes/node.ts'
import { stretched } from '../../support/timing.ts'
import { type NodeName, type Volume, volumeNamed } from './layout.ts'
import { isComplete, migrate } from './operator.ts'
import { readDrbd } from './recovery.ts'
import { agentDownMs, type Fault, type Link, WITHOUT_AGENT_MS } from './schedule.ts'
import type { Site } from './site.ts'

export class Faults {
  readonly #site: Site
  /** How many faults hold each link, node or VM down. */
  readonly #holds = new Map<string, number>()
  readonly #boots = new Map<string, Promise<void>>()

  constructor(site: Site) {
    this.#site = site
  }

  /** Resolves when the fault is repaired. @returns false if it had nothing to act on, such as the agent of a node that is off */
  async cause(fault: Fault): Promise<boolean> {
    const { linstor } = this.#site
    const onEach = async <T>(items: readonly T[], act: (item: T) => Promise<boolean> | boolean): Promise<boolean> =>
      (await Promise.all(items.map(async (item) => act(item)))).includes(true)
    switch (fault.kind) {
      case 'short-cut':
      case 'long-cut':
      case 'flap':
        return onEach(fault.outages, async ({ afterMs, forMs }) => this.#wait(afterMs).then(async () => this.#cut(fault.link, forMs)))
      case 'node-power':
      case 'room-power':
      case 'blackout':
      case 'reboot':
        return onEach(fault.nodes, async (node) => this.#switchOff(node, fault.kind === 'reboot' ? 'shutDown' : 'powerOff', fault.forMs))
      case 'agent-restart':
      case 'agent-crash': {
        const node = this.#node(fault.node)
        if (node.agentPid() === undefined) return false
        await node.endAgent(fault.kind === 'agent-crash' ? 'SIGKILL' : 'SIGTERM', stretched(fault.forMs))
        return this.#wait(fault.forMs).then(() => true)
      }
      case 'flap-without-agent': {
        const flap = this.#wait(WITHOUT_AGENT_MS).then(async () => this.cause({ kind: 'flap', link: fault.link, outages: fault.outages }))
        const [wasRunning] = await Promise.all([this.cause({ kind: 'agent-restart', node: fault.node, forMs: agentDownMs(fault) }), flap])
        return wasRunning
      }
      case 'snapshot':
        return onEach(fault.volumes, async (name) => linstor.snapshot(volumeNamed(name), stretched(fault.forMs)))
      case 'vm-stop':
        return onEach(fault.volumes, async (name) => this.#stopVm(name, fault.forMs))
      case 'adjust':
        linstor.adjust(fault.node)
        return this.#node(fault.node).reachesApi()
      case 'new-disk':
        return onEach(fault.volumes, async (name) => this.#replaceDisk(fault.node, volumeNamed(name)))
      case 'migration':
      default:
        return onEach(fault.volumes, (name) => migrate(this.#site, name))
    }
  }

  #wait(ms: number): Promise<void> {
    return sleep(stretched(ms), undefined, { signal: this.#site.signal })
  }

  #node(name: string): DemoNode {
    return this.#site.nodes.find((node) => node.name === name) as DemoNode
  }

  /** @returns whether it is still held down */
  #hold(key: string, change: 1 | -1): boolean {
    const count = (this.#holds.get(key) ?? 0) + change
    this.#holds.set(key, count)
    return count > 0
  }

  async #cut({ from, to, isStorage }: Link, forMs: number): Promise<boolean> {
    const { network, note } = this.#site
    const change = (by: 1 | -1): void => {
      note(`${by === 1 ? 'cut' : 'healed'}: ${isStorage ? 'storage of ' : ''}${from} from ${to.join(',')}`)
      for (const other of to) {
        const cut = this.#hold(`${[from, other].toSorted().join()} ${isStorage}`, by)
        network.setFaults(from, other, { cut }, isStorage ? { path: 'storage' } : {})
      }
    }
    change(1)
    await this.#wait(forMs)
    change(-1)
    return true
  }

  /** Replicas then meet without a writer. */
  async #stopVm(name: string, forMs: number): Promise<boolean> {
    const change = (by: 1 | -1): void => {
      const runStrategy = this.#hold(name, by) ? 'Halted' : 'Always'
      this.#site.note(`${name} is set to ${runStrategy}`)
      amend(this.#site.store, 'virtualmachines', { namespace: DEMO_NAMESPACE, name }, ({ spec }) => void (spec.runStrategy = runStrategy))
    }
    change(1)
    await this.#wait(forMs)
    change(-1)
    return true
  }

  async #switchOff(name: NodeName, how: 'powerOff' | 'shutDown', forMs: number): Promise<boolean> {
    const [node, { cluster }] = [this.#node(name), this.#site]
    this.#hold(name, 1)
    // A boot that is interrupted would look like a kernel that cannot start.
    await this.#boots.get(name)
    const wasOn = node.isPowered()
    await node[wasOn ? how : 'powerOff']()
    cluster.hostChanged(name)
    await this.#wait(forMs)
    if (!this.#hold(name, -1)) await this.#boots.set(name, node.powerOn()).get(name)
    cluster.hostChanged(name)
    return wasOn
  }

  /** Another replica must be UpToDate and have every acknowledged write, so this is never the last complete disk. */
  async #replaceDisk(node: NodeName, volume: Volume): Promise<boolean> {
    const { guests, linstor, note } = this.#site
    const others = volume.replicas.filter((other) => other !== node)
    const states = await Promise.all(others.map(async (other) => readDrbd(this.#site, other)))
    const sources = others.filter((_, index) => states[index]?.get(volume.name)?.devices[0]?.['disk-state'] === 'UpToDate')
    const isSpare = (): boolean =>
      sources.some((other) => !this.#holds.get(`${other} ${volume.name}`) && isComplete(this.#site, volume, other))
    if (!isSpare()) return false
    this.#hold(`${node} ${volume.name}`, 1)
    const replace = (): boolean => {
      if (!isSpare()) return false
      guests.wipe(node, volume)
      note(`${node} has a new disk for ${volume.name}`)
      return true
    }
    return linstor.whileDetached(node, volume, replace).finally(() => this.#hold(`${node} ${volume.name}`, -1))
  }
}
