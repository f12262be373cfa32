/** One life of a site: its hardware, what is broken for longer than one event, and an operator who follows the docs. */
import { consentedNodes } from '../../../src/consensus/protocol/membership.ts'
import { lostWithRooms } from '../../../src/consensus/protocol/rejoin.ts'
import type { Random } from '../../../src/testbed/sim/schedule/random.ts'
import { waitsForOperator } from '../../../src/testbed/sim/world/agent-storage.ts'
import { leastLoaded } from '../../../src/testbed/sim/world/volumes.ts'
import type { Site } from './site.ts'

/** How long a site may take to recover once its machines are back. */
const RECOVERY_TIMEOUT_MS = 600_000
const COMMAND_TIMEOUT_MS = 60_000
/** KubeVirt's default for the whole cluster. */
const PARALLEL_MIGRATIONS = 5

export class Life {
  readonly site: Site
  readonly random: Random
  /** The commands that the operator had to give to get nodes back into service. */
  operatorActions = 0
  /** A node that has died for good and is not replaced yet. */
  deadNode: string | undefined
  /** A node with replicas whose disk has failed and is not replaced yet. */
  brokenNode: string | undefined

  constructor(site: Site, random: Random) {
    this.site = site
    this.random = random
  }

  /** The nodes that are not dead for good. */
  get nodes(): readonly string[] {
    return this.site.world.nodes.map(({ name }) => name).filter((name) => name !== this.deadNode)
  }

  power(kind: 'power-on' | 'power-off', nodes: readonly string[]): void {
    for (const target of nodes) this.site.apply({ kind, target })
  }

  async setMaintenance(nodes: readonly string[], isOn: boolean): Promise<void> {
    if (!isOn) this.operatorActions += 1
    await this.site.waitUntil(() => {
      const left = this.site.members.filter(({ node, isInMaintenance }) => nodes.includes(node) && isInMaintenance !== isOn)
      for (const { node } of left) this.site.apply({ kind: 'maintenance', target: node, isOn })
      return left.length === 0
    }, RECOVERY_TIMEOUT_MS)
  }

  /** Live-migrates each VM for which `targetOf` names a node. */
  async migrate(targetOf: (vm: number, host: string) => string | undefined): Promise<void> {
    const { site } = this
    const running = (): number => site.world.copies.filter(({ state }) => state === 'incoming').length
    for (const [vm, host] of site.writers.entries()) {
      await site.waitUntil(() => running() < PARALLEL_MIGRATIONS, COMMAND_TIMEOUT_MS)
      const to = host === undefined ? undefined : targetOf(vm, host)
      if (to !== undefined && to !== host) site.apply({ kind: 'migrate', vm, to })
    }
    await site.waitUntil(() => running() === 0, COMMAND_TIMEOUT_MS)
  }

  async drain(nodes: readonly string[]): Promise<void> {
    const { world } = this.site
    const staying = this.nodes.filter((node) => !nodes.includes(node))
    const target = (): string | undefined =>
      world.nodes[leastLoaded(world, (index) => staying.includes(world.nodes[index]?.name ?? '')) ?? -1]?.name
    await this.migrate((_, host) => (nodes.includes(host) ? target() : undefined))
  }

  /** Waits until the site is whole, and un-fences a lost room without force. @returns what is still wrong. */
  async recover(): Promise<readonly string[]> {
    const requested = new Set<string>()
    await this.site.waitUntil(() => {
      for (const { room, lastFence } of this.#lostRooms()) {
        if (!requested.has(`${room} ${lastFence}`)) this.site.apply({ kind: 'unfence', target: room, isChecked: true })
        requested.add(`${room} ${lastFence}`)
      }
      return this.#problems().length === 0
    }, RECOVERY_TIMEOUT_MS)
    this.operatorActions += requested.size
    return this.#problems()
  }

  #lostRooms(): Site['members'] {
    const { observer, genesis } = this.site.world
    const latest = observer.latest ?? genesis
    return latest.members.filter(
      ({ node, standing, isInMaintenance }) =>
        standing === 'fenced' && !isInMaintenance && lostWithRooms(latest).has(node) && !consentedNodes(latest).has(node),
    )
  }

  #waitOf(fenced: string): string {
    const { api, nodes, nodeByName } = this.site.world
    const reply = api.annotations.get(nodeByName.get(fenced)?.index ?? -1)?.['roomfence.io/unfence-answer']
    const waits = nodes.find(({ agent }) => agent?.coordinator.isActive())?.agent?.coordinator.rejoining.waiting()
    return reply ?? `it waits for ${waits?.find(({ node }) => node === fenced)?.waitingFor ?? 'a coordinator'}`
  }

  #problems(): readonly string[] {
    const { world, members, writers } = this.site
    const nodes = members.flatMap(({ node, standing }) => {
      if (node === this.deadNode) return []
      if (standing === 'fenced') return [`${node} is fenced: ${this.#waitOf(node)}`]
      if (standing !== 'voting') return [`${node} has no vote`]
      const host = world.nodeByName.get(node)
      return host?.state && host.guard === 'none' ? [] : [`${node} may not run VMs`]
    })
    const vms = world.vms.flatMap(({ vm, disks }) => {
      if (writers[vm] !== undefined) return []
      const host = world.nodes[world.api.placement[vm] ?? -1]
      const reasons = disks.flatMap((disk) => world.nodes.flatMap((node) => waitsForOperator(node.storage, disk) ?? []))
      return [`vm${vm} is down on ${host?.name ?? 'no node'}${reasons.length > 0 ? `: ${reasons[0]}` : ''}`]
    })
    return [...nodes, ...vms]
  }
}
