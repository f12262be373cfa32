/** Breaks rules on purpose, as a faulty agent would, to show that the observer detects it. */
import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { WITNESS_SITE } from './agent-configurations.ts'
import type { Controls } from './controls.ts'
import type { BrokenRule } from './setup-options.ts'

const PASSES = 8

/** @returns a function that stops it */
export function breakRule(controls: Controls, broken: BrokenRule | undefined): () => void {
  const { demo } = controls
  const [, loser] = demo.roomNames
  // The losing room learns nothing, so only its permit could stop it.
  if (broken === 'permits') demo.network.cut(loser, WITNESS_SITE)
  const over = new AbortController()
  if (broken === 'unlock') for (const { name, paths } of demo.rooms.nodesOf(loser)) void unlock(name, paths.drbdsetup)
  return () => over.abort()

  /** Thaws the node's frozen volumes without a fence that allows it. */
  async function unlock(node: string, drbdsetup: string): Promise<void> {
    const minors = demo.vms.flatMap(({ replicaNodes }, index) => (replicaNodes.includes(node) ? [1000 + index] : []))
    await controls.until('a frozen volume', () => controls.writing().size < demo.vms.length - 3, 20_000)
    for (let pass = 0; pass < PASSES && !over.signal.aborted; pass++) {
      for (const minor of minors) await new Promise((resolve) => execFile(drbdsetup, ['resume-io', String(minor)], resolve))
      await sleep(100)
    }
  }
}
