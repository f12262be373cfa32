/** Facts about this host that affect containment. Adapter. */
import { existsSync } from 'node:fs'
import { uptime } from 'node:os'
import { join } from 'node:path'
import { readOptional } from '../../lib/disk/files.ts'

// Whether this node is a virtual machine, whose hypervisor can pause it with its watchdog.

export interface MachineFiles {
  readonly cpuinfo: string
  /** Files that exist only in guests of Xen, ARM and POWER. */
  readonly marks: readonly string[]
}

const machineFiles: MachineFiles = {
  cpuinfo: '/proc/cpuinfo',
  marks: ['/sys/hypervisor/type', '/proc/device-tree/hypervisor/compatible'],
}

/** @returns true where the processor or the firmware says so; a guest that hides it is not recognised. */
export function isGuest({ cpuinfo, marks }: MachineFiles = machineFiles): boolean {
  if (marks.some((mark) => existsSync(mark))) return true
  // A processor flag of x86 (CPUID leaf 1, ECX bit 31).
  return /^flags\s*:.*\bhypervisor\b/m.test(readOptional(cpuinfo) ?? '')
}

// Notices that the host was suspended: the boot time counts the sleep, and the monotonic clock does not.

/** Well above the 10 ms resolution of /proc/uptime. */
const TOLERANCE_MS = 250

export class SleepDetector {
  readonly #nowMs: () => number
  readonly #bootTimeMs: () => number
  #gapMs: number

  constructor(nowMs: () => number, bootTimeMs: () => number = () => uptime() * 1000) {
    this.#nowMs = nowMs
    this.#bootTimeMs = bootTimeMs
    this.#gapMs = this.#readGap().maxMs
  }

  /** The time slept since the last call, or 0. Only growth counts: an earlier sleep leaves a gap for good. */
  sleptMs(): number {
    const { minMs, maxMs } = this.#readGap()
    const sleptMs = minMs - this.#gapMs
    this.#gapMs = sleptMs > TOLERANCE_MS ? maxMs : Math.min(this.#gapMs, maxMs)
    return sleptMs > TOLERANCE_MS ? sleptMs : 0
  }

  // The process may be preempted between two readings, so the gap is known only within bounds.
  #readGap() {
    const beforeMs = this.#nowMs()
    const bootMs = this.#bootTimeMs()
    return { minMs: bootMs - this.#nowMs(), maxMs: bootMs - beforeMs }
  }
}

// Reads how often this node's kubelet reports its status. It mounts a volume only after it has reported it.

const DEFAULT_MS = 10_000
const UNITS_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 }

/** Undefined if the kubelet's configuration is not where kubeadm puts it. */
export function kubeletStatusMs(kubeletDirectory: string): number | undefined {
  const text = readOptional(join(kubeletDirectory, 'config.yaml'))
  if (text === undefined) return undefined
  const [, duration = ''] = /^\s*"?nodeStatusUpdateFrequency"?:\s*(\S+)/m.exec(text) ?? []
  const parts = [...duration.matchAll(/([\d.]+)(ms|s|m|h)/g)]
  // kubeadm writes 0s for the default.
  return parts.reduce((sum, [, count, unit = '']) => sum + Number(count) * (UNITS_MS[unit] ?? 0), 0) || DEFAULT_MS
}
