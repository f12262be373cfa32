/** The nodes and volumes of the torture test. The writers import this file, so it imports nothing. */

export const NODES = ['a1', 'a2', 'b1', 'b2'] as const
export type NodeName = (typeof NODES)[number]

export const ROOMS = ['room-a', 'room-b'] as const
export const roomOf = (node: string): string => `room-${node.slice(0, 1)}`

/** Also its DRBD node id. */
export const indexOf = (node: string): number => NODES.indexOf(node as NodeName)
export const addressOf = (node: string): string => `10.78.${indexOf(node)}.2`
export const gatewayOf = (node: string): string => `10.78.${indexOf(node)}.1`
/** Of guest/remote.c. */
export const REMOTE_PORT = 2323

export const BLOCK_BYTES = 4096
export const BLOCKS = 1024

export interface Volume {
  /** Also the name of its VM and of its DRBD resource. */
  readonly name: string
  readonly minor: number
  readonly replicas: readonly NodeName[]
  /** The node that its VM prefers. */
  readonly home: NodeName
  /**
   * A `fast` writer seldom pauses for DRBD's `peer-ack-delay`, so a replica that loses it marks its last writes. A `bursts` writer is idle
   * most of the time. An `idle` one writes only when it starts, and when the judge wakes it.
   */
  readonly pace: 'fast' | 'steady' | 'bursts' | 'idle'
}

const PLANS: readonly (readonly [Volume['replicas'], Volume['home'], Volume['pace']])[] = [
  [['a1', 'b1'], 'a2', 'steady'],
  [['a1', 'b1'], 'b2', 'fast'],
  [['a2', 'b2'], 'a1', 'fast'],
  [['a2', 'b2'], 'b1', 'bursts'],
  [['a1', 'b2'], 'a2', 'bursts'],
  [['a2', 'b1'], 'b2', 'bursts'],
  [['a1', 'b2'], 'b1', 'idle'],
  [['a2', 'b1'], 'a1', 'idle'],
  [['a1', 'a2', 'b1'], 'b2', 'steady'],
  [['a2', 'b1', 'b2'], 'a1', 'steady'],
  [['a1', 'b2'], 'a1', 'steady'],
  [['a1', 'b1', 'b2'], 'b1', 'steady'],
]

export const VOLUMES: readonly Volume[] = PLANS.map(([replicas, home, pace], index) => ({
  name: `vm-${String(index + 1).padStart(2, '0')}`,
  minor: 1001 + index,
  replicas,
  home,
  pace,
}))

export function volumeNamed(name: string): Volume {
  const volume = VOLUMES.find((one) => one.name === name)
  if (volume === undefined) throw new Error(`there is no volume ${name}`)
  return volume
}

/** The end of a VM's name in a pod that is a migration's target, and only holds the device open. */
export const AS_TARGET = '/target'

/** Makes a writer end once its requests have completed. */
export const DRAIN_SIGNAL = 'SIGUSR2'

/** While this file exists, the volume's writer writes steadily. */
export const wakeFileOf = (historyFile: string, volume: string): string => `${historyFile}.wake-${volume}`
