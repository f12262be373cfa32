/** Writes storage alarms as Node Events, one per kind and peer, because hundreds may occur at once. Adapter shell. */
import type { Alarm } from '../storage/drbd/alarms.ts'
import { type EventWriter, startEventWriter } from '../failover/run/events.ts'
import { isoTime, nowMs } from '../time/clock.ts'
import type { AgentContext } from './context.ts'

const AGAIN_AFTER_MS = 10 * 60_000

const reasons: Readonly<Record<Alarm['kind'], string>> = { 'path-cut': 'StoragePathCut', 'replica-skipped': 'ReplicaSkipped' }

export function createAlarmEvents({ client, configuration, self, stopping }: AgentContext): (alarm: Alarm) => void {
  const writer: EventWriter = startEventWriter({
    client,
    reporter: self.node,
    isoTime,
    signal: stopping.signal,
    isEnabled: configuration.failover.events,
  })
  const writtenAtMs = new Map<string, number>()
  return ({ kind, peer, text }) => {
    const key = `${kind} ${peer}`
    if (nowMs() - (writtenAtMs.get(key) ?? -Infinity) < AGAIN_AFTER_MS) return
    writtenAtMs.set(key, nowMs())
    // kubectl describe finds events of a Node by its name in place of the uid, as kubelets write them.
    const subject = { apiVersion: 'v1', kind: 'Node', name: self.node, uid: self.node }
    writer.write({ subject, type: 'Warning', reason: reasons[kind], action: 'Alarm', note: text })
  }
}
