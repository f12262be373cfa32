/** How the protocol tolerates slow disks (docs/protocol/choosing.md, "Slow disks"). Pure. */
import type { Epoch } from './ids.ts'
import type { Message, Want } from './messages.ts'
import type { Outbox } from './outbox.ts'
import type { Contact } from './process.ts'
import type { State } from './state.ts'

/** The bare sign of life asks for an epoch that cannot exist. Released agents therefore count it too, and nobody answers it. */
const ALIVE: Want = { kind: 'want', epoch: (2 ** 47 - 1) as Epoch }

export const isBareSign = (message: Message): boolean => message.kind === 'want' && message.epoch === ALIVE.epoch

/** With the default timings, each phase of an attempt may then take 32 s. */
const MAX_DOUBLINGS = 4

/**
 * Called before each round of heartbeats. Heartbeats wait for the disk, so a node with a slow save would look dead. It sends a bare sign of life instead, which states
 * nothing that a crash could forget. That ends after `strandedMs`: a node whose disk hangs runs nothing, and must be fenced.
 */
export function signalSlowSave(state: State, out: Outbox, nowMs: number): void {
  const { disk, durable, process, self, timings } = state
  const isSaving = disk.persistedVersion < disk.version
  if (!isSaving || disk.waitingAfter?.version !== disk.persistedVersion) {
    disk.waitingAfter = isSaving ? { version: disk.persistedVersion, sinceMs: nowMs } : undefined
    return
  }
  if (nowMs - disk.waitingAfter.sinceMs >= timings.strandedMs) return
  process.slowSaveAtMs = nowMs
  for (const { node } of durable.membership?.members ?? []) if (node !== self.node) out.push({ kind: 'send', to: node, message: ALIVE })
}

/** It does not count as being heard: the sender's last statement gets no younger. */
export function onBareSign({ process }: State, contact: Contact, nowMs: number): void {
  contact.aliveAtMs = nowMs
  process.slowSaveAtMs = nowMs
}

/**
 * The factor by which `attemptMs` and `lingerMs` are stretched in this epoch. It doubles with each attempt that failed while a disk was slow. Other failures
 * do not count, because waiting longer for a dead node only delays its fence.
 */
export const timeoutFactor = ({ epoch }: State): number => 2 ** Math.min(epoch.slowAttempts, MAX_DOUBLINGS)
