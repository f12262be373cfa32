/** Redfish BMCs as power switches. A BMC identifies its machine, so every answer is compared with the node's identity. Adapter shell. */
import { textAt } from '../../kubernetes/reading.ts'
import { paths } from '../../kubernetes/resources.ts'
import type { Plugin, PowerContext, PowerState, PowerSwitch } from '../../plugins/plugin.ts'
import { nodeId } from '../../protocol/ids.ts'
import { cachedFor } from '../../time/poll.ts'
import { type BmcSecret, bmcSecret } from './bmc-secret.ts'
import { type KeptBindings, openBindings } from './kept-bindings.ts'
import { isMachineOf, isSameUuid, type NodeMachine, otherOwner, unknowable } from './machine-identity.ts'
import { type Bmc, createBmc, type System } from './redfish.ts'

const ANSWER_MS = 5_000
/** The BMCs are verified one after the other, and share one list of Nodes. */
const NODES_FRESH_MS = 30_000

interface Shared {
  readonly machines: () => Promise<readonly NodeMachine[]>
  readonly bindings: Promise<KeptBindings>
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
      machines: cachedFor(NODES_FRESH_MS, nowMs, async () => listMachines(context)),
      closeBindings: cachedFor(Infinity, nowMs, async () => (await opened)?.close()),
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
