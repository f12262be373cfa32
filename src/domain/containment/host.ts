/** Whether this node is a virtual machine, whose hypervisor can pause it with its watchdog. Adapter. */
import { existsSync } from 'node:fs'
import { readOptional } from '../../lib/disk/files.ts'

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
