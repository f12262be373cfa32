/** Reads how often this node's kubelet reports its status. It mounts a volume only after it has reported it. */
import { join } from 'node:path'
import { readOptional } from '../../lib/disk/files.ts'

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
