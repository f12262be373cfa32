import { describe, expect, test } from 'vitest'
import { exampleInput, exampleLauncher, exampleVolume, notReadyNodes } from '../../../../test/support/failover-examples.ts'
import type { VolumeAttachmentView } from '../../../lib/kubernetes/volumes.ts'
import { fencedTaint, outOfServiceTaint } from '../fence/taints.ts'
import type { PlanInput } from './plan-input.ts'
import { planFailover } from './plan.ts'
import { followAttachments, unreleasedNodes } from './attachments.ts'
import type { PodVerdict } from './pod-verdict.ts'

const attachmentOf = (persistentVolume: string, more: Partial<VolumeAttachmentView> = {}): VolumeAttachmentView => ({
  uid: `va-${persistentVolume}`,
  name: `va-${persistentVolume}`,
  resourceVersion: '1',
  attacher: 'linstor',
  nodeName: 'b1',
  persistentVolume,
  isTerminating: true,
  finalizers: ['external-attacher/linstor'],
  ...more,
})

const volumesOf = (...claims: readonly (readonly [claim: string, accessMode: string])[]) =>
  new Map(claims.map(([claim, accessMode]) => [`pv-${claim}`, exampleVolume(claim, { accessModes: [accessMode] })]))

/** With both nodes out of service, or neither. */
const inputOf = (snapshot: Partial<PlanInput['snapshot']>, isOutOfService = true): PlanInput => {
  const input = exampleInput({ snapshot })
  const taints = [fencedTaint(7), ...(isOutOfService ? [outOfServiceTaint] : [])]
  return {
    ...input,
    snapshot: { ...input.snapshot, nodes: new Map([...input.snapshot.nodes].map(([key, node]) => [key, { ...node, taints }])) },
  }
}
const aged = (input: PlanInput, subject: string): PlanInput => ({
  ...input,
  nowMs: input.config.volumeAttachmentDeadlineMs,
  sinceMs: new Map([[subject, 0]]),
})

describe('a VolumeAttachment of a fenced node', () => {
  const input = inputOf({ volumeAttachments: [attachmentOf('pv-disk')], volumes: volumesOf(['disk', 'ReadWriteOnce']) })

  test('keeps the fence acting until it is gone, and waiting once it is past its deadline', () => {
    expect(planFailover(aged(input, 'settled')).status).toMatchObject({ phase: 'Acting', stuck: [], counts: { volumeAttachments: 1 } })
    expect(planFailover(aged(input, 'attachment va-pv-disk')).status).toMatchObject({
      phase: 'Waiting',
      volumeAttachments: [{ name: 'va-pv-disk', node: 'b1', claim: 'apps/disk', isLate: true }],
    })
    const gone = inputOf({ volumeAttachments: [] })
    expect(planFailover(aged(gone, 'settled')).status).toMatchObject({ phase: 'Finished', volumeAttachments: [] })
  })

  test('is reported past its deadline, with the finalizers that keep it', () => {
    expect(planFailover(aged(input, 'attachment va-pv-disk')).status.stuck).toEqual([
      'VolumeAttachment va-pv-disk on b1: linstor has not detached pv-disk (finalizers: external-attacher/linstor); ReadWriteOnce: no other node can attach the volume until it is gone',
    ])
  })

  test.each([
    ['ReadWriteOnce', true],
    ['ReadWriteOncePod', true],
    ['ReadWriteMany', false],
  ])('of a %s volume keeps its new pod from starting: %s', (accessMode, blocks) => {
    const some = inputOf({ volumeAttachments: [attachmentOf('pv-disk')], volumes: volumesOf(['disk', accessMode]) })
    expect(planFailover(some).status.volumeAttachments).toMatchObject([{ accessModes: [accessMode], blocks }])
  })

  test('of an unknown volume counts as single-node', () => {
    expect(planFailover(inputOf({ volumeAttachments: [attachmentOf('pv-lost')] })).status.volumeAttachments).toMatchObject([
      { claim: '', accessModes: [], blocks: true },
    ])
  })

  test('starts its deadline only when its node is out of service', () => {
    const held = { ...inputOf({ volumeAttachments: [attachmentOf('pv-lost')] }, false), proofs: exampleInput().proofs }
    const plan = planFailover(aged(held, 'attachment va-pv-lost'))
    expect(plan.status.stuck).toEqual([])
    expect(plan.status.volumeAttachments).toMatchObject([
      { isLate: false, reason: expect.stringContaining('not out of service') as string },
    ])
  })

  test('is not listed if its pod must stay', () => {
    const volumes = volumesOf(['one', 'ReadWriteOnce'])
    const held = inputOf({ pods: [exampleLauncher('one')], volumes, volumeAttachments: [attachmentOf('pv-one')] })
    const plan = planFailover({ ...held, dataGate: () => ({ isOpen: false, reason: 'stale' }) })
    expect(plan.status.volumeAttachments).toEqual([])
  })
})

test.each<readonly [string, PodVerdict['kind'], boolean, number]>([
  ['is about to be deleted', 'ready', false, 1],
  ['waits only for finalizers', 'stuck', false, 1],
  ['waits until its volume can be attached', 'ready', true, 0],
  ['waits for its proof', 'waiting', false, 0],
])('whether the attachment is followed if its pod %s', (_, kind, isDeferred, count) => {
  const input = inputOf({ volumeAttachments: [attachmentOf('pv-db')], volumes: volumesOf(['db', 'ReadWriteOnce']) })
  const verdict = { kind, isDeferred, pod: exampleLauncher('db') } as PodVerdict
  expect(followAttachments(input, [verdict], () => 0).left).toHaveLength(count)
})

test('the attachment of a deleted Node waits for its driver, and not for a taint', () => {
  const input = exampleInput({ snapshot: { nodes: new Map(), volumeAttachments: [attachmentOf('pv-db')] } })
  expect(followAttachments(input, [], () => 0).left).toMatchObject([{ reason: expect.stringContaining('linstor has not detached') }])
})

test.each<readonly [boolean, PodVerdict['kind'], readonly string[]]>([
  [true, 'ready', ['b1']],
  [true, 'stuck', ['b1']],
  [true, 'skipped', []],
  [false, 'ready', []],
])('with in-tree volumes: %s, and a pod that is %s, the kubelets of %j have a volume to release', (hasInTreeVolumes, kind, names) => {
  const nodes = new Map([...notReadyNodes].map(([name, node]) => [name, { ...node, ...(hasInTreeVolumes && { hasInTreeVolumes }) }]))
  const verdict = { kind, pod: exampleLauncher('db'), classified: { unknownClaims: ['db'] } } as unknown as PodVerdict
  const none = { left: [], isBeforeDeadline: false }
  expect(unreleasedNodes(exampleInput({ snapshot: { nodes } }), new Set(['b1']), [verdict], none)).toEqual(names)
})
