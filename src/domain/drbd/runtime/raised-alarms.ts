/** Raises an alarm once it has lasted for a moment, and ends it. Adapter shell. */
import type { Log } from '../../../lib/observe/log.ts'
import type { Alarm } from '../alarms.ts'

export interface RaisedAlarms {
  /** @param now the alarms that apply at present. */
  readonly review: (now: readonly Alarm[], nowMs: number) => void
  readonly raised: () => readonly Alarm[]
}

/** Both kinds appear for a few milliseconds while peers connect. */
const LASTS_MS = 1_000

export function createRaisedAlarms(log: Log, onRaised: (alarm: Alarm) => void): RaisedAlarms {
  const seen = new Map<string, { readonly alarm: Alarm; readonly sinceMs: number; isRaised: boolean }>()
  return {
    review: (now, nowMs) => {
      const holding = new Map(now.map((alarm) => [`${alarm.kind} ${alarm.resource} ${alarm.peer}`, alarm]))
      for (const [key, { alarm, isRaised }] of seen) {
        if (holding.has(key)) continue
        seen.delete(key)
        if (isRaised) log.info({ alarm: alarm.kind, resource: alarm.resource, peer: alarm.peer }, `over: ${alarm.text}`)
      }
      for (const [key, alarm] of holding) {
        const known = seen.get(key) ?? { alarm, sinceMs: nowMs, isRaised: false }
        seen.set(key, known)
        if (known.isRaised || nowMs - known.sinceMs < LASTS_MS) continue
        known.isRaised = true
        log.error({ alarm: alarm.kind, resource: alarm.resource, peer: alarm.peer }, alarm.text)
        onRaised(alarm)
      }
    },
    raised: () => [...seen.values()].filter(({ isRaised }) => isRaised).map(({ alarm }) => alarm),
  }
}
