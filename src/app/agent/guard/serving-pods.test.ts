import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { createFailoverBed, type FailoverBed } from '../../../../test/support/failover-bed.ts'
import { parseConfiguration } from '../../../domain/config/load.ts'
import { readServing } from '../../../domain/containment/serving-file.ts'
import { ServingPods } from './serving-pods.ts'

let folder = ''
let bed: FailoverBed | undefined
let stopping: AbortController
beforeEach(() => {
  stopping = new AbortController()
  folder = mkdtempSync(join(tmpdir(), 'roomfence-serving-'))
})
afterEach(async () => {
  stopping.abort()
  await bed?.close()
  bed = undefined
  rmSync(folder, { recursive: true })
})

const configurationOfB1 = () =>
  parseConfiguration(`
node: b1
paths: [{ name: node, listenHost: 127.0.0.1, listenPort: 1 }]
keys: { file: /nonexistent }
stateDirectory: ${folder}
containment: { kubeletDirectory: ${folder}/kubelet }
`)

const start = (client: object) =>
  new ServingPods(testEnv({ configuration: configurationOfB1(), client: client as never, signal: stopping.signal }))

test('a pod that serves storage is learned from the API server, and remembered during an outage', async () => {
  bed = await createFailoverBed()
  const { store } = bed
  const pod = (name: string, hostPath: string): string => {
    const containers = [{ name, image: name, securityContext: { privileged: true } }]
    const volumes = [{ name: 'host', hostPath: { path: hostPath } }]
    const { uid } = store.create('pods', {
      metadata: { name, namespace: 'storage' },
      spec: { nodeName: 'b1', containers, volumes },
    }).metadata
    mkdirSync(join(folder, 'kubelet/pods', uid), { recursive: true })
    return uid
  }
  const [serving, other] = [pod('share-manager', '/dev'), pod('logs', '/var/log')]
  const first = start(bed.client)
  await vi.waitFor(() => expect(first.isServing(serving)).toBe(true), { timeout: 30_000 })
  expect(first.isServing(other)).toBe(false)

  await vi.waitFor(
    async () => {
      const next = start({ list: () => Promise.reject(new Error('no API server')) })
      await vi.waitFor(() => expect(next.isServing(serving)).toBe(true), { timeout: 1_000 })
    },
    { timeout: 30_000 },
  )
})

test('new launchers cause no list, and a new pod beside them does', async () => {
  const spec = { containers: [{ securityContext: { privileged: true } }], volumes: [{ name: 'host', hostPath: { path: '/dev' } }] }
  const list = vi.fn(async (_path, { project }) => ({ items: [project({ metadata: { uid: 'other' }, spec })] }))
  mkdirSync(join(folder, 'kubelet/pods/launcher/volumes/kubernetes.io~empty-dir/libvirt-runtime'), { recursive: true })
  start({ list })
  await sleep(300)
  expect(list).not.toHaveBeenCalled()

  mkdirSync(join(folder, 'kubelet/pods/other'))
  const next = start({ list })
  await vi.waitFor(async () => expect(await readServing(folder)).toEqual(['other']), { timeout: 30_000 })
  expect([next.isServing('other'), next.isServing('launcher')]).toEqual([true, false])
})
