/** Which versions of the DRBD module roomfence supports (docs/reference/support-matrix.md). Pure. */

const sortable = (version: string): string => version.replace(/\d+/g, (digits) => digits.padStart(4, '0'))
const isBefore = (version: string, other: string): boolean => sortable(version) < sortable(other)

/**
 * - `unsupported`: it lacks `secondary --force` and `on-suspended-primary-outdated`.
 * - `faulty`: it lacks fixes for lost writes that DRBD's release notes name. Most concern a diskless Primary.
 */
export function judgeVersion(version: string): 'unsupported' | 'faulty' | 'good' {
  if (isBefore(version, '9.1.7')) return 'unsupported'
  return isBefore(version, version.startsWith('9.3.') ? '9.3.5' : '9.2.21') ? 'faulty' : 'good'
}

/**
 * With the new handshake, a diskless writer that regains one replica outdates the others that are connected to it. And two replicas that
 * meet without a resync keep their marks.
 */
export const hasNewHandshake = (version: string | undefined): boolean =>
  version !== undefined && !isBefore(version, version.startsWith('9.3.') ? '9.3.4' : '9.2.20')
