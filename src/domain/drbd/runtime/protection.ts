/** Logs which volumes of this node have no freeze mode, and why. */
import type { Log } from '../../../lib/observe/log.ts'
import type { FreezeJudgement } from '../volume/freeze-mode.ts'

/** LINSTOR brings a volume up in several steps, and the agent restores freeze mode a moment after an un-fence. */
const SETTLE_MS = 10_000

export class ProtectionLog {
  #logged = { text: '', isAllOn: false }
  #seen = { text: '', sinceMs: 0 }

  /** Logs changed reasons once they have settled, grouped by the resources that share them. */
  review(judgements: readonly FreezeJudgement[], nowMs: number, log: Log): void {
    // A volume that is unlocked for a fenced peer has no reason, and is not worth a line.
    const byReasons = Map.groupBy(
      judgements.filter(({ isOn, reasons }) => isOn || reasons.length > 0),
      ({ reasons }) => reasons.join('; '),
    )
    const text = [...byReasons].map(([reasons, ones]) => `${reasons}: ${ones.map(({ resource }) => resource).join(' ')}`).join('\n')
    if (text !== this.#seen.text) this.#seen = { text, sinceMs: nowMs }
    const isAllOn = [...byReasons.keys()].every((reasons) => reasons === '')
    // The first good news does not wait. In a failover, the number then changes with each command.
    const isDue = (isAllOn && !this.#logged.isAllOn) || nowMs - this.#seen.sinceMs >= SETTLE_MS
    if (text === this.#logged.text || !isDue) return
    this.#logged = { text, isAllOn }
    for (const [reasons, ones] of byReasons) {
      const resources = ones.map(({ resource }) => resource)
      if (reasons === '') log.info({ resources }, `freeze mode is on for ${resources.length} volumes`)
      else log.warn({ resources }, `freeze mode is off for ${resources.length} volumes: ${reasons}`)
    }
  }
}
