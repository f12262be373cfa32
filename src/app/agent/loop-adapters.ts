/** What the protocol's effects do in this process. Adapter shell. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { fencedNodes } from '../../consensus/protocol/membership.ts'
import type { NoteCode, State } from '../../consensus/protocol/state.ts'
import type { Datastore } from '../../domain/datastore/runtime/datastore.ts'
import type { Storage } from '../../domain/drbd/runtime/storage.ts'
import type { PowerSwitches } from '../../domain/power/switches.ts'
import { isoTime, nowMs, sleep } from '../../lib/time/clock.ts'
import type { AgentContext } from './context.ts'
import type { Fences } from './fences/fences.ts'
import type { Guard } from './guard/guard.ts'
import { keepPodsAway, podsNotBound } from './guard/own-pods.ts'
import type { Verdicts } from './journal/explain.ts'
import type { LoopAdapters } from './loop.ts'

/** The targets of effects. They depend on the loop's state, so they are resolved lazily. */
export interface Reached {
  readonly state: () => State
  readonly guard: Guard
  readonly storage: Storage
  readonly fences: Fences
  readonly verdicts: Verdicts
  readonly datastore: Datastore | undefined
  readonly bmcs: Pick<PowerSwitches, 'ask'>
}

const PERSIST_RETRY_MS = 1_000

export function loopAdapters(context: AgentContext, reached: () => Reached): LoopAdapters {
  const { client, configuration, witness, network, recorder, operatorWork, stopping, log, metrics } = context
  const persist = persistWith(context)
  return {
    nowMs,
    onInput: recorder.onInput,
    // Others rely on this state as soon as it is saved, so the petting thread must know it by then.
    persist: (durable) => {
      reached().guard.limitPets()
      return persist(durable)
    },
    // A fence that was learned during a save is executed now.
    onPersisted: () => reached().fences.review(),
    send: (to, message) => network.transport.send(to, message),
    askWitness: (request) =>
      witness?.request(request, stopping.signal) ??
      Promise.resolve({ kind: 'failed', id: request.id, reason: 'no witness is configured here' }),
    contain: (level) => {
      const { state, guard } = reached()
      if (level === 'kill' && !configuration.isDryRun)
        void keepPodsAway(state(), { client, log, signal: stopping.signal, timeoutMs: state().timings.apiCallMs })
      guard.contain(level)
    },
    reboot: (reason) => reached().guard.reboot(reason),
    isAllBound: async () => isAllBound(await reached().guard.alive(), context),
    askBmc: (effect) => reached().bmcs.ask(effect),
    onLearned: (membership, before) => {
      const { state, storage, fences, verdicts, datastore } = reached()
      network.setMembers(state().durable.membership)
      datastore?.onLearned(membership)
      storage.onLearned(membership, before)
      const evidence = verdicts.about(membership, before)
      fences.onLearned(membership, before, evidence)
      recorder.onLearned(membership, before)
      operatorWork.onLearned(membership.cause, isoTime())
      log.warn(
        { epoch: membership.epoch, cause: membership.cause, fenced: fencedNodes(membership), ...evidence },
        `epoch ${membership.epoch}: ${membership.cause.kind}`,
      )
      if (membership.cause.kind === 'fence' || membership.cause.kind === 'forced') metrics.fences.inc()
    },
    onNote: (code, text, nodes) => {
      reached().verdicts.onNote(code, text)
      logNote(code, text, nodes, context)
    },
  }
}

const persistWith =
  ({ saves }: AgentContext): LoopAdapters['persist'] =>
  async (durable) =>
    saves.save(durable).catch(async (error: unknown) => {
      await sleep(PERSIST_RETRY_MS)
      throw error
    })

async function isAllBound(alive: readonly string[], { client, self, stopping, log }: AgentContext): Promise<boolean> {
  const pods = await podsNotBound(client, self.node, alive, stopping.signal)
  if (pods.length > 0) log.warn({ pods }, 'pods that were deleted meanwhile are still here: all stays paused until their end')
  return pods.length === 0
}

const warned: ReadonlySet<NoteCode> = new Set<NoteCode>([
  'conflict',
  'forced-rejected',
  'own-fence',
  'permit-lost',
  'fence-chosen',
  'not-understood',
  'copied',
])

function logNote(code: NoteCode, text: string, nodes: readonly NodeId[], { log, metrics }: AgentContext): void {
  if (code === 'veto') metrics.vetoes.inc()
  if (code === 'permit-lost') metrics.permitLosses.inc()
  if (code === 'late') metrics.late.inc()
  const line = { note: code, ...(nodes.length === 0 ? {} : { nodes }) }
  if (code === 'invariant-broken') log.fatal(line, text)
  else if (warned.has(code)) log.warn(line, text)
  else if (code === 'learned') log.debug(line, text)
  else log.info(line, text)
}
