/** The ports of a simulated agent. The observer checks each step, and the adversary may strike between any two effects. */
import { Agent } from '../../../app/agent/agent.ts'
import type { Durable, Effect, Input, State } from '../../../consensus/protocol/state.ts'
import { step } from '../../../consensus/protocol/step.ts'
import type { Proofs } from '../../../domain/failover/fence/proofs.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { runsRelease } from '../observer/array.ts'
import { noteAccepted, noteLearned, noteProposed, noteRemembered } from '../observer/epochs.ts'
import { checkAcks, checkPromise } from '../observer/invariants.ts'
import { noteKillDone } from '../observer/kills.ts'
import { violate } from '../observer/violations.ts'
import { checkRelease } from '../observer/writers.ts'
import { isAllBound } from '../world/copies.ts'
import { writeDisk } from '../world/disk.ts'
import { placementSeenBy } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { type AgentProcess, ignore, isoTimeOf, NO_METRICS, processOf, simulatedLog } from './adapters.ts'
import { asReceivedBy } from './array-guard.ts'
import { bmcPlugin } from './bmc.ts'
import { configurationOf, NO_AUTOMATIC_RETURN } from './configuration.ts'
import { startDatastoreAgent } from './datastore.ts'
import { askWitness, deliver } from './delivery.ts'
import { ObservedGuard } from './guard.ts'
import { localMs, whenAwake } from './process.ts'
import { startStorage } from './replicas.ts'

/** The longest that an agent waits for the record of a power-off order. */
const MAX_RECORD_MS = 1_000

/** Gives an input to the agent of a node: now, or when it is awake. */
export function feed(world: World, node: SimNode, input: Input): void {
  const { agent } = node
  if (node.state && agent) whenAwake(world, node, () => agent.env.feed(input))
}

export function createAgent(world: World, node: SimNode, first: State, client: KubeClient): Agent {
  const process = processOf(world, node)
  const { nowMs, sleep, isAlive } = process
  const { timeline, options } = world
  const agent = new Agent({
    env: {
      nowMs,
      sleep,
      isoTime: () => isoTimeOf(world),
      configuration: configurationOf(world, node),
      client,
      signal: new AbortController().signal,
      log: simulatedLog(process),
      metrics: NO_METRICS,
    },
    first,
    step: (state, input) => {
      if (isAlive() && node.stoppedUntilMs <= timeline.nowMs) return { state, effects: checkedStep(world, node, state, input) }
      if (isAlive()) feed(world, node, input)
      return { state, effects: [] }
    },
    eachEffect: (effects, execute) => executeInTurn(process, effects, execute),
    send: (to, message) => deliver(world, node, to, message),
    persist: (durable, onDone) => persist(process, durable, onDone),
    askWitness: (request, onAnswer) => askWitness(world, node, request, (answer) => whenAwake(world, node, () => onAnswer(answer))),
    checkBound: (onBound) =>
      timeline.in(world.random.between(1, 30), () => {
        const placement = placementSeenBy(world, node)
        if (isAlive() && placement && isAllBound(world, node, placement)) whenAwake(world, node, onBound)
      }),
    plugins: [bmcPlugin(process)],
    ...(runsRelease(node) && { restrictProofs: withoutKernelProofs }),
    returnPolicy: options.rejoin ?? NO_AUTOMATIC_RETURN,
    journal: {
      onMessage: ignore,
      onNote: (code, text) => {
        world.count(`note ${code}`)
        if (world.log) world.note(`${node.name} ${code}: ${text}`)
      },
      onLearned: () => {
        timeline.awaitPromises()
        return undefined
      },
      onPowerOrder: async () => sleep(world.random.between(5, MAX_RECORD_MS)),
    },
    instanceNodes: world.datastore?.instances.map((instance) => world.nodes[instance.node]?.name ?? '') ?? [],
    openDatastore: () => startDatastoreAgent(world, node, first),
    openStorage: (_, events) => startStorage(world, node, first, events),
    openGuard: (env, peers) => new ObservedGuard(process, env, peers),
  })
  return agent
}

