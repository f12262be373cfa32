import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { createLog } from '../../../lib/observe/log.ts'
import { clearShutdownMarker, hostStoppingFile, isHostStopping, untilVolumesReleased, watchStoppedGuests } from './host-shutdown.ts'

function hostWith(client: Partial<KubeClient>) {
  const stateDirectory = mkdtempSync(join(tmpdir(), 'roomfence-stopping-'))
  onTestFinished(() => rmSync(stateDirectory, { recursive: true }))
  const mark = (boot: string) => writeFileSync(hostStoppingFile(stateDirectory), `${boot}\n`)
  return { stateDirectory, node: 'b1', bootId: 'boot2', client: client as KubeClient, mark }
}

test('the marker counts in its own boot, until the next agent starts', async () => {
  const host = hostWith({ get: () => Promise.reject(new Error('no API server')) })
  expect(await isHostStopping(host)).toBe(false)
  host.mark('boot1')
  expect(await isHostStopping(host)).toBe(false)
  host.mark('boot2')
  expect(await isHostStopping(host)).toBe(true)
  clearShutdownMarker(host.stateDirectory)
  expect(await isHostStopping(host)).toBe(false)
})

test.each([
  ['node is shutting down', 'boot2', true],
  ['[container runtime is down, node is shutting down]', 'boot2', true],
  ['node is shutting down', 'boot1', false],
  ['PLEG is not healthy', 'boot2', false],
])('the Ready condition "%s" of %s is a shutdown: %s', async (message, bootID, isStopping) => {
  const get = async () => ({ status: { nodeInfo: { bootID }, conditions: [{ type: 'Ready', status: 'False', message }] } })
  expect(await isHostStopping(hostWith({ get }))).toBe(isStopping)
})

test('a stopping host waits until its Node shows no volume in use, also through an error', async () => {
  const get = vi
    .fn()
    .mockResolvedValueOnce({ status: { volumesInUse: ['kubernetes.io/iscsi/disk'] } })
    .mockRejectedValueOnce(new Error('no API server'))
    .mockResolvedValue({ status: {} })
  expect(await untilVolumesReleased(hostWith({ get }))).toBe(true)
  expect(get).toHaveBeenCalledTimes(3)
})

test('a volume that stays in use delays the host only up to the limit', async () => {
  const get = async () => ({ status: { volumesInUse: ['kubernetes.io/csi/driver^disk'] } })
  expect(await untilVolumesReleased(hostWith({ get }), 50)).toBe(false)
})

test('RerunOnFailure VMs that ran here when the shutdown began are started again, although their instances are gone', async () => {
  const instances = [
    ['till', 'b1', 'Running'],
    ['once', 'b1', 'Running'],
    ['ended', 'b1', 'Succeeded'],
    ['elsewhere', 'a1', 'Running'],
  ].map(([name, nodeName, phase]) => ({ metadata: { namespace: 'apps', name }, status: { nodeName, phase } }))
  const putSubresource = vi.fn(async (_path: string) => undefined)
  const host = hostWith({
    list: async (_, { project }) => ({ items: instances.map(project).filter((one) => one !== undefined), resourceVersion: '1' }),
    get: async (path) => ({ spec: { runStrategy: path.endsWith('once') ? 'Once' : 'RerunOnFailure' } }),
    putSubresource,
  })
  const guests = watchStoppedGuests(host, createLog('fatal', 'b1'))
  guests.review()
  await guests.restart()
  host.mark('boot2')
  guests.review()
  instances.length = 0
  guests.review()
  await guests.restart()
  expect(putSubresource.mock.calls.map(([path]) => path)).toEqual([paths.startVirtualMachine('apps', 'till')])
})
