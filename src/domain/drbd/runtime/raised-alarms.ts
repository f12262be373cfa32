/** Raises an alarm once it has lasted for a moment, and ends it. Adapter shell. */
import type { Log } from '../../../lib/observe/log.ts'
import type { Alarm } from '../volume/alarms.ts'
import { RECONNECT_TIMEOUT_MS } from '../times.ts'

/** Some appear for a few milliseconds while peers connect. */
const RAISE_AFTER_MS = 1_000

export class RaisedAlarms {
  readonly #seen = new Map<string, { readonly alarm: Alarm; readonly sinceMs: number; isRaised: boolean }>()
  /** Since when each live peer has been heard. Those of the first review count as heard for long. */
  #heardSinceMs: ReadonlyMap<string, number> | undefined

  /** @param alarms those that apply at present. @returns those that are newly raised */
  review(alarms: readonly Alarm[], living: ReadonlySet<string>, nowMs: number, log: Log): readonly Alarm[] {
    const before = this.#heardSinceMs
    const heardSinceMs = (this.#heardSinceMs = new Map([...living].map((peer) => [peer, before ? (before.get(peer) ?? nowMs) : -Infinity])))
    // After a cut of all paths, heartbeats return sooner than DRBD reconnects.
    const isReconnecting = ({ kind, peer }: Alarm): boolean =>
      (kind === 'path-cut' || kind === 'connection-refused') && nowMs - (heardSinceMs.get(peer) ?? nowMs) < RECONNECT_TIMEOUT_MS
    const holding = new Map(alarms.map((alarm) => [`${alarm.kind} ${alarm.resource} ${alarm.peer}`, alarm]))
    for (const [key, { alarm, isRaised }] of this.#seen) {
      if (holding.has(key)) continue
      this.#seen.delete(key)
      if (isRaised) log.info({ alarm: alarm.kind, resource: alarm.resource, peer: alarm.peer }, `over: ${alarm.text}`)
    }
    return [...holding].flatMap(([key, alarm]) => {
      const known = { sinceMs: nowMs, isRaised: false, ...this.#seen.get(key), alarm }
      this.#seen.set(key, known)
      if (known.isRaised || nowMs - known.sinceMs < RAISE_AFTER_MS || isReconnecting(alarm)) return []
      known.isRaised = true
      log.error({ alarm: alarm.kind, resource: alarm.resource, peer: alarm.peer }, alarm.text)
      return [alarm]
    })
  }

  raised(): readonly Alarm[] {
    return [...this.#seen.values()].filter(({ isRaised }) => isRaised).map(({ alarm }) => alarm)
  }
}