/** An agent of format 2 knows only the proof that the workloads have stopped. */
const withoutKernelProofs = (proofs: Proofs): Proofs => ({
  node: (node) => proofs.node(node),
  workload: (node, resources) => proofs.workload(node, resources),
})

function checkedStep(world: World, node: SimNode, state: State, given: Input): readonly Effect[] {
  const input = asReceivedBy(world, node, given)
  if (!input) return []
  if (input.kind === 'contained' && input.level === 'kill' && (input.isVerified || input.isUnmounting === true)) noteKillDone(world, node)
  const { durable } = state
  const { isInstalled, attempt } = state.epoch
  const wasBroken = state.process.broken !== undefined
  const { effects } = step(state, input, localMs(world, node))
  const { membership, accepted } = state.durable
  if (state.epoch.attempt && state.epoch.attempt !== attempt) noteProposed(world, state.epoch.attempt.proposal)
  if (accepted && accepted !== durable.accepted) noteAccepted(world, node, accepted)
  if (membership && membership !== durable.membership) noteLearned(world, node, membership)
  checkPromise(world, node, durable, state.durable)
  if (input.kind === 'message') checkAcks(world, node, effects)
  checkRelease(world, node, effects)
  const { broken } = state.process
  if (broken && !wasBroken) violate(world, 'invariant', `${node.name}: ${broken.invariant}: ${broken.text}`)
  // An agent that is too old for the cluster's format contains its node and is fenced.
  if (!state.epoch.isUnderstood) node.wellSinceMs = Infinity
  if (!isInstalled && state.epoch.isInstalled) world.strike('installed', node)
  return effects
}

function executeInTurn(process: AgentProcess, effects: readonly Effect[], execute: (effect: Effect) => void): void {
  const { world, node, isAlive } = process
  let done = 0
  for (const effect of effects) {
    if (isAlive() && world.moments.size > 0) offerStrike(process, effect)
    if (!isAlive()) return
    if (node.stoppedUntilMs > world.timeline.nowMs) {
      // The remaining effects precede any input that arrived meanwhile, because the agent is single-threaded.
      node.hasRest = true
      node.backlog.unshift(() => {
        node.hasRest = false
        executeInTurn(process, effects.slice(done), execute)
      })
      return
    }
    execute(effect)
    done += 1
  }
}

function persist({ world, node, isAlive }: AgentProcess, durable: Durable, onDone: (failure?: string) => void): void {
  const report = (failure?: string): void =>
    whenAwake(world, node, () => {
      world.timeline.awaitPromises()
      onDone(failure)
    })
  const done = (isWritten: boolean): void => {
    if (!isAlive() || !node.isPowered) return
    if (!isWritten) return report('no space left on device')
    node.disk.synced = durable
    if (durable.membership) noteRemembered(world, durable.membership)
    world.strike('persisted', node)
    if (isAlive()) report()
  }
  writeDisk(node.disk, { durable, done }, world.timeline, world.random)
}

/** Maps an effect to the moment at which the adversary can strike. */
function offerStrike({ world, node, isAlive }: AgentProcess, effect: Effect): void {
  if (effect.kind === 'persist') world.strike('persist', node)
  else if (effect.kind === 'learned') {
    const { epoch } = effect.membership
    if (epoch > world.observer.announcedEpoch) {
      world.observer.announcedEpoch = epoch
      world.strike('decided', node)
    }
    if (isAlive()) world.strike('learned', node)
  } else if (effect.kind === 'send') {
    const { kind } = effect.message
    if (kind === 'promise' || kind === 'accept' || kind === 'accepted') world.strike(kind, node)
  } else if (effect.kind === 'witness') {
    if (effect.request.kind === 'swap') world.strike('swap', node)
  } else if (effect.kind === 'contain')
    world.strike(effect.level === 'pause' ? 'pausing' : effect.level === 'kill' ? 'killing' : 'thawing', node)
  else if (effect.kind === 'note') {
    const { code } = effect
    if (code === 'proposing' || code === 'finishing' || code === 'permit-lost') world.strike(code, node)
    else if (code === 'fence-chosen') world.strike('chosen', node)
  }
}
