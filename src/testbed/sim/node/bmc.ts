/** Simulated BMCs, which answer late and execute orders later still. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Plugin, PowerReading, PowerState, PowerSwitch, SwitchOutcome } from '../../../domain/plugin.ts'
import { checkSwitchedOff } from '../observer/kills.ts'
import type { BmcWorld } from '../schedule/schedule.ts'
import type { SimNode, World } from '../world/world.ts'
import { type AgentProcess, ignore } from './adapters.ts'

export function bmcPlugin(process: AgentProcess): Plugin {
  const { nodes, options } = process.world
  const { bmcs } = options
  return { power: () => (bmcs ? nodes.map((target) => new SimulatedBmc(process, target, bmcs)) : []) }
}

/** The BMC of `target`, as one agent reaches it. */
class SimulatedBmc implements PowerSwitch {
  readonly node: NodeId
  readonly name: string
  readonly #process: AgentProcess
  readonly #target: SimNode
  readonly #delays: BmcWorld

  constructor(process: AgentProcess, target: SimNode, delays: BmcWorld) {
    this.node = target.name
    this.name = `the BMC of ${target.name}`
    this.#process = process
    this.#target = target
    this.#delays = delays
  }

  async verify(): Promise<PowerState> {
    return this.#ask(() => (this.#target.isPowered ? 'on' : 'off'))
  }

  async read(): Promise<PowerReading> {
    return { power: await this.verify(), switchTo: async (power) => this.#switchTo(power) }
  }

  async isBusy(): Promise<boolean> {
    return this.#ask(() => (this.#process.world.powerOrders.get(this.#target.index) ?? 0) > 0)
  }

  async close(): Promise<void> {}

  /** An order is executed even if its sender has died. */
  async #switchTo(power: 'on' | 'off'): Promise<SwitchOutcome> {
    if (power === 'on') return { kind: 'refused', reason: 'somebody has to press the button' }
    const { world } = this.#process
    const { timeline, random, powerOrders } = world
    const { index } = this.#target
    world.count('orders to switch off')
    powerOrders.set(index, (powerOrders.get(index) ?? 0) + 1)
    timeline.in(random.between(...this.#delays.executeMs), () => {
      powerOrders.set(index, (powerOrders.get(index) ?? 0) - 1)
      if (this.#target.isPowered) powerCycle(world, this.#target, random.between(...this.#delays.backMs))
    })
    return this.#ask(() => ({ kind: 'accepted' }))
  }

  /** `read` looks at the BMC halfway between the question and its answer. */
  async #ask<Answer>(read: () => Answer): Promise<Answer> {
    const { world, after } = this.#process
    const halfMs = world.random.between(...this.#delays.answerMs) / 2
    const answer = Promise.withResolvers<Answer>()
    world.timeline.in(halfMs, () => answer.resolve(read()))
    await after(2 * halfMs, ignore)
    return answer.promise
  }
}

function powerCycle(world: World, node: SimNode, backMs: number): void {
  world.note(`the BMC of ${node.name} switches it off`)
  checkSwitchedOff(world, node)
  node.isPowered = false
  world.reset(node, 'power')
  const { boot } = node
  world.timeline.in(backMs, () => {
    if (node.boot !== boot || node.isPowered || node.isDeclaredDead) return
    node.isPowered = true
    world.reset(node, 'power')
  })
}
