/** Redfish BMCs as power switches. A BMC identifies its machine, so every answer is compared with the node's identity. Adapter shell. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { type DurableStore, openDurableStore } from '../../../lib/disk/durable-store.ts'
import { readSmallFile } from '../../../lib/disk/files.ts'
import { fieldsOf, textField } from '../../../lib/disk/state-file.ts'
import type { Tls } from '../../../lib/http/connections.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { CachedRead } from '../../../lib/time/poll.ts'
import type { Plugin, PowerContext, PowerState, PowerSwitch } from '../../plugin.ts'
import { type Bmc, createBmc, type System } from './redfish.ts'
import { isMachineOf, isSameUuid, type Machine, type NodeMachine, otherOwner, unknowable } from './machine-identity.ts'

const ANSWER_MS = 5_000
/** The BMCs are verified one after the other, and share one list of Nodes. */
const NODES_FRESH_MS = 30_000

interface Shared {
  readonly machines: () => Promise<readonly NodeMachine[]>
  readonly bindings: Promise<Bindings>
  readonly closeBindings: () => Promise<void>
}

const connect = (url: string, node: string, secret: BmcSecret): Bmc =>
  createBmc({ url, tls: secret.tls, credentials: () => secret.credentials(node), timeoutMs: ANSWER_MS })

export const redfishPlugin = (bmcAt = connect): Plugin => ({
  power: (context) => {
    const { configuration, nowMs, log } = context
    const { bmcs, secretDirectory, certificates } = configuration.power
    if (Object.keys(bmcs).length === 0) return []
    const secret = bmcSecret(secretDirectory, certificates === 'any')
    const bindings = openBindings(configuration.stateDirectory, log)
    const opened = bindings.catch((error: unknown) => log.error({ error }, 'no BMC is used: cannot write the state directory'))
    const shared = {
      bindings,
      machines: new CachedRead(NODES_FRESH_MS, nowMs, async () => listMachines(context)).get,
      closeBindings: async () => (await opened)?.close(),
    }
    return Object.entries(bmcs).map(([node, url]) => switchOf(node, url, bmcAt(url, node, secret), shared))
  },
})

async function listMachines({ client, configuration }: PowerContext): Promise<readonly NodeMachine[]> {
  const project = (object: unknown): NodeMachine => {
    const node = textAt(object, 'metadata', 'name')
    return { node, systemUuid: textAt(object, 'status', 'nodeInfo', 'systemUUID'), serial: configuration.power.serials[node] }
  }
  return (await client.list(paths.nodes, { project })).items
}

const powerOf = ({ power }: System): PowerState => (power === 'On' ? 'on' : power === 'Off' ? 'off' : 'unknown')

const switchOf = (node: string, url: string, bmc: Bmc, { machines, bindings, closeBindings }: Shared): PowerSwitch => ({
  node: nodeId(node),
  name: `the BMC of ${node}`,
  verify: async () => {
    const system = await findSystem(node, bmc, await machines())
    if (typeof system === 'string') {
      await (await bindings).drop(node)
      throw new Error(system)
    }
    if (system.resetTypes?.includes('ForceOff') === false || system.resetPath === undefined) throw new Error('it does not allow ForceOff')
    await (await bindings).keep({ node, url, path: system.path, uuid: system.uuid, serial: system.serial })
    return powerOf(system)
  },
  read: async () => {
    const binding = (await bindings).of(node, url)
    if (!binding) throw new Error('it was not recognised before its node was fenced')
    const system = await bmc.system(binding.path)
    const isSame = binding.uuid === '' ? system.serial === binding.serial : isSameUuid(system.uuid, binding.uuid)
    if (!isSame) throw new Error('another machine answers in its place')
    return {
      power: powerOf(system),
      switchTo: async (power, mayRepeat) => bmc.reset(system, power === 'on' ? 'On' : 'ForceOff', mayRepeat),
    }
  },
  isBusy: bmc.isBusy,
  close: async () => {
    bmc.close()
    await closeBindings()
  },
})

