/** One of the BMCs that this agent knows, and what all that is done with it needs. Adapter shell. */
import type { Configuration } from '../config/schema.ts'
import type { KubeClient } from '../kubernetes/client.ts'
import type { Log } from '../observe/log.ts'
import { isSameUuid, type NodeMachine } from './redfish/machine-identity.ts'
import type { Bmc, System } from './redfish/redfish.ts'
import type { Epoch, NodeId } from '../protocol/ids.ts'
import type { Input, State } from '../protocol/state.ts'
import type { BmcSecret } from './bmc-secret.ts'
import type { Binding, KeptBindings } from './kept-bindings.ts'

export interface BmcsOptions {
  readonly configuration: Pick<Configuration, 'node' | 'power' | 'stateDirectory'>
  readonly client: Pick<KubeClient, 'list'>
  readonly nowMs: () => number
  readonly sleep: (ms: number) => Promise<void>
  readonly state: () => State
  readonly feed: (input: Input) => void
  readonly log: Log
  /** Before a machine is ordered off: resolves when that is written down, or nobody can write it now. */
  readonly onOrder: (node: NodeId, fence: Epoch, text: string) => Promise<void>
  /** The BMC at an address; Redfish where it is not given. */
  readonly bmcAt?: (url: string, node: string, secret: BmcSecret) => Bmc
}

export interface Context extends BmcsOptions {
  /** What the Nodes say of their machines. */
  readonly machines: () => Promise<readonly NodeMachine[]>
  readonly secret: BmcSecret
  readonly bindings: Promise<KeptBindings> | undefined
  readonly noteProblem: (one: WatchedBmc, problem: string | undefined) => void
}

/** One of the other nodes. */
export interface WatchedBmc {
  readonly node: NodeId
  readonly url: string
  readonly bmc: Bmc
  problem: string | undefined
  readAtMs: number
  isReading: boolean
  /** Until what was ordered is seen it is read, whatever proves by now that the node has stopped. */
  isOrdered: boolean
  isAskedForTasks: boolean
  /** When it was asked what it answered with Off last. */
  offAskedAtMs: number
}

/** What was found is not the node's machine: it must not be asked for anything. */
export class WrongMachineError extends Error {}

export async function boundTo({ node, url }: WatchedBmc, { bindings }: Context): Promise<Binding | undefined> {
  const kept = await bindings?.catch(() => undefined)
  return kept?.of(node, url)
}

/** What the BMC says of the machine that was recognised, and of no other one. */
export async function readBound(one: WatchedBmc, { path, uuid, serial }: Binding): Promise<System> {
  const system = await one.bmc.system(path)
  const isSame = uuid === '' ? system.serial === serial : isSameUuid(system.uuid, uuid)
  if (!isSame) throw new WrongMachineError('another machine answers in its place')
  return system
}
