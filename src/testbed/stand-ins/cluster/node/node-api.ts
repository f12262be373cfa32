/**
 * The API server as the programs of a node use it. The demo gives them the embedded store, the cluster tests a real kube-apiserver
 * (test/e2e/cluster/nodes/real-api.ts); the programs are the same.
 */
import type { KubeObject, Store } from '../../apiserver/store.ts'
import { amend, type KindByPlural, type Plural, type View } from '../objects.ts'
import { type Change, type Stop, type Timing, watch } from '../work-queue.ts'

export interface Target {
  readonly namespace?: string | undefined
  readonly name: string
  /** Without it the object of that name is meant, whichever it is. */
  readonly uid?: string | undefined
}

/** Reads return a copy that may be slightly old. Writes are checked against the newest version. */
export interface NodeApi extends View {
  /** Shows all that exists of these kinds, then every change. */
  watch(plurals: readonly Plural[], listener: (change: Change) => void): Stop
  /** @returns what is there now: an older object of that name stays */
  create(plural: string, object: NewObject): Promise<KubeObject>
  /** `change` may be called again, with a newer version. @returns undefined if there is no such object */
  amend<P extends Plural>(plural: P, target: Target, change: (object: KindByPlural[P]) => void): Promise<KindByPlural[P] | undefined>
  /** Labels and annotations of a Node, which not all of its programs may replace. @returns undefined if there is no such Node */
  label(node: string, metadata: Labels): Promise<KubeObject | undefined>
  /** Deletes the object of a terminated pod. */
  removePod(pod: KubeObject): Promise<void>
}

export interface NewObject {
  readonly metadata: { readonly name?: string; readonly namespace?: string; readonly [field: string]: unknown }
  readonly [field: string]: unknown
}

export interface Labels {
  readonly labels: Readonly<Record<string, string>>
  readonly annotations: Readonly<Record<string, string>>
}

/** Milliseconds of the real components' time. */
export interface NodeTimes {
  /** kubelet renews its Lease: a quarter of 40 s. */
  readonly leaseMs: number
  /** `nodeStatusUpdateFrequency`: the kubelet reports changes of its status, such as the volumes in use, only at this interval. */
  readonly statusMs: number
  /** Sandbox, images, mounts: between the volumes' attachment and the processes. */
  readonly podStartMs: number
  /** From the launcher's start to a running guest, unless the instance's annotation says otherwise. */
  readonly vmBootMs: number
}

export const defaultNodeTimes: NodeTimes = { leaseMs: 10_000, statusMs: 10_000, podStartMs: 1_000, vmBootMs: 1_000 }

/** What a node's programs are given. */
export interface NodeContext extends Timing {
  readonly api: NodeApi
  /** The API as virt-handler, which has rights of its own; undefined where there is no KubeVirt. */
  readonly virtHandlerApi: NodeApi | undefined
  readonly times: NodeTimes
}

/** The embedded API server's store. Its writes are done when the call returns: the promise is there for the other API. */
export function storeApi(store: Store): NodeApi {
  return {
    get: (...target) => store.get(...target),
    list: (...kind) => store.list(...kind),
    watch: (plurals, listener) => watch(store, plurals, listener),
    async create(plural, object) {
      const { namespace, name } = object.metadata
      return (name === undefined ? undefined : store.get(plural, namespace, name)) ?? store.create(plural, object)
    },
    amend: async (plural, target, change) => amend(store, plural, target, change),
    label: async (name, { labels, annotations }) =>
      amend(store, 'nodes', { name }, ({ metadata }) => {
        metadata.labels = { ...metadata.labels, ...labels }
        metadata.annotations = { ...metadata.annotations, ...annotations }
      }),
    async removePod({ metadata: { namespace, name, uid } }) {
      if (store.get('pods', namespace, name)?.metadata.uid === uid) store.remove('pods', namespace, name, { uid, gracePeriodSeconds: 0 })
    },
  }
}