/** @returns the node's machine, or why this BMC must not be used for the node. */
async function findSystem(node: string, bmc: Bmc, all: readonly NodeMachine[]): Promise<System | string> {
  const own = all.find((one) => one.node === node)
  const reason = own ? unknowable(own, all) : 'there is no Node of that name'
  if (!own || reason !== undefined) return `${reason ?? ''}: power.serials can say which machine it is`
  const errors: unknown[] = []
  const systems = await bmc.systems((error) => errors.push(error))
  const [system, ...more] = systems.filter((machine) => isMachineOf(own, machine))
  // The node may be the system that cannot be read. Unlike a mismatch, an error keeps the binding that was verified before.
  if (!system && errors.length > 0) throw errors[0]
  if (!system) return `none of its ${systems.length} machines is the node`
  if (more.length > 0) return `${more.length + 1} of its machines have the identity of the node`
  const owner = otherOwner(own, system, all)
  if (owner !== undefined) return `its serial number in power.serials is that of the machine of ${owner}`
  // Only the identifier that matched is compared later. The other one may change when a part is replaced.
  return own.serial === undefined ? system : { ...system, uuid: '' }
}

// The mounted BMC credentials. They are read for each request, so changes apply at once.

export interface BmcSecret {
  /** Throws if the node has no credentials. */
  readonly credentials: (node: string) => { readonly username: string; readonly password: string }
  readonly tls: () => Tls
}

function bmcSecret(directory: string, isUnverified: boolean): BmcSecret {
  const read = (name: string): string => readSmallFile(join(directory, name)).toString().trim()
  const own = (node: string, name: string): string =>
    existsSync(join(directory, `${node}.${name}`)) ? read(`${node}.${name}`) : read(name)
  return {
    credentials: (node) => ({ username: own(node, 'username'), password: own(node, 'password') }),
    tls: () => {
      const authority = join(directory, 'ca.crt')
      return { isUnverified, ...(existsSync(authority) && { ca: readSmallFile(authority) }) }
    },
  }
}

// Stores which BMC system belongs to which node, so that a fence needs no API server.

export interface Binding extends Machine {
  readonly node: string
  /** A changed address invalidates the binding. */
  readonly url: string
  readonly path: string
}

/** @throws Error naming the field. */
function parseBindings(value: unknown): readonly Binding[] {
  if (!Array.isArray(value)) throw new Error('the bindings are no list')
  return value.map((one: unknown) => {
    const fields = fieldsOf(one, 'a binding')
    return {
      node: textField(fields, 'node'),
      url: textField(fields, 'url'),
      path: textField(fields, 'path'),
      uuid: textAt(fields, 'uuid'),
      serial: textAt(fields, 'serial'),
    }
  })
}

export async function openBindings(stateDirectory: string, log: Log): Promise<Bindings> {
  const store = await openDurableStore<readonly Binding[]>({
    directory: join(stateDirectory, 'bmcs'),
    name: 'bmcs',
    parse: parseBindings,
    isReplaceable: true,
  })
  if (store.loaded.kind === 'damaged')
    log.error({ error: store.loaded.error }, 'the saved list of BMCs cannot be read: discovering them again')
  return new Bindings(store)
}

class Bindings {
  readonly #store: DurableStore<readonly Binding[]>
  readonly #byNode: Map<string, Binding>

  constructor(store: DurableStore<readonly Binding[]>) {
    this.#store = store
    this.#byNode = new Map((store.loaded.kind === 'value' ? store.loaded.value : []).map((binding) => [binding.node, binding]))
  }

  of(node: string, url: string): Binding | undefined {
    const binding = this.#byNode.get(node)
    return binding?.url === url ? binding : undefined
  }

  async keep(binding: Binding): Promise<void> {
    if (isDeepStrictEqual(this.#byNode.get(binding.node), binding)) return
    this.#byNode.set(binding.node, binding)
    await this.#store.save([...this.#byNode.values()])
  }

  async drop(node: string): Promise<void> {
    if (this.#byNode.delete(node)) await this.#store.save([...this.#byNode.values()])
  }

  async close(): Promise<void> {
    return this.#store.close()
  }
}
