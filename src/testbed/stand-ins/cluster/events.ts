/** Events as the stand-ins record them (core v1 form; the API server shows them under events.k8s.io too). */
import type { KubeObject } from '../apiserver/store.ts'
import { type ClusterContext, textOf, timestamp, type Timing } from './work-queue.ts'

export interface NewEvent {
  readonly about: KubeObject
  readonly type: 'Normal' | 'Warning'
  readonly reason: string
  readonly message: string
  readonly component: string
}

/** The object to create. */
export function eventOf(timing: Timing, { about, type, reason, message, component }: NewEvent) {
  const now = timestamp(timing)
  const { name, namespace, uid, resourceVersion } = about.metadata
  return {
    metadata: { generateName: `${name}.`, namespace: namespace ?? 'default' },
    involvedObject: {
      apiVersion: about.apiVersion,
      kind: about.kind,
      name,
      ...(namespace === undefined ? {} : { namespace }),
      uid,
      resourceVersion,
    },
    type,
    reason,
    message,
    source: { component },
    firstTimestamp: now,
    lastTimestamp: now,
    count: 1,
    reportingComponent: component,
    reportingInstance: component,
  }
}

export function writeEvent(context: ClusterContext, event: NewEvent): void {
  try {
    context.store.create('events', eventOf(context, event))
  } catch (error) {
    // An event is never worth failing for.
    context.report(event.component, `event ${event.reason}: ${textOf(error)}`)
  }
}
