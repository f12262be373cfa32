/** The client addresses that a CSI driver reports for each node. A NetworkFence blocks them. Pure. */
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'

/** What one CSIAddonsNode says. */
export interface DriverClients {
  readonly driver: string
  readonly node: string
  /** `192.0.2.7/32`, `2001:db8::7/128`. */
  readonly cidrs: readonly string[]
}

/** By driver, then by node. */
export type KnownClients = Map<string, Map<string, readonly string[]>>

/** Keeps entries whose object is gone, because it is deleted soon after its node fails. */
export function noteClients(known: KnownClients, clients: readonly DriverClients[]): void {
  for (const [driver, ofDriver] of Map.groupBy(clients, (one) => one.driver)) {
    const byNode = known.get(driver) ?? new Map<string, readonly string[]>()
    known.set(driver, byNode)
    for (const [node, ones] of Map.groupBy(ofDriver, (one) => one.node)) {
      const cidrs = [...new Set(ones.flatMap((one) => one.cidrs))]
      if (cidrs.length > 0) byNode.set(node, cidrs)
    }
  }
}

interface AddressRange {
  readonly bits: 32 | 128
  readonly value: bigint
  readonly prefix: number
}

function ipv6Value(address: string): bigint | undefined {
  // The URL parser normalizes the address, including an embedded IPv4 part.
  const url = URL.parse(`http://[${address}]/`)
  if (!url) return undefined
  const [head = '', tail] = url.hostname.slice(1, -1).split('::')
  const groupsOf = (text: string): readonly string[] => (text === '' ? [] : text.split(':'))
  const [before, after] = [groupsOf(head), groupsOf(tail ?? '')]
  const groups = [...before, ...Array.from({ length: 8 - before.length - after.length }, () => '0'), ...after]
  return groups.reduce((value, group) => value * 65_536n + BigInt(`0x${group}`), 0n)
}

function ipv4Value(address: string): bigint | undefined {
  const bytes = address.split('.').map((byte) => (/^\d{1,3}$/.test(byte) ? Number(byte) : 256))
  return bytes.length === 4 && bytes.every((byte) => byte < 256)
    ? bytes.reduce((value, byte) => value * 256n + BigInt(byte), 0n)
    : undefined
}

function rangeOf(cidr: string): AddressRange | undefined {
  const [address = '', length, ...more] = cidr.split('/')
  const bits = address.includes(':') ? 128 : 32
  const value = bits === 128 ? ipv6Value(address) : ipv4Value(address)
  const prefix = /^\d{1,3}$/.test(length ?? String(bits)) ? Number(length ?? bits) : Infinity
  return value === undefined || prefix > bits || more.length > 0 ? undefined : { bits, value, prefix }
}

/** An unparsable range counts as overlapping. */
export function areOverlapping(one: string, other: string): boolean {
  const [a, b] = [rangeOf(one), rangeOf(other)]
  if (!a || !b) return true
  const rest = BigInt(a.bits - Math.min(a.prefix, b.prefix))
  return a.bits === b.bits && a.value >> rest === b.value >> rest
}

export const haveCommon = (ones: readonly string[], others: readonly string[]): boolean =>
  ones.some((one) => others.some((other) => areOverlapping(one, other)))

/** Shared addresses are refused: blocking one would also block a survivor, and unblocking it would also unblock a fenced node. */
export function addressesOf(known: KnownClients, driver: string, node: string): YesOrNo<'isNamed', { readonly cidrs: readonly string[] }> {
  const byNode = known.get(driver)
  const cidrs = byNode?.get(node)
  if (!byNode || !cidrs) return { isNamed: false, reason: `${driver} has reported no address for ${node}` }
  const unreadable = cidrs.find((cidr) => !rangeOf(cidr))
  if (unreadable !== undefined) return { isNamed: false, reason: `${driver} reports ${unreadable} for ${node}, which is not an address` }
  const other = [...byNode].find(([name, theirs]) => name !== node && haveCommon(cidrs, theirs))
  return other ? { isNamed: false, reason: `${driver} reports the same address for ${node} and ${other[0]}` } : { isNamed: true, cidrs }
}
