/**
 * The BMCs of the other nodes: recognised in quiet times, read and asked while a node is fenced (docs/protocol/proofs.md, "The power proof"). What an answer
 * proves, and when an order may go out, is decided in src/protocol/power.ts. Adapter shell.
 */
import { textAt } from '../kubernetes/reading.ts'
import { paths } from '../kubernetes/resources.ts'
import { isMachineOf, type NodeMachine, otherOwner, unknowable } from './redfish/machine-identity.ts'
import { type Bmc, createBmc } from './redfish/redfish.ts'
import { isHeard } from '../protocol/contact.ts'
import { type NodeId, nodeId } from '../protocol/ids.ts'
import { memberOf } from '../protocol/membership.ts'
import { isAsker } from '../protocol/power.ts'
import { nodeProof } from '../protocol/proof.ts'
import type { Effect, Input, State } from '../protocol/state.ts'
import { type BmcSecret, bmcSecret } from './bmc-secret.ts'
import { openBindings } from './kept-bindings.ts'
import { orderOff, powerOn } from './orders.ts'
import { type BmcsOptions, boundTo, type Context, readBound, type WatchedBmc, WrongMachineError } from './watched-bmc.ts'

export interface BmcStatus {
  readonly node: string
  /** Why this agent could not have it switch off its node; undefined: it could. */
  readonly problem: string | undefined
}

export interface Bmcs {
  /** Asked often. */
  readonly review: () => void
  readonly ask: (effect: Extract<Effect, { kind: 'switch-off' | 'look-power' }>) => Promise<Input | undefined>
  /** Before an un-fence that an operator wants, where the configuration says so: whoever is off gets power. */
  readonly powerOn: (nodes: readonly NodeId[]) => Promise<void>
  readonly status: () => readonly BmcStatus[]
  readonly stop: () => Promise<void>
}

const ANSWER_MS = 5_000
const QUIET_EVERY_MS = 300_000
const PROBLEM_EVERY_MS = 60_000
const FENCED_EVERY_MS = 1_500
const NODES_FRESH_MS = 30_000
/** Not all at once, by all agents, after a roll-out. */
const APART_MS = 500

const redfishAt = (url: string, node: string, secret: BmcSecret): Bmc =>
  createBmc({ url, tls: secret.tls, credentials: () => secret.credentials(node), timeoutMs: ANSWER_MS })

export function createBmcs(options: BmcsOptions): Bmcs {
  const { configuration, nowMs, state, feed, log, bmcAt = redfishAt } = options
  const { bmcs, secretDirectory, certificates } = configuration.power
  let isKnown = false
  const secret = bmcSecret(secretDirectory, certificates === 'any')
  const others = Object.entries(bmcs).filter(([node]) => node !== configuration.node)
  const all = others.map(([node, url], index): WatchedBmc => {
    const firstAtMs = nowMs() - QUIET_EVERY_MS + index * APART_MS
    return {
      node: nodeId(node),
      url,
      bmc: bmcAt(url, node, secret),
      problem: 'it was not asked yet',
      readAtMs: firstAtMs,
      isReading: false,
      isOrdered: false,
      isAskedForTasks: false,
      offAskedAtMs: -Infinity,
    }
  })
  const bindings = all.length === 0 ? undefined : openBindings(configuration.stateDirectory, log)
  bindings?.catch((error: unknown) => log.error({ error }, 'no BMC is used: the state directory cannot be written'))
  const noteProblem = (one: WatchedBmc, problem: string | undefined): void => {
    // A BMC without power is silent with its room: that is said once.
    if (problem !== one.problem)
      log.warn({ node: one.node, url: one.url }, problem ?? `the BMC of ${one.node} answers, and is that of ${one.node}`)
    one.problem = problem
  }
  const context: Context = { ...options, machines: createMachines(options), secret, bindings, noteProblem }
  return {
    review: () => {
      if (!isKnown) feed({ kind: 'bmcs', nodes: Object.keys(bmcs).map(nodeId) })
      isKnown = true
      for (const one of all) if (!one.isReading && isDue(one, state(), nowMs())) void readNow(one, context)
    },
    ask: async (effect) => {
      const one = all.find(({ node }) => node === effect.node)
      const binding = one && (await boundTo(one, context))
      if (effect.kind === 'switch-off') {
        const isOver = one === undefined || binding === undefined || (await orderOff(one, binding, context))
        return isOver ? { kind: 'power-ordered', node: effect.node, number: effect.number } : undefined
      }
      // A slow one would be asked by more and more at once.
      if (one === undefined || one.isAskedForTasks) return undefined
      const sentAtMs = nowMs()
      one.isAskedForTasks = true
      const isBusy = await one.bmc.isBusy().catch(() => true)
      one.isAskedForTasks = false
      return isBusy ? undefined : { kind: 'power-clear', node: effect.node, sentAtMs }
    },
    powerOn: async (nodes) => {
      if (!configuration.power.powerOnToReturn) return
      await Promise.all(
        all.filter(({ node }) => nodes.includes(node)).map(async (one) => powerOn(one, await boundTo(one, context), context)),
      )
    },
    status: () => all.map(({ node, problem }) => ({ node, problem })),
    stop: async () => {
      for (const { bmc } of all) bmc.close()
      await (await bindings?.catch(() => undefined))?.close()
    },
  }
}

