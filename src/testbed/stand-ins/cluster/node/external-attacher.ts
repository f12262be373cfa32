/** Stand-in of the CSI external-attacher: its finalizer on each attachment, `attached` true after a while, and away again. */
import { isTerminating, keyOf, locationOf, read, type VolumeAttachment } from '../objects.ts'
import { createWorkQueue, type Stop, stopAll, type Timing } from '../work-queue.ts'
import type { NodeApi } from './node-api.ts'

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

export function startExternalAttacher(
  context: Timing & { readonly api: NodeApi },
  driver: string,
  { attachMs, detachMs } = defaultAttacherTimes,
): Stop {
  const { api } = context
  const attacher: Attacher = { api, finalizer: `external-attacher/${driver.replaceAll('.', '-')}` }
  const queue = createWorkQueue(context, 'external-attacher', async (key) => {
    const [step, name = ''] = key.split(' ')
    const attachment = read(api, 'volumeattachments', undefined, name)
    if (attachment === undefined) return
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
