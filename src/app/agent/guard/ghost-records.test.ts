import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { createFailoverBed, type FailoverBed } from '../../../../test/support/failover-bed.ts'
import { callError, type KubeErrorCode } from '../../../lib/kubernetes/errors.ts'
import { readAll } from '../../../testbed/stand-ins/cluster/objects.ts'
import { clearGhostRecords } from './ghost-records.ts'

let hostProc = ''
let bed: FailoverBed
const directory = () => join(hostProc, '1/root/run/kubevirt-private/ghost-records')

beforeEach(async () => {
  hostProc = mkdtempSync(join(tmpdir(), 'roomfence-ghosts-'))
  bed = await createFailoverBed()
  const { uid } = bed.store.create('daemonsets', { metadata: { name: 'virt-handler', namespace: 'kubevirt' } }).metadata
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'DaemonSet', name: 'virt-handler', uid, controller: true }]
  for (const [name, nodeName, component] of [
    ['handler-a1', 'a1', 'virt-handler'],
    ['handler-b1', 'b1', 'virt-handler'],
    ['other-b1', 'b1', 'other'],
  ])
    bed.store.create('pods', {
      metadata: { name, namespace: 'kubevirt', labels: { 'kubevirt.io': component }, ownerReferences },
      spec: { nodeName, containers: [] },
    })
})
afterEach(async () => {
  await bed.close()
  rmSync(hostProc, { recursive: true })
})

/** In the format of KubeVirt 1.8.2. */
function record(uid: string, podUid: string): void {
  const socketFile = `/pods/${podUid}/volumes/kubernetes.io~empty-dir/sockets/launcher-sock`
  mkdirSync(directory(), { recursive: true })
  writeFileSync(join(directory(), uid), JSON.stringify({ name: uid, namespace: 'default', socketFile, uid }))
}

/** @returns the warnings */
async function clear(alive: readonly string[], client: object = bed.client, isDryRun = false) {
  const log = { info: vi.fn(), warn: vi.fn() }
  const env = testEnv({ configuration: { node: 'b1', drbd: { hostProc }, isDryRun }, client: client as never, log: log as never })
  await clearGhostRecords(env, async () => alive)
  return log.warn.mock.calls.map(([, text]) => text)
}

const remainingPods = () =>
  readAll(bed.store, 'pods', 'kubevirt')
    .filter(({ metadata }) => !metadata.deletionTimestamp)
    .map(({ metadata }) => metadata.name)

test('the records of killed launchers are removed, and only this node’s virt-handler restarts', async () => {
  record('killed', 'pod-1')
  record('new', 'pod-2')
  expect(await clear(['pod-2'])).toEqual([])
  expect([readdirSync(directory()), remainingPods()]).toEqual([['new'], ['handler-a1', 'other-b1']])
})

test('a node without stale records makes no API call', async () => {
  expect(await clear([], {})).toEqual([])
  record('new', 'pod-2')
  writeFileSync(join(directory(), 'unknown'), '{}')
  expect([await clear(['pod-2'], {}), readdirSync(directory())]).toEqual([[], ['new', 'unknown']])
})

test('a dry run changes nothing', async () => {
  record('killed', 'pod-1')
  expect([await clear([], {}, true), readdirSync(directory())]).toEqual([[], ['killed']])
})

test('if virt-handler cannot be restarted, the records stay, and either another attempt or a warning follows', async () => {
  record('killed', 'pod-1')
  const failing = (code: KubeErrorCode) => ({ list: () => Promise.reject(callError(code, { method: 'GET', path: '/' }, 'failed', {})) })
  await expect(clear([], failing('timeout'))).rejects.toThrow('failed')
  expect(await clear([], failing('server-error'))).toEqual([expect.stringContaining('reboot this node')])
  expect(readdirSync(directory())).toEqual(['killed'])
})
