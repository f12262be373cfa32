/** Runs each resource's plan one command at a time, and reads the state after each. Adapter shell. */
import type { StorageNote } from '../../../consensus/wire/statements.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { type DrbdCommand, isFree, type NextStep } from '../commands.ts'
import type { Drbd, Executed, KnownDrbd } from '../drbdsetup.ts'
import type { Resource } from '../model.ts'
import { type Connects, createConnects } from '../replicas/connects.ts'
import { createReleases, type Releases } from '../replicas/releases.ts'
import type { Memory } from './memory.ts'

export interface PlansOptions {
  readonly drbd: Pick<Drbd, 'execute'>
  /** A recent reading, if there is one. */
  readonly known: () => KnownDrbd | undefined
  readonly nextStep: (snapshot: KnownDrbd, resource: Resource) => NextStep
  /** The present epoch. It changes before it is saved and announced. */
  readonly epoch: () => number | undefined
  readonly memory: Pick<Memory, 'beforeCommand' | 'afterCommand'>
  /** The kind of a resource's step changed. */
  readonly onChange: () => void
  readonly onFailure: (command: DrbdCommand['kind']) => void
  readonly isDryRun: boolean
  readonly nowMs: () => number
  readonly log: Log
}

export interface Plans {
  /** Skips resources whose plan is already running. */
  readonly runPlan: () => void
  /** The latest step of each resource. */
  readonly steps: () => ReadonlyMap<string, NextStep>
  /** Whether nothing is left to do for a resource. */
  readonly isDone: (resource: string) => boolean
  /** Changes whenever `isDone` may have changed within an epoch. */
  readonly version: () => number
  readonly hasFailed: (resource: string) => boolean
  readonly isInUse: Releases['isInUse']
  /** Peers that DRBD was told to connect a moment ago. */
  readonly tried: (resource: string) => ReadonlySet<string>
  readonly ordered: Connects['ordered']
  /** What each resource waits for, or why its command failed. */
  readonly notes: () => readonly StorageNote[]
  /** Runs no more commands. */
  readonly end: () => void
}

/** A longer plan continues at the next review. */
const MAX_COMMANDS = 12

interface Failures {
  readonly add: (command: DrbdCommand, why: string, failure: string, exitCode?: Executed['exitCode']) => void
  readonly end: (resource: string) => void
  /** Why the last command of a resource failed. */
  readonly of: (resource: string) => string | undefined
}

function createFailures({ onFailure, log }: PlansOptions): Failures {
  const failures = new Map<string, string>()
  return {
    add: ({ kind, resource }, why, failure, exitCode) => {
      // Commands are retried, so each reason is logged once. The metric counts every attempt.
      if (failures.get(resource) !== failure)
        log.error({ resource, command: kind, exitCode }, `${resource}: ${failure}; the reason for the command: ${why}`)
      failures.set(resource, failure)
      onFailure(kind)
    },
    end: (resource) => void failures.delete(resource),
    of: (resource) => failures.get(resource),
  }
}

interface Execution extends Pick<Plans, 'isInUse' | 'tried' | 'ordered'> {
  readonly runOne: (command: DrbdCommand, why: string) => Promise<{ readonly mayGoOn: boolean }>
}

