/** Runs the shipped datastore runtime beside each simulated instance. Only its adapters and the transport of its statements are simulated. */
import type { State } from '../../../consensus/protocol/state.ts'
import { type Action, type Instance, NotRunning } from '../../../domain/datastore/instance.ts'
import { Datastore, type DatastoreOptions } from '../../../domain/datastore/runtime/run-datastore.ts'
import type { StoredDatastore } from '../../../domain/datastore/takeover.ts'
import { giveUpLittle, noteAcknowledged } from '../observer/datastore.ts'
import { rollBack } from '../world/api.ts'
import { otherInstance, perform, readingOf, type SimDatastore, type SimInstance } from '../world/datastore.ts'
import { isFollowed, isInstanceUp } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { type AgentProcess, ignore, NO_METRICS, processOf, simulatedLog, simulatedStore } from './adapters.ts'
import { isDeaf, localMs, whenAwake } from './process.ts'

/** Larger than any process's sequence count, so sequences never repeat across restarts. */
const MAX_LIFE = 1e6
const READ_MS = [1, 10] as const
const CONNECT_MS = [5, 200] as const
const END_RELEASE_RETRY_MS = 1_000

/** Five times per watchdog period, like the default configuration. */
const lookEveryMs = ({ options }: World): number => Math.min(2 * options.timings.heartbeatMs, (options.watchdogMs ?? Infinity) / 5)
/** The time until every process of an instance has applied a changed setting. */
const settledMs = ({ options }: World): number => 10 * options.timings.heartbeatMs

export function startDatastoreAgent(world: World, node: SimNode, state: State): Datastore | undefined {
  const { datastore } = world
  const instance = datastore?.instances.find((one) => one.node === node.index)
  const peer = datastore && instance && world.nodes[otherInstance(datastore, instance).node]
  if (!datastore || !instance || !peer) return undefined
  const agent = processOf(world, node)
  const { incarnation, life } = node
  const file = instance.agent?.incarnation === incarnation ? instance.agent.file : { saved: undefined }
  const store = simulatedStore<StoredDatastore>(agent, file)
  const save: typeof store.save = (stored) => {
    noteDecision(world, datastore, instance, stored)
    return store.save(stored)
  }
  const runtime = new Datastore({
    instance: simulatedInstance(agent, datastore, instance),
    other: peer.name,
    lookEveryMs: lookEveryMs(world),
    mayGiveUpMs: datastore.mayGiveUpMs,
    isDryRun: world.options.brakes.isDryRun,
    openStore: () => Promise.resolve({ ...store, save }),
    onPromotion: () => Promise.resolve(),
    rebuild: ignore,
    nowMs: agent.nowMs,
    state: () => state,
    send: (_, statement) => sendStatement(agent, peer, statement),
    firstSequence: life * MAX_LIFE,
    log: simulatedLog(agent),
    metrics: NO_METRICS,
  })
  instance.agent = { runtime, life, file, incarnation }
  return runtime
}

/** The runtime of the node's present process. Its caller may start promises. */
export function datastoreOn({ datastore, timeline }: World, { index, life }: SimNode): Datastore | undefined {
  const agent = datastore?.instances.find(({ node }) => node === index)?.agent
  if (agent?.life !== life) return undefined
  timeline.awaitPromises()
  return agent.runtime
}

function simulatedInstance({ world, after, sleep }: AgentProcess, datastore: SimDatastore, instance: SimInstance): Instance {
  const random = world.storageRandom
  const other = otherInstance(datastore, instance)
  const isFailing = (): boolean => !world.isRepaired && random.chance(world.options.commandFailureRate ?? 0)
  const readNow = () => {
    const isLinked = isFollowed(world, instance, other) || isFollowed(world, other, instance)
    return isInstanceUp(world, instance) ? readingOf(datastore, instance, isLinked, world.timeline.nowMs, settledMs(world)) : undefined
  }
  return {
    read: async () => (await after(random.between(...READ_MS), readNow)) ?? Promise.reject(new NotRunning()),
    act: async (action, mayGoOn) => {
      await sleep(random.between(...CONNECT_MS))
      if (!mayGoOn() || !isInstanceUp(world, instance) || isFailing()) throw new Error('the command was not run')
      act(world, datastore, instance, action)
      if (isFailing()) throw new Error('the answer was lost')
    },
  }
}

/** Tells the observer of a decision that the agent is about to save. */
function noteDecision(world: World, datastore: SimDatastore, instance: SimInstance, stored: StoredDatastore): void {
  const { step, facts } = instance.agent?.runtime.decision() ?? {}
  if (step?.kind === 'settled' && step.isGivingUp && stored.settledFence !== facts?.stored.settledFence) {
    world.count('datastore given up in part')
    giveUpLittle(world, datastore, instance)
  }
  if (step?.kind === 'released' && stored.releasedFence !== facts?.stored.releasedFence) {
    world.count('datastore taken over')
    world.note(`the datastore goes on alone on ${world.nodes[instance.node]?.name}`)
  }
}

function sendStatement({ world, node, isAlive }: AgentProcess, peer: SimNode, statement: Parameters<DatastoreOptions['send']>[1]): void {
  if (!isAlive()) return
  const sender = { from: node.name, incarnation: node.incarnation, life: String(node.life), path: 'node' }
  const receiverLife = peer.life
  world.network.travel(node.index, peer.index, 'datastore', () => {
    if (!peer.state || peer.life !== receiverLife || isDeaf(world, peer)) return
    whenAwake(world, peer, () => {
      world.timeline.awaitPromises()
      peer.agent?.receive({ ...sender, atMs: localMs(world, peer), message: statement })
    })
  })
}

/** An operator runs `release-datastore` on these nodes, and later `end-release-datastore` until that has taken effect. */
export function askRelease(world: World, nodes: readonly SimNode[], forMs: number): void {
  for (const node of nodes) {
    if (datastoreOn(world, node)?.releaseDatastore(true, 'operator').isAccepted !== true) continue
    world.count('datastore releases asked for')
    const instance = world.datastore?.instances.find((one) => one.node === node.index)
    const end = (): void => {
      datastoreOn(world, node)?.releaseDatastore(false, 'operator')
      world.timeline.in(END_RELEASE_RETRY_MS, () => ((instance?.agent?.file.saved?.releaseAskedIn ?? -1) === -1 ? undefined : end()))
    }
    world.timeline.in(forMs, end)
  }
}

function act(world: World, datastore: SimDatastore, instance: SimInstance, action: Action): void {
  const { nowMs } = world.timeline
  world.count(`datastore ${action}`)
  world.note(`the datastore on ${world.nodes[instance.node]?.name}: ${action}, ${instance.log.length} writes`)
  // An operator may keep using an old primary, or force an epoch in which it was never replaced.
  const isChosen = action === 'promote' || action === 'release' || (action === 'open' && otherInstance(datastore, instance).isHeld)
  if (isChosen && datastore.current !== instance) {
    datastore.current.api = { placement: [...world.api.placement], taints: [...world.api.taints], fences: new Map(world.api.fences) }
    datastore.current = instance
    if (instance.isBehind) {
      instance.isBehind = false
      rollBack(world, instance.api)
      world.count('datastore rollbacks')
    }
  }
  perform(instance, action, nowMs, action === 'lock' ? world.random.between(0, 0.8 * settledMs(world)) : 0)
  if (action !== 'release') return
  for (const write of instance.waiting) noteAcknowledged(world, datastore, instance, write)
  instance.waiting.clear()
}
