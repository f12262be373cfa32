/** The Helm values that follow from a cluster, for `roomfence check --pre --print-values`. Pure. */
import { stringify } from 'yaml'
import { defaultPreferredRoom } from './room-settings.ts'
import type { Nodes } from './cluster.ts'

export interface Given {
  readonly etcd: readonly string[]
  readonly apiServers: readonly string[]
  /** The cluster has the API of the Prometheus operator. */
  readonly hasPrometheus: boolean
}

/** Helm reads YAML 1.1, in which a room named `no` or `010` needs quotes. */
const section = (comment: string, values: object): string => `# ${comment}\n${stringify(values, { version: '1.1' })}`

/** It has no secret, and nothing that a later step changes. So passing the file again can neither disarm a site nor remove its witness. */
export function helmValues({ nodes, roomLabel }: Pick<Nodes, 'nodes' | 'roomLabel'>, { etcd, apiServers, hasPrometheus }: Given): string {
  const stated = Object.entries({ etcd, apiServers }).filter(([, rooms]) => rooms.length > 0)
  const enabled = { enabled: true }
  return [
    section("The label that names a node's room. docs/reference/values.md has all values.", { roomLabel }),
    section('The room that wins a tie. It cannot be changed after the installation.', {
      init: { preferredRoom: defaultPreferredRoom(nodes, roomLabel) },
    }),
    stated.length > 0 && section('Where the control plane runs.', { controlPlane: Object.fromEntries(stated) }),
    hasPrometheus &&
      section('The cluster has the Prometheus operator. Add the labels by which it selects these objects.', {
        monitoring: { podMonitor: enabled, prometheusRule: enabled, dashboards: enabled },
      }),
  ]
    .filter((text) => text !== false)
    .join('\n')
}
