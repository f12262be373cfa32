import { expect, test } from 'vitest'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { paths } from '../../lib/kubernetes/resources.ts'
import { judged } from '../conditions/report.ts'
import { linstorLines } from './linstor-lines.ts'
import { readVolumes } from './read-neighbours.ts'

const DRIVER = 'linstor.csi.linbit.com'
const volume = (name: string, volumeHandle: string) => ({ metadata: { name }, spec: { csi: { driver: DRIVER, volumeHandle } } })
const node = (name: string, status: string) => ({
  metadata: { name },
  status: { conditions: [{ type: 'Ready', status }], volumesInUse: [`kubernetes.io/csi/${DRIVER}^cg/1`] },
})

function clientOf(objects: Readonly<Record<string, readonly object[]>>): KubeClient {
  const list = async (path: string, { project }: { readonly project: (object: object) => unknown }) => ({
    items: objects[path]?.map((one) => project(one)) ?? [],
  })
  return { list } as unknown as KubeClient
}

test('check --pre names a volume of an unknown form, and a live kubelet that keeps a detached volume', async () => {
  const objects: Readonly<Record<string, readonly object[]>> = {
    [paths.persistentVolumes]: [volume('known', 'cg/1'), volume('new', 'cg/left')],
    [paths.nodes]: [node('a1', 'True'), node('b1', 'True'), node('b2', 'Unknown')],
    [paths.volumeAttachments]: [{ spec: { nodeName: 'a1', source: { persistentVolumeName: 'known' } } }],
  }
  const volumes = await readVolumes(clientOf(objects))
  const results = judged(linstorLines, { ...volumes, linstor: undefined, rooms: new Map(), roomLabel: '' })
  expect(results.flatMap(({ findings }) => findings.map(({ reason }) => reason))).toEqual([
    expect.stringMatching(/^new: the handle "cg\/left" is unknown/),
    expect.stringMatching(/^known: the kubelet of b1 /),
  ])
})

test('a resource counts as migrating while it is attached to two nodes', async () => {
  const attachment = (persistentVolumeName: string, nodeName: string) => ({ spec: { nodeName, source: { persistentVolumeName } } })
  const client = clientOf({
    [paths.persistentVolumes]: [volume('moving', 'cg/1'), volume('resting', 'other')],
    [paths.volumeAttachments]: [attachment('moving', 'a1'), attachment('moving', 'b1'), attachment('resting', 'a1')],
  })
  expect((await readVolumes(client)).attachedTwice).toEqual(new Set(['cg']))
})
