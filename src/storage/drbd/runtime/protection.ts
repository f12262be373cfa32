/** Which volumes of this node have no freeze mode, and why: for the log. */
import type { FreezeJudgement } from '../freeze-mode.ts'
import type { Log } from '../../../observe/log.ts'

/** Returns a function that logs changed reasons, grouped by the resources that share them. */
export function createProtectionLog(log: Log): (judgements: readonly FreezeJudgement[]) => void {
  let logged = ''
  return (judgements) => {
    const byReasons = Map.groupBy(judgements, ({ reasons }) => reasons.join('; '))
    const now = [...byReasons].map(([reasons, ones]) => `${reasons}: ${ones.map(({ resource }) => resource).join(' ')}`).join('\n')
    if (now === logged) return
    logged = now
    for (const [reasons, ones] of byReasons) {
      const resources = ones.map(({ resource }) => resource)
      if (reasons === '') log.info({ resources }, `freeze mode is on for ${resources.length} volumes`)
      else log.warn({ resources }, `freeze mode is off for ${resources.length} volumes: ${reasons}`)
    }
  }
}
