/** Matches a BMC's systems to nodes by UUID or serial number, never by position. Pure. */

/** A node's identity, from its Node object and the configuration. */
export interface NodeMachine {
  readonly node: string
  /** `status.nodeInfo.systemUUID`; empty: unknown. */
  readonly systemUuid: string
  /** Configured if the UUID is not unique. */
  readonly serial?: string | undefined
}

/** A system's identity, as its BMC reports it. */
export interface Machine {
  readonly uuid: string
  readonly serial: string
}

const HEX = /^[0-9a-f]{32}$/
/** Firmware that was never given a UUID. */
const NO_UUID = /^(?:0+|f+)$/

/** Undefined for a placeholder UUID. */
function digitsOf(uuid: string): string | undefined {
  const digits = uuid.toLowerCase().replaceAll('-', '')
  return HEX.test(digits) && !NO_UUID.test(digits) ? digits : undefined
}

const bytesBackwards = (digits: string): string => (digits.match(/../g) ?? []).toReversed().join('')

/** The first three fields in the other byte order: BIOS versions of one board differ in that. */
const inOtherOrder = (digits: string): string =>
  [digits.slice(0, 8), digits.slice(8, 12), digits.slice(12, 16)].map(bytesBackwards).join('') + digits.slice(16)

export function isSameUuid(one: string, other: string): boolean {
  const [a, b] = [digitsOf(one), digitsOf(other)]
  return a !== undefined && b !== undefined && (a === b || a === inOtherOrder(b))
}

/** Why the node's machine cannot be identified, or undefined if it can. */
export function unknowable(node: NodeMachine, all: readonly NodeMachine[]): string | undefined {
  if (node.serial !== undefined) {
    const namesake = all.find((other) => other.node !== node.node && other.serial === node.serial)
    return namesake && `it was given the same serial number as ${namesake.node}`
  }
  if (digitsOf(node.systemUuid) === undefined) return `its Node has no UUID that identifies it (${node.systemUuid || 'none'})`
  const twin = all.find((other) => other.node !== node.node && isSameUuid(other.systemUuid, node.systemUuid))
  return twin && `its Node has the same UUID as ${twin.node}`
}

export const isMachineOf = (node: NodeMachine, { uuid, serial }: Machine): boolean =>
  node.serial === undefined ? isSameUuid(node.systemUuid, uuid) : serial !== '' && serial === node.serial

/** The node whose UUID matches although the configured serial number names another. Such a machine is never powered off. */
export const otherOwner = (node: NodeMachine, { uuid }: Machine, all: readonly NodeMachine[]): string | undefined =>
  isSameUuid(node.systemUuid, uuid) ? undefined : all.find((other) => other.node !== node.node && isSameUuid(other.systemUuid, uuid))?.node
