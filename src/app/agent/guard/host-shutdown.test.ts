import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { HostShutdown, hostStoppingFile } from './host-shutdown.ts'

function hostWith(client: Partial<KubeClient>) {
  const stateDirectory = mkdtempSync(join(tmpdir(), 'roomfence-stopping-'))
  onTestFinished(() => rmSync(stateDirectory, { recursive: true }))
  const mark = (boot: string) => writeFileSync(hostStoppingFile(stateDirectory), `${boot}\n`)
  const state = () => ({ self: { bootId: 'boot2' } }) as never
  const env = testEnv({ configuration: { stateDirectory, node: 'b1' }, client: client as KubeClient, state })
  return { env, shutdown: new HostShutdown(env), mark }
}

test('the marker counts in its own boot, until the next agent starts', async () => {
  const host = hostWith({ get: () => Promise.reject(new Error('no API server')) })
  expect(await host.shutdown.isUnderWay()).toBe(false)
  host.mark('boot1')
  expect(await host.shutdown.isUnderWay()).toBe(false)
  host.mark('boot2')
  expect(await host.shutdown.isUnderWay()).toBe(true)
  expect(await new HostShutdown(host.env).isUnderWay()).toBe(false)
})

test.each([
  ['node is shutting down', 'boot2', true],
  ['[container runtime is down, node is shutting down]', 'boot2', true],
  ['node is shutting down', 'boot1', false],
  ['PLEG is not healthy', 'boot2', false],
])('the Ready condition "%s" of %s is a shutdown: %s', async (message, bootID, isStopping) => {
  const get = async () => ({ status: { nodeInfo: { bootID }, conditions: [{ type: 'Ready', status: 'False', message }] } })
  expect(await hostWith({ get }).shutdown.isUnderWay()).toBe(isStopping)
})

test('a stopping host waits until its Node shows no volume in use, also through an error', async () => {
  const get = vi
    .fn()
    .mockResolvedValueOnce({ status: { volumesInUse: ['kubernetes.io/iscsi/disk'] } })
    .mockRejectedValueOnce(new Error('no API server'))
    .mockResolvedValue({ status: {} })
  expect(await hostWith({ get }).shutdown.untilVolumesReleased()).toBe(true)
  expect(get).toHaveBeenCalledTimes(3)
})

test('a volume that stays in use delays the host only up to the limit', async () => {
  const get = async () => ({ status: { volumesInUse: ['kubernetes.io/csi/driver^disk'] } })
  expect(await hostWith({ get }).shutdown.untilVolumesReleased(50)).toBe(false)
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
  const guests = host.shutdown
  guests.review()
  await guests.restartGuests()
  host.mark('boot2')
  guests.review()
  instances.length = 0
  guests.review()
  await guests.restartGuests()
  expect(putSubresource.mock.calls.map(([path]) => path)).toEqual([paths.startVirtualMachine('apps', 'till')])
})
