/** A storage array that every node can attach, and the leader election on the same hosts (docs/develop/simulation.md). */
import { LONG_GRACE_MS } from '../../../consensus/protocol/self-reset.ts'
import { defaultTimings } from '../../../consensus/protocol/timings.ts'
import { type Random, randomFrom } from '../schedule/random.ts'
import type { WorldOptions } from '../schedule/schedule.ts'

/** One volume and the pod that uses it. */
export interface ArrayVolume {
  readonly name: string
  /** Like a VM: ReadWriteMany, and the pod fails when it is killed. Otherwise like a StatefulSet: ReadWriteOnce, and restarted in place. */
  readonly isOfVm: boolean
  /** Where the pod is bound; undefined while it is pending. */
  node: number | undefined
  /** Counts its pods. */
  pod: number
  isTerminating: boolean
  /** The grace period of an agent's delete. */
  graceSeconds?: number | undefined
  /** Counts the mounts that were written to. */
  writers: number
  /** The writer whose data reached the array last. */
  lastWriter: number
  /** A limit that docs/limits.md names has applied, so writers up to this one are not judged. */
  excusedWriter: number
}

export interface ArrayMount {
  readonly volume: ArrayVolume
  readonly node: number
  readonly boot: number
  readonly pod: number
  readonly sinceMs: number
  isAlive: boolean
  /** 0 until its pod has run. From then on the kernel holds writes, which land at any time until the unmount. */
  writer: number
  hasLanded: boolean
}

export interface SimArray {
  readonly random: Random
  readonly volumes: readonly ArrayVolume[]
  mounts: readonly ArrayMount[]
  /** By node index. */
  readonly pathLostUntilMs: number[]
  readonly containedAtMs: number[]
  /** By node index: the boot that its kubelet has reported, and the last one with a permit that its agent has stated. */
  readonly reportedBoots: number[]
  readonly permittedIn: string[]
  /** The boot in which a node is asleep, or has only just woken. */
  readonly sleepingBoot: Map<number, number>
  /** The boot in which a node ran a released agent, until a majority has heard its successor. */
  readonly releasedBoot: Map<number, number>
  /** Nodes that have run the current version, and those that went back to a released one afterwards. */
  readonly upgraded: Set<number>
  readonly rolledBack: Set<number>
  /** The process that last won the election, and whether the Lease still names it. */
  leader: { readonly node: number; readonly boot: number; renewedAtMs: number; isReleased: boolean } | undefined
}

export const createArray = ({ array, seed }: WorldOptions, names: readonly string[]): SimArray | undefined =>
  array && {
    random: randomFrom(Math.imul(seed, 179_424_673) + 53),
    volumes: array.homes.map((home, index) => ({
      name: `lun${index}`,
      isOfVm: index % 2 === 0,
      node: names.indexOf(home),
      pod: 0,
      isTerminating: false,
      writers: 0,
      lastWriter: 0,
      excusedWriter: 0,
    })),
    mounts: [],
    pathLostUntilMs: [],
    containedAtMs: [],
    reportedBoots: names.map(() => 1),
    permittedIn: [],
    sleepingBoot: new Map(),
    releasedBoot: new Map(),
    upgraded: new Set(),
    rolledBack: new Set(),
    leader: { node: names.indexOf(array.homes[0] ?? ''), boot: 1, renewedAtMs: 0, isReleased: false },
  }

interface Boot {
  readonly index: number
  readonly boot: number
}

export const mountsOn = (array: SimArray | undefined, { index, boot }: Boot): readonly ArrayMount[] =>
  array?.mounts.filter((mount) => mount.node === index && mount.boot === boot) ?? []

export const dirtyMountsOn = (array: SimArray | undefined, node: Boot): readonly ArrayMount[] =>
  mountsOn(array, node).filter(({ writer }) => writer > 0)

/** The grace period of the site. As in the agent, only the default grows in freeze mode. */
export const longGraceOf = ({ array, isFreezeMode, timings }: WorldOptions): number | undefined =>
  array?.longGraceMs ?? (isFreezeMode && timings.unmountGraceMs === defaultTimings.unmountGraceMs ? LONG_GRACE_MS : undefined)