function createExecution({ drbd, memory, nowMs, log }: PlansOptions, failures: Failures): Execution {
  const releases = createReleases()
  const connects = createConnects()
  const runOne = async (command: DrbdCommand, why: string): Promise<{ readonly mayGoOn: boolean }> => {
    const name = command.resource
    if (!(await memory.beforeCommand(command))) {
      failures.add(command, why, `${command.kind} waits until the agent can save its state; free some space in its state directory`)
      return { mayGoOn: false }
    }
    const { exitCode, message, snapshot: after } = await drbd.execute(command)
    if (command.kind === 'release') releases.note(name, exitCode !== 0, nowMs())
    // Expected if a workload has opened the device.
    if (command.kind === 'release' && exitCode !== 0) return { mayGoOn: true }
    if (exitCode !== 0) {
      failures.add(command, why, `drbdsetup ${command.kind} failed (${exitCode ?? 'no exit code'}): ${message}`, exitCode)
      return { mayGoOn: false }
    }
    // A failed command does not show that DRBD refuses the peer.
    connects.note(command, nowMs())
    failures.end(name)
    log.info(
      { resource: name, command: command.kind, exitCode },
      `${name}: ${command.kind}, ${why}${message === '' ? '' : ` (${message})`}`,
    )
    await memory.afterCommand(command)
    return { mayGoOn: after.kind === 'known' }
  }
  return {
    runOne,
    isInUse: releases.isInUse,
    tried: (resource) => connects.tried(resource, nowMs()),
    ordered: connects.ordered,
  }
}

/** A step is valid only in the epoch in which it was planned. Otherwise "nothing is fenced" would count as a completed takeover. */
function stepsOfEpoch({ epoch }: PlansOptions): () => Map<string, NextStep> {
  const steps = new Map<string, NextStep>()
  let plannedIn = epoch()
  return () => {
    if (plannedIn !== epoch()) steps.clear()
    plannedIn = epoch()
    return steps
  }
}

export function createPlans(options: PlansOptions): Plans {
  const { known, nextStep, onChange, isDryRun, log } = options
  const busy = new Set<string>()
  const steps = stepsOfEpoch(options)
  const failures = createFailures(options)
  const { runOne, isInUse, tried, ordered } = createExecution(options, failures)
  let isEnded = false
  let version = 0

  const planOne = (snapshot: KnownDrbd, resource: Resource): NextStep => {
    const { name } = resource
    const step = nextStep(snapshot, resource)
    const before = steps().get(name)
    steps().set(name, step)
    if (isFree(before) !== isFree(step)) version += 1
    if (step.kind !== 'run') failures.end(name)
    if (before?.kind !== step.kind) onChange()
    if (step.kind === 'blocked' && before?.kind !== 'blocked')
      log.warn({ resource: name, nextStep: step.nextStep }, `${name} is blocked: ${step.reason}`)
    return step
  }

  const runPlan = async (name: string): Promise<void> => {
    for (let commands = 0; commands < MAX_COMMANDS; commands++) {
      const snapshot = known()
      const resource = snapshot?.resources.find((one) => one.name === name)
      if (!snapshot || !resource) return
      const step = planOne(snapshot, resource)
      if (step.kind !== 'run' || isDryRun || isEnded) return
      const { mayGoOn } = await runOne(step.command, step.why)
      if (!mayGoOn) return
    }
  }

  return {
    runPlan: () => {
      for (const { name } of known()?.resources ?? []) {
        if (busy.has(name)) continue
        busy.add(name)
        runPlan(name)
          .catch((error: unknown) => log.error({ error }, `${name}: the plan failed`))
          .finally(() => busy.delete(name))
      }
    },
    steps,
    version: () => version,
    isDone: (resource) => isFree(steps().get(resource)),
    hasFailed: (resource) => failures.of(resource) !== undefined,
    isInUse,
    tried,
    ordered,
    notes: () => [...steps()].flatMap(([resource, step]) => noteOf(resource, step, failures.of(resource), isDryRun)),
    end: () => {
      isEnded = true
    },
  }
}

function noteOf(resource: string, step: NextStep, failure: string | undefined, isDryRun: boolean): readonly StorageNote[] {
  if (failure !== undefined) return [{ resource, text: failure }]
  if (step.kind === 'run') return isDryRun ? [{ resource, text: `dry run: ${step.command.kind} is due, and skipped: ${step.why}` }] : []
  if (step.kind === 'wait') return [{ resource, text: step.reason }]
  return step.kind === 'blocked' ? [{ resource, text: `${step.reason}; next: ${step.nextStep}` }] : []
}
