/** Shipped agents beside the leftovers of an earlier installation, with a witness that is added later, and with a peer whose agent has exited. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { parse, stringify } from 'yaml'
import { initialise } from '../../../src/app/agent/genesis/init.ts'
import { readAgent, readStatus, requestAndWait } from '../../../src/app/agent/requests/client.ts'
import { runAgent } from '../../../src/app/agent/run.ts'
import { agentsOn, genesisPath, readGenesis } from '../../../src/app/agent/state/membership-source.ts'
import { WitnessServer } from '../../../src/consensus/witness/server.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { fencedTaint } from '../../../src/domain/failover/fence/taints.ts'
import { nodeView } from '../../../src/lib/kubernetes/node.ts'
import { textAt } from '../../../src/lib/kubernetes/reading.ts'
import { paths } from '../../../src/lib/kubernetes/resources.ts'
import { createAuthority } from '../../../src/lib/tls.ts'
import { createFailoverBed, type FailoverBed } from '../../support/failover-bed.ts'
import { first } from '../../support/protocol-states.ts'
import { createNodeOnDisk } from './node-on-disk.ts'

vi.setConfig({ testTimeout: 180_000 })
const soon = async <Result>(check: () => Promise<Result> | Result): Promise<Result> => vi.waitFor(check, { timeout: 60_000, interval: 250 })

async function startNode({ server, client }: FailoverBed, node: string, timings: object) {
  const { directory, state, file, remove } = await createNodeOnDisk({ node, server: { ...server, token: 'test-token' }, more: { timings } })
  writeFileSync(join(directory, 'boot_id'), nodeView(await client.get(paths.node(node))).bootId)
  let agent: Awaited<ReturnType<typeof runAgent>> | undefined
  const stop = async (): Promise<void> => {
    await agent?.stop()
    agent = undefined
  }
  const start = async (more: object = {}): Promise<void> => {
    writeFileSync(file, stringify({ ...(parse(readFileSync(file, 'utf8')) as object), ...more }))
    agent = await runAgent(loadConfiguration(file, {}))
  }
  await start()
  const status = async () => (await readStatus(state)) as { readonly epoch: number; readonly permitRemainingSeconds: number }
  const hasPermit = async () => soon(async () => expect((await status()).permitRemainingSeconds).toBeGreaterThan(0))
  return { directory, state, file, start, stop, remove, status, hasPermit }
}

async function startCluster(timings: object, prepare: (bed: FailoverBed) => Promise<unknown> = async () => {}) {
  const bed = await createFailoverBed()
  bed.store.create('namespaces', { metadata: { name: 'roomfence' } })
  await prepare(bed)
  const [a1, b1] = [await startNode(bed, 'a1', timings), await startNode(bed, 'b1', timings)]
  onTestFinished(async () => {
    await Promise.all([b1.stop(), a1.stop()])
    for (const node of [a1, b1]) node.remove()
    await bed.close()
  }, 60_000)
  const init = async (): Promise<string> => {
    const lines: string[] = []
    const place = { namespace: 'roomfence', roomLabel: 'topology.kubernetes.io/zone', preferredRoom: 'room-a', nodes: ['a1', 'b1'] }
    await initialise({ ...place, client: bed.client, witness: undefined, print: (line) => void lines.push(line) })
    return lines.join('\n')
  }
  const output = await soon(init)
  await Promise.all([a1.hasPermit(), b1.hasPermit()])
  return { bed, a1, b1, init, output }
}

test('new disks get a new cluster despite old objects, and a later init changes nothing', async () => {
  const spec = { epoch: 1, clusterId: first.clusterId, nodes: ['b1'], rooms: ['room-b'], reason: 'a drill', dryRun: false }
  const { bed, a1, b1, init, output } = await startCluster({}, async ({ store, client }) => {
    store.create('configmaps', {
      metadata: { name: 'roomfence-genesis', namespace: 'roomfence' },
      data: { membership: JSON.stringify(first) },
    })
    await client.create(paths.fences, { apiVersion: 'roomfence.io/v1', kind: 'Fence', metadata: { name: 'fence-1' }, spec })
  })
  expect(output).toMatch(/its genesis is set aside[^]*kubectl delete fence fence-1/)
  expect(JSON.stringify(await readAgent(a1.state, '/check'))).toContain('kubectl delete fence fence-1')
  const genesis = await bed.client.get(genesisPath('roomfence'))
  expect(await init()).toContain('nothing was changed')
  expect(await bed.client.get(genesisPath('roomfence'))).toEqual(genesis)

  await bed.client.delete(genesisPath('roomfence'), { uid: textAt(genesis, 'metadata', 'uid') })
  await b1.stop()
  rmSync(b1.state, { recursive: true })
  mkdirSync(join(b1.state, 'boot-guard'), { recursive: true })
  writeFileSync(join(b1.state, 'boot-guard', 'settings.json'), '{}')
  await b1.start()
  await b1.hasPermit()
  expect(await init()).toMatch(/nothing was changed[^]*the boot guard on b1 is left over/)
  expect(JSON.stringify(await readAgent(b1.state, '/check'))).toContain('the boot guard on b1 is left over')
  expect(await readGenesis(bed.client, 'roomfence')).toBeUndefined()
})

test('a witness that is configured later gets a vote without a command', async () => {
  const { a1, b1 } = await startCluster({ witnessReturnMs: 2_000 })
  const put = (name: string, text: string): string => {
    writeFileSync(join(a1.directory, name), text, { mode: 0o600 })
    return join(a1.directory, name)
  }
  const authority = createAuthority()
  const { certificatePem, keyPem } = authority.server('witness', ['127.0.0.1'])
  const tokenFile = put('token', 'only-for-this-test-0123456789abcdef')
  const stateDirectory = join(a1.directory, 'witness')
  const tls = { tlsCertFile: put('certificate', certificatePem), tlsKeyFile: put('tls-key', keyPem) }
  const running = await WitnessServer.start({ listen: { host: '127.0.0.1', port: 0 }, ...tls, tokenFile, stateDirectory })
  onTestFinished(async () => running.stop())
  const witness = { kind: 'http', url: `https://127.0.0.1:${running.port}`, caFile: put('ca', authority.certificatePem), tokenFile }
  for (const node of [a1, b1]) {
    await node.stop()
    await node.start({ witness })
  }
  await soon(() =>
    expect(readFileSync(join(stateDirectory, 'register.state'), 'utf8')).toMatch(
      /\{"incarnation":"w1","version".*"incarnation":"w1","isVoting":true/,
    ),
  )
})

test.each([false, true])('after a reboot, the Node names the earlier boot until there is a permit (state lost: %s)', async (isLost) => {
  const { bed, a1, b1 } = await startCluster({})
  const permittedIn = async () => agentsOn([nodeView(await bed.client.get(paths.node('b1')))])[0]?.permittedIn
  const bootFile = join(b1.directory, 'boot_id')
  const earlier = readFileSync(bootFile, 'utf8')
  await soon(async () => expect(await permittedIn()).toBe(earlier))
  await Promise.all([a1.stop(), b1.stop()])
  writeFileSync(bootFile, 'next-boot')
  if (isLost) rmSync(b1.state, { recursive: true })
  await b1.start()
  await sleep(1_000)
  expect(await permittedIn()).toBe(earlier)
  await a1.start()
  await b1.hasPermit()
  await vi.waitFor(async () => expect(await permittedIn()).toBe('next-boot'), { timeout: 30_000, interval: 250 })
  // No kubelet has reported that boot.
  expect(JSON.stringify(await soon(async () => readAgent(b1.state, '/check')))).toContain('but its agent reads next-boot')
  expect(JSON.stringify(await soon(async () => readAgent(a1.state, '/check')))).not.toContain('but its agent reads')
})

test('an agent that exits during a slow save still announces its exit', async () => {
  const { a1, b1 } = await startCluster({})
  const suspend = async (isSuspended: boolean) =>
    requestAndWait({ config: a1.file, request: { kind: 'suspend-fencing', isSuspended, by: 'ada' }, waitMs: 30_000, print: () => {} })
  expect(await suspend(true)).toBe(0)
  const handle = await open(a1.file)
  await handle.close()
  const slowDisk = vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'sync').mockImplementation(async () => sleep(300))
  onTestFinished(() => slowDisk.mockRestore())
  const resumed = suspend(false)
  // It has learned the epoch, and is saving it.
  await vi.waitFor(async () => expect(await b1.status()).toMatchObject({ epoch: 2 }), { timeout: 60_000, interval: 20 })
  await b1.stop()
  slowDisk.mockRestore()
  await resumed
  await sleep(6_000)
  expect(await a1.status()).toMatchObject({ epoch: 2 })
})

test('a node whose agent has exited is reported and not fenced, until a successor starts inert', async () => {
  const { bed, a1, b1 } = await startCluster({ restartMs: 10_000 })
  const lease = paths.lease('kube-node-lease', 'b1')
  const renewing = setInterval(
    () => void bed.client.patchMerge(lease, { spec: { renewTime: new Date().toISOString().replace('Z', '000Z') } }).catch(() => {}),
    500,
  )
  onTestFinished(() => clearInterval(renewing))
  await b1.stop()
  const exitedAtMs = performance.now()
  await soon(async () => expect(JSON.stringify(await a1.status())).toContain('b1 is alive and has no agent'))
  await soon(() => expect(performance.now() - exitedAtMs).toBeGreaterThan(12_000))
  expect(await a1.status()).toMatchObject({ epoch: 0 })
  writeFileSync(join(b1.state, 'protocol', 'protocol.state'), 'damaged')
  await b1.start()
  await soon(async () => expect(await a1.status()).toMatchObject({ epoch: 1 }))
})

test('a node that tainted itself for a fence that never came loses the taint when its agent starts', async () => {
  const { bed, b1 } = await startCluster({})
  const { epoch } = await b1.status()
  await b1.stop()
  await bed.client.patchMerge(paths.node('b1'), { spec: { taints: [fencedTaint(epoch + 1)] } })
  await b1.start()
  await soon(async () => expect(nodeView(await bed.client.get(paths.node('b1'))).taints).toEqual([]))
  expect(await b1.status()).toMatchObject({ epoch: epoch + 1, cause: { kind: 'no-op' } })
})
