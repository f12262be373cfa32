/** Stand-in of the CSI external-attacher: its finalizer on each attachment, `attached` true after a while, and away again. */
import { isTerminating, keyOf, locationOf, type Pod, read, readAll, type View, type VolumeAttachment } from '../objects.ts'
import { createWorkQueue, type Stop, stopAll, type Timing } from '../work-queue.ts'
import type { NodeApi } from './node-api.ts'
import type { NodeHost } from './node-host.ts'

/** Milliseconds of the real components' time. */
export interface AttacherTimes {
  readonly attachMs: number
  readonly detachMs: number
}
export const defaultAttacherTimes: AttacherTimes = { attachMs: 300, detachMs: 300 }

interface Attacher {
  readonly api: NodeApi
  readonly finalizer: string
}

async function attach({ api, finalizer }: Attacher, attachment: VolumeAttachment): Promise<void> {
  await api.amend('volumeattachments', locationOf(attachment), (attached) => {
    attached.metadata.finalizers = [...new Set([...(attached.metadata.finalizers ?? []), finalizer])]
  })
  await api.amend('volumeattachments', locationOf(attachment), (attached) => {
    attached.status = { attached: true }
  })
}

async function detach({ api, finalizer }: Attacher, attachment: VolumeAttachment): Promise<void> {
  await api.amend('volumeattachments', locationOf(attachment), (detached) => {
    detached.status = { attached: false }
  })
  await api.amend('volumeattachments', locationOf(attachment), (detached) => {
    detached.metadata.finalizers = (detached.metadata.finalizers ?? []).filter((other) => other !== finalizer)
  })
}

const COMPONENT = 'app.kubernetes.io/component'
const CONTROLLERS = ['linstor-controller', 'linstor-csi-controller']
/** The attacher's `--retry-interval-max`, as docs/integrations/linstor.md recommends it. */
const RETRY_MS = 5_000

/** Whether both of LINSTOR's controllers run and reach the API server. One that has no Deployment runs outside the cluster. */
function doControllersRun(api: View, hosts: readonly NodeHost[]): boolean {
  const runs = ({ metadata: { uid } }: Pod): boolean =>
    hosts.some((one) => one.isPowered() && one.reachesApi() && one.runningPods().has(uid))
  return api
    .list('deployments')
    .filter(({ metadata }) => CONTROLLERS.includes(metadata.name))
    .every(({ metadata: { name } }) => readAll(api, 'pods').some((pod) => pod.metadata.labels?.[COMPONENT] === name && runs(pod)))
}

export function startExternalAttacher(
  context: Timing & { readonly api: NodeApi; readonly hosts?: readonly NodeHost[] },
  driver: string,
  { attachMs, detachMs } = defaultAttacherTimes,
): Stop {
  const { api, hosts } = context
  const attacher: Attacher = { api, finalizer: `external-attacher/${driver.replaceAll('.', '-')}` }
  const queue = createWorkQueue(context, 'external-attacher', async (key) => {
    const [step, name = ''] = key.split(' ')
    const attachment = read(api, 'volumeattachments', undefined, name)
    if (attachment === undefined) return
    if (step !== 'see' && hosts && !doControllersRun(api, hosts)) return queue.addAfter(key, RETRY_MS)
    if (isTerminating(attachment)) {
      if (!(attachment.metadata.finalizers ?? []).includes(attacher.finalizer)) return
      if (step === 'detach') await detach(attacher, attachment)
      else queue.addAfter(`detach ${name}`, detachMs)
    } else if (attachment.status?.attached !== true) {
      if (step === 'attach') await attach(attacher, attachment)
      else queue.addAfter(`attach ${name}`, attachMs)
    }
  })
  const stopWatch = api.watch(['volumeattachments'], ({ type, object }) => {
    if (type !== 'DELETED' && (object as VolumeAttachment).spec.attacher === driver) queue.add(`see ${keyOf(object).slice(1)}`)
  })
  return stopAll(stopWatch, queue)
}
