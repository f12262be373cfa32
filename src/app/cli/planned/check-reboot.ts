/** `roomfence check-reboot`: a gate for reboot tools (docs/operations.md, "Reboot tools"). */
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../../lib/problem.ts'
import type { RebootAnswer } from '../../../report/conditions/reboot.ts'

export function rebootText({ node, isAllowed, obstacles }: RebootAnswer): string {
  const reasons = obstacles.flatMap(({ reason, next }) => [`  - ${reason}`, `    next: ${next}`])
  return [`May ${node} be rebooted now? ${isAllowed ? 'Yes.' : 'NO:'}`, ...reasons, ''].join('\n')
}

interface Waiting {
  readonly forMs: number
  readonly everyMs: number
  readonly onProgress: (text: string) => void
}

/** @returns the first yes, or the last answer. An agent that does not answer is asked again, because it may be restarting. */
export async function waitForReboot(ask: () => Promise<RebootAnswer>, { forMs, everyMs, onProgress }: Waiting): Promise<RebootAnswer> {
  const untilMs = performance.now() + forMs
  let shown = ''
  while (performance.now() < untilMs) {
    const answer = await ask().catch(messageOf)
    if (typeof answer !== 'string' && (answer.isAllowed || answer.obstacles.some(({ code }) => code === 'not-a-member'))) return answer
    const text = typeof answer === 'string' ? answer : answer.obstacles.map(({ reason, next }) => `${reason} (${next})`).join('; ')
    if (text !== shown) onProgress(`waiting: ${text}`)
    shown = text
    await sleep(everyMs)
  }
  return ask()
}
