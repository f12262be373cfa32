/** Notes when the objects of a failover change. */
import { FENCED_TAINT_KEY } from '../../../../src/domain/failover/fence/names.ts'
import type { Node, Pod } from '../../cluster/api/objects.ts'
import type { ApiObject } from '../../../support/api-client.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { inSeconds } from '../scenarios/state.ts'
import { NAMESPACE } from './piraeus-folder.ts'

export interface Attachment extends ApiObject {
  readonly spec: { readonly nodeName: string; readonly source: { readonly persistentVolumeName: string } }
  readonly status: Record<'attached', boolean> & Partial<Record<'attachError' | 'detachError', { readonly message: string }>>
}

const TAINTS = [FENCED_TAINT_KEY, 'node.kubernetes.io/out-of-service']

/** Does the work, which calls `start` at the fault. Then prints one line for each change since the fault. */
export async function withTimeline<T>({ cluster: { client }, print }: Lab, work: (start: () => void) => Promise<T>): Promise<T> {
  const seen = new Set<string>()
  const lines: string[] = []
  let startedMs: number | undefined
  const note = ({ metadata }: ApiObject, text: string): void => {
    if (!seen.has(metadata.uid + text) && startedMs !== undefined) lines.push(`${inSeconds(performance.now() - startedMs)} ${text}`)
    seen.add(metadata.uid + text)
  }
  const watches = [
    client.watch<Node>('/api/v1/nodes', (_, node) => {
      for (const { key } of node.spec.taints ?? []) if (TAINTS.includes(key)) note(node, `${node.metadata.name}: ${key}`)
    }),
    ...['default', NAMESPACE].map((namespace) =>
      client.watch<Pod>(`/api/v1/namespaces/${namespace}/pods`, (type, pod) =>
        note(pod, `pod ${pod.metadata.name} on ${pod.spec.nodeName ?? 'no node'}: ${type === 'DELETED' ? 'deleted' : pod.status.phase}`),
      ),
    ),
    client.watch<Attachment>('/apis/storage.k8s.io/v1/volumeattachments', (type, attachment) => {
      const { metadata, spec, status } = attachment
      const wanted = metadata.deletionTimestamp === undefined ? 'attach requested' : 'detach requested'
      const state = status.attached && metadata.deletionTimestamp === undefined ? 'attached' : wanted
      const error = (status.attachError ?? status.detachError)?.message
      note(attachment, `${spec.source.persistentVolumeName} on ${spec.nodeName}: ${type === 'DELETED' ? 'detached' : (error ?? state)}`)
    }),
  ]
  await Promise.all(watches.map(({ listed }) => listed))
  try {
    return await work(() => {
      print('  the fault')
      startedMs = performance.now()
    })
  } finally {
    for (const watch of watches) watch.stop()
    for (const line of lines) print(`    ${line}`)
  }
}