/** BMCs are due one soon after the other: one list of Nodes is enough for all. */
function createMachines({ client, configuration, nowMs }: BmcsOptions): Context['machines'] {
  const { serials } = configuration.power
  const list = async (): Promise<readonly NodeMachine[]> => {
    const { items } = await client.list(paths.nodes, {
      project: (object): NodeMachine => {
        const node = textAt(object, 'metadata', 'name')
        return { node, systemUuid: textAt(object, 'status', 'nodeInfo', 'systemUUID'), serial: serials[node] }
      },
    })
    return items
  }
  let listed: Promise<readonly NodeMachine[]> | undefined
  let listedAtMs = -Infinity
  return async () => {
    if (!listed || nowMs() - listedAtMs > NODES_FRESH_MS) {
      listedAtMs = nowMs()
      listed = list()
    }
    return listed
  }
}

const isFenced = ({ durable: { membership } }: State, node: NodeId): boolean =>
  membership !== undefined && memberOf(membership, node)?.standing === 'fenced'

function isDue(one: WatchedBmc, state: State, atMs: number): boolean {
  const sinceMs = atMs - one.readAtMs
  if (!isFenced(state, one.node)) return sinceMs >= (one.problem === undefined ? QUIET_EVERY_MS : PROBLEM_EVERY_MS)
  if (sinceMs < FENCED_EVERY_MS) return false
  return one.isOrdered || (isAsker(state, atMs) && !nodeProof(state, one.node, atMs).isProved)
}

async function readNow(one: WatchedBmc, context: Context): Promise<void> {
  const { state, nowMs, bindings } = context
  const isOfFenced = isFenced(state(), one.node)
  one.isReading = true
  one.readAtMs = nowMs()
  try {
    if (isOfFenced) await readPower(one, context)
    else await bind(one, context)
    context.noteProblem(one, undefined)
  } catch (error) {
    context.noteProblem(one, `the BMC of ${one.node}: ${error instanceof Error ? error.message : String(error)}`)
    // Nothing binds a fenced node anew, and each answer is compared with its binding.
    if (error instanceof WrongMachineError && !isOfFenced) await (await bindings)?.drop(one.node).catch(() => undefined)
  } finally {
    one.isReading = false
  }
}

async function readPower(one: WatchedBmc, context: Context): Promise<void> {
  const { nowMs, feed } = context
  const binding = await boundTo(one, context)
  if (!binding) throw new Error('it was not recognised before its node was fenced')
  const sentAtMs = nowMs()
  const { power } = await readBound(one, binding)
  const isOff = power === 'Off'
  if (isOff) one.offAskedAtMs = sentAtMs
  feed({ kind: 'power-seen', node: one.node, isOff, isOn: power === 'On', sentAtMs })
}

async function bind(one: WatchedBmc, { machines, bindings, state, nowMs, feed }: Context): Promise<void> {
  const all = await machines()
  const own = all.find(({ node }) => node === one.node)
  const reason = own ? unknowable(own, all) : 'there is no Node of that name'
  if (!own || reason !== undefined) throw new WrongMachineError(`${reason ?? ''}: power.serials can say which machine it is`)
  const sentAtMs = nowMs()
  const systems = await one.bmc.systems()
  const [system, ...more] = systems.filter((machine) => isMachineOf(own, machine))
  if (!system || more.length > 0)
    throw new WrongMachineError(
      system ? `${more.length + 1} of its machines have the identity of the node` : `none of its ${systems.length} machines is the node`,
    )
  const owner = otherOwner(own, system, all)
  if (owner !== undefined) throw new WrongMachineError(`its serial number in power.serials is that of the machine of ${owner}`)
  if (system.resetTypes?.includes('ForceOff') === false || system.resetPath === undefined) throw new Error('it does not allow ForceOff')
  const kept = await bindings
  const { path, uuid, serial } = system
  // By what the node was recognised: the other one may be replaced with a part.
  await kept?.keep({ node: one.node, url: one.url, path, uuid: own.serial === undefined ? uuid : '', serial })
  const isOff = system.power === 'Off'
  feed({ kind: 'power-seen', node: one.node, isOff, isOn: system.power === 'On', sentAtMs })
  if (isOff && isHeard(state(), one.node, nowMs()))
    throw new Error('it reports Off although the node sends heartbeats, so it proves nothing until it reports On; restart the BMC')
}
