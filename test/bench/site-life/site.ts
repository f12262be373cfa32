/** A simulated site with the recommended settings, driven step by step. Harm is judged by the VMs, not by the agents. */
import type { Member } from '../../../src/consensus/protocol/membership.ts'
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import { applyFault } from '../../../src/testbed/sim/faults/faults.ts'
import { createWorld } from '../../../src/testbed/sim/run/make-world.ts'
import {
  type Fault,
  type Planned,
  shippedBrakes,
  shippedRejoin,
  type VolumePlan,
  type WorldOptions,
} from '../../../src/testbed/sim/schedule/schedule.ts'
import { isWriting } from '../../../src/testbed/sim/world/copies.ts'
import type { Copy, World } from '../../../src/testbed/sim/world/world.ts'

export interface SitePlan extends Partial<WorldOptions> {
  readonly nodesOfRooms: readonly number[]
  /** One per VM. */
  readonly volumes: readonly VolumePlan[]
  readonly isSpread?: boolean
}

export interface Harm {
  /** VMs that do not write in the end. */
  readonly down: number
  /** VMs that were ended on nodes that the event did not strike. */
  readonly killed: number
  readonly resets: number
  /** The longest downtime of the VMs of the struck nodes, and of the others. */
  readonly struckDownMs: number
  readonly otherDownMs: number
  readonly violations: readonly string[]
}

const STEP_MS = 250
const RECOMMENDED_WATCHDOG_MS = 30_000

export const nodeNames = (nodesOfRooms: readonly number[]): readonly string[] =>
  nodesOfRooms.flatMap((count, room) => Array.from({ length: count }, (_, index) => `${'ab'[room]}${index + 1}`))

export class Site {
  readonly world: World
  readonly #onLog: ((line: string) => void) | undefined
  readonly #seen = new WeakSet<Copy>()
  readonly #wroteAtMs: number[] = []
  /** Everything below is since `beginEvent`. */
  #longestMs: number[] = []
  #hosts: readonly (string | undefined)[] = []
  readonly #restarted = new Set<number>()
  #resetsBefore = 0

  constructor({ volumes, isSpread, ...plan }: SitePlan, onLog?: (line: string) => void) {
    const options: WorldOptions = {
      seed: 1,
      hasWitness: true,
      paths: 1,
      vms: volumes.length,
      isFreezeMode: true,
      timings: defaultTimings,
      watchdogMs: RECOMMENDED_WATCHDOG_MS,
      tickMs: 100,
      rebootMs: [20_000, 60_000],
      brakes: shippedBrakes,
      rejoin: shippedRejoin,
      storage: { volumes, hasQuorum: false, upMs: [0, 0], isSpread },
      ...plan,
    }
    this.#onLog = onLog
    this.world = createWorld({ options, planned: [], strikes: [], untilMs: Infinity, finale: undefined }, onLog !== undefined)
  }

  get members(): readonly Member[] {
    return (this.world.observer.latest ?? this.world.genesis).members
  }

  /** For each VM, the node on which it writes. */
  get writers(): readonly (string | undefined)[] {
    const { copies, nodes, timeline, vms } = this.world
    const writing = new Map(copies.filter((copy) => isWriting(copy, timeline.nowMs)).map(({ vm, node }) => [vm, nodes[node]?.name]))
    return vms.map(({ vm }) => writing.get(vm))
  }

  apply(fault: Fault): void {
    applyFault(this.world, fault, undefined)
  }

  /** Plans faults at their times after `fromMs`. */
  plan(planned: readonly Planned[], fromMs: number): void {
    for (const { atMs, fault } of planned) this.world.timeline.at(fromMs + atMs, () => this.apply(fault))
  }

  async wait(forMs: number): Promise<void> {
    const { timeline, copies, vms, log } = this.world
    for (const untilMs = timeline.nowMs + forMs; timeline.nowMs < untilMs; ) {
      await timeline.runUntil(timeline.nowMs + STEP_MS)
      for (const copy of copies) {
        this.#wroteAtMs[copy.vm] = Math.max(this.#wroteAtMs[copy.vm] ?? 0, copy.wroteAtMs)
        if (!this.#seen.has(copy) && copy.state !== 'incoming') this.#restarted.add(copy.vm)
        this.#seen.add(copy)
      }
      for (const { vm } of vms) this.#longestMs[vm] = Math.max(this.#longestMs[vm] ?? 0, timeline.nowMs - (this.#wroteAtMs[vm] ?? 0))
      for (const line of log?.splice(0) ?? []) this.#onLog?.(line)
    }
  }

  /** Asks once a second. @returns whether it held in time. */
  async waitUntil(holds: () => boolean, timeoutMs: number): Promise<boolean> {
    for (let waitedMs = 0; !holds(); waitedMs += 1_000) {
      if (waitedMs >= timeoutMs) return false
      await this.wait(1_000)
    }
    return true
  }

  beginEvent(): void {
    this.#longestMs = []
    this.#hosts = this.writers
    this.#restarted.clear()
    this.#resetsBefore = this.#resets()
  }

  /** @param faultMs how long the event itself kept VMs from running, which is not counted */
  harm(struck: readonly string[], faultMs = 0): Harm {
    const { writers } = this
    const isStruck = (vm: number): boolean => struck.includes(this.#hosts[vm] ?? '')
    const longestMs = (ofStruck: boolean): number =>
      Math.max(0, ...this.#longestMs.filter((_, vm) => isStruck(vm) === ofStruck).map((ms) => ms - faultMs))
    return {
      down: writers.filter((node) => node === undefined).length,
      killed: [...this.#restarted].filter((vm) => !isStruck(vm)).length,
      resets: this.#resets() - this.#resetsBefore,
      struckDownMs: longestMs(true),
      otherDownMs: longestMs(false),
      violations: this.world.observer.violations.map(({ property, text }) => `${property}: ${text}`),
    }
  }

  #resets(): number {
    const { counts } = this.world
    return (counts.get('reboots') ?? 0) + (counts.get('watchdog resets') ?? 0)
  }
}
