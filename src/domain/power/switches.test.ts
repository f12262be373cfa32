/** Which machine is asked for what, and what the protocol hears of it. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { type BmcServer, json, startBmcServer, systemOf } from '../../../test/support/bmc-server.ts'
import { ackedBy, type Agent, agent, fencing, first, heartbeat } from '../../../test/support/protocol-states.ts'
import { nodeId } from '../../consensus/protocol/ids.ts'
import type { Input } from '../../consensus/protocol/state.ts'
import { redfishPlugin } from './redfish/plugin.ts'
import { createBmc } from './redfish/redfish.ts'
import { PowerSwitches } from './switches.ts'

const b1 = nodeId('b1')
const UUID = '4c4c4544-0042-3510-8058-b9c04f4b4e31'
const ONE = '/redfish/v1/Systems/one'
const RESET = `POST ${ONE}/Actions/ComputerSystem.Reset`
const fence = fencing(first, 'b1')

let directory: string
let server: BmcServer
let made: Agent
let bmcs: PowerSwitches
let atMs: number
const fed: Input[] = []
const lines: string[] = []
let lists = 0
/** What happens while an order is written down. */
let whileWritten = (): void => undefined
const systemUuids: Record<string, string> = {}

const log = new Proxy({}, { get: () => (_: object, text: string) => void lines.push(text) }) as never

/** Long after the start, so that all is due. */
function start(more: object = {}): PowerSwitches {
  return new PowerSwitches({
    configuration: {
      node: 'a1',
      stateDirectory: directory,
      power: {
        bmcs: { a1: server.url, b1: server.url },
        serials: {},
        fenceAgents: {},
        secretDirectory: directory,
        certificates: 'verify',
        powerOnToReturn: false,
        ...more,
      },
    },
    client: {
      list: async (_, { project }) => {
        lists += 1
        const items = Object.entries(systemUuids).map(([name, systemUUID]) =>
          project({ metadata: { name }, status: { nodeInfo: { systemUUID } } }),
        )
        return { items: items.filter((item) => item !== undefined), resourceVersion: '1' }
      },
    },
    nowMs: () => atMs,
    sleep: async (ms) => {
      atMs += ms
      await new Promise((resolve) => setTimeout(resolve, 5))
      bmcs.review()
    },
    state: () => made.state,
    feed: (input) => void fed.push(input),
    log,
    onOrder: async (node, epoch) => {
      lines.push(`event on ${node} for fence ${epoch}`)
      whileWritten()
    },
    plugins: [
      redfishPlugin((url) => createBmc({ url, tls: () => ({}), credentials: () => ({ username: 'u', password: 'p' }), timeoutMs: 2_000 })),
    ],
  })
}

/** On a machine that has much else to do. */
const polled = (condition: () => boolean) => expect.poll(condition, { timeout: 20_000 })

/** Everything that is due, until it is answered. */
async function look(): Promise<void> {
  atMs += 400_000
  bmcs.review()
  const before = server.requests.length
  await polled(() => bmcs.status()[0]?.problem !== 'it was not asked yet' && server.requests.length >= before).toBe(true)
  await new Promise((resolve) => setTimeout(resolve, 30))
}

/** What is due of a fenced node, soon enough for the permit. */
async function lookAtFenced(): Promise<void> {
  atMs += 2_000
  bmcs.review()
  await polled(() => fed.some(({ kind }) => kind === 'power-seen')).toBe(true)
}

/** b1 is fenced, and a1 has a permit now. */
function fenceB1(): void {
  made = agent('a1', { durable: { membership: fence, installedEpoch: fence.epoch }, nowMs: atMs })
  for (const from of ['a2', 'b2']) made.hear(from, heartbeat(fence), atMs)
  ackedBy(made, ['a2', 'b2'], atMs)
}

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roomfence-bmcs-'))
  server = await startBmcServer()
  atMs = 1_000_000
  made = agent('a1', { durable: { membership: first }, nowMs: atMs })
  fed.length = 0
  lines.length = 0
  whileWritten = () => undefined
  Object.assign(systemUuids, { a1: '4c4c4544-0000-0000-0000-b9c04f4b4e31', b1: UUID })
  bmcs = start()
})
afterEach(async () => {
  await bmcs.stop()
  await server.close()
  await rm(directory, { recursive: true })
})

describe('while no node is fenced', () => {
  it('a node’s machine is found in a chassis by its UUID, and the binding is saved', async () => {
    server.systems = { two: systemOf('two', { UUID: 'f0f0f0f0-0042-3510-8058-b9c04f4b4e31' }), one: systemOf('one') }
    await look()
    expect(bmcs.status()).toEqual([{ node: b1, problem: undefined }])
    await bmcs.stop()
    server.answers.set('GET /redfish/v1/', (response) => json(response, {}, 503))
    bmcs = start()
    fenceB1()
    fed.length = 0
    atMs += 400_000
    fenceB1()
    await lookAtFenced()
    expect(fed).toContainEqual(expect.objectContaining({ kind: 'power-seen', node: b1, isOff: false }))
  })

  it('a broken system in a chassis does not hide the others', async () => {
    server.systems = { two: systemOf('two'), one: systemOf('one') }
    server.answers.set('GET /redfish/v1/Systems/two', (response) => json(response, {}, 503))
    await look()
    expect(bmcs.status()).toEqual([{ node: b1, problem: undefined }])
  })

  it('reports the error of a broken system if no other system is the node', async () => {
    server.systems = { two: systemOf('two', { UUID: 'f0f0f0f0-0042-3510-8058-b9c04f4b4e31' }), one: systemOf('one') }
    server.answers.set('GET /redfish/v1/Systems/one', (response) => json(response, {}, 503))
    await look()
    expect(bmcs.status()[0]?.problem).toContain('503')
  })

  it.each([
    ['is another one', () => (systemUuids['b1'] = '4c4c4544-0042-3510-8058-b9c04f4b4e99'), 'none of its 1 machines is the node'],
    ['has the UUID of another node', () => (systemUuids['b2'] = UUID), 'the same UUID as b2'],
    ['has no UUID', () => (systemUuids['b1'] = ''), 'no UUID that identifies it'],
    ['is there twice', () => (server.systems = { one: systemOf('one'), two: systemOf('two') }), '2 of its machines'],
    ['may not be switched off', () => (server.systems = { one: systemOf('one', { Actions: {} }) }), 'does not allow ForceOff'],
  ])('a machine that %s is not used, and check has the reason', async (_, spoil, reason) => {
    spoil()
    await look()
    delete systemUuids['b2']
    expect(bmcs.status()[0]?.problem).toMatch(reason)
    fenceB1()
    expect(await bmcs.ask({ kind: 'switch-off', node: b1, number: 1 })).toEqual({ kind: 'power-ordered', node: b1, number: 1 })
    expect(server.requests).not.toContain(RESET)
  })

  it('a serial number that is configured for the wrong node powers off no other machine', async () => {
    await bmcs.stop()
    Object.assign(systemUuids, { b1: '4c4c4544-0042-3510-8058-b9c04f4b4e99', b2: UUID })
    bmcs = start({ serials: { b1: 'CZ1' } })
    await look()
    delete systemUuids['b2']
    expect(bmcs.status()[0]?.problem).toMatch('the machine of b2')
    fenceB1()
    await bmcs.ask({ kind: 'switch-off', node: b1, number: 1 })
    expect(server.requests).not.toContain(RESET)
  })

  it('a BMC that reports a live node as Off is a problem, and the protocol learns of its answer', async () => {
    server.systems = { one: systemOf('one', { PowerState: 'Off' }) }
    made.hear('b1', heartbeat(first), atMs + 399_900)
    await look()
    expect(bmcs.status()[0]?.problem).toMatch('reports Off although')
    expect(fed).toContainEqual(expect.objectContaining({ kind: 'power-seen', isOff: true }))
  })

  it('one list of Nodes is enough for all BMCs', async () => {
    await bmcs.stop()
    bmcs = start({ bmcs: { a1: server.url, a2: server.url, b1: server.url, b2: server.url } })
    lists = 0
    await look()
    await polled(() => bmcs.status().some(({ problem }) => problem === 'it was not asked yet')).toBe(false)
    expect(lists).toBe(1)
  })

  it('an unreachable BMC is logged once', async () => {
    await server.close()
    for (let i = 0; i < 3; i++) await look()
    expect(lines.filter((line) => line.includes('the BMC of b1'))).toHaveLength(1)
    server = await startBmcServer()
  })
})

describe('for a fenced node', () => {
  const order = { kind: 'switch-off', node: b1, number: 3 } as const
  const isOver = { kind: 'power-ordered', node: b1, number: 3 }

  it('only the state Off counts as off', async () => {
    await look()
    fenceB1()
    for (const PowerState of ['Off', 'PoweringOff', 'Paused', 'On', null, 'off']) {
      server.systems = { one: systemOf('one', { PowerState }) }
      fed.length = 0
      fenceB1()
      await lookAtFenced()
      expect(fed, String(PowerState)).toContainEqual(expect.objectContaining({ kind: 'power-seen', isOff: PowerState === 'Off' }))
    }
  })

  it('an answer from another machine is ignored, and the next one from the right machine counts', async () => {
    await look()
    fenceB1()
    server.systems = { one: systemOf('one', { UUID: '', PowerState: 'Off' }) }
    fed.length = 0
    atMs += 2_000
    bmcs.review()
    await polled(() => lines.some((line) => line.includes('another machine answers'))).toBe(true)
    expect(fed.some(({ kind }) => kind === 'power-seen')).toBe(false)
    server.systems = { one: systemOf('one', { PowerState: 'Off' }) }
    fenceB1()
    await lookAtFenced()
    expect(fed).toContainEqual(expect.objectContaining({ kind: 'power-seen', isOff: true }))
  })

  it('a power-off is finished when the BMC reports Off', async () => {
    await look()
    fenceB1()
    expect(await bmcs.ask(order)).toEqual(isOver)
    expect(server.requests.filter((line) => line === RESET)).toHaveLength(1)
    expect(lines).toContain(`event on b1 for fence ${fence.epoch}`)
    expect(await bmcs.ask(order)).toEqual(isOver)
    expect(server.requests.filter((line) => line === RESET)).toHaveLength(1)
  })

  it('no command is sent without a permit, to a node that has returned, or to a different machine', async () => {
    await look()
    expect(await bmcs.ask(order)).toEqual(isOver)
    fenceB1()
    atMs += 60_000
    expect(await bmcs.ask(order)).toEqual(isOver)
    fenceB1()
    server.systems = { one: systemOf('one', { UUID: '4c4c4544-0042-3510-8058-b9c04f4b4e77' }) }
    expect(await bmcs.ask(order)).toEqual(isOver)
    expect(server.requests).not.toContain(RESET)
  })

  it('a power-off is recorded before it is sent, and is not sent if the permit ends meanwhile', async () => {
    await look()
    fenceB1()
    let wasSent = true
    whileWritten = () => {
      wasSent = server.requests.includes(RESET)
      atMs += 60_000
    }
    expect(await bmcs.ask(order)).toEqual(isOver)
    expect(wasSent).toBe(false)
    expect(server.requests).not.toContain(RESET)
  })

  it('an unanswered power-off stays open until the BMC has no pending tasks', async () => {
    await look()
    fenceB1()
    server.answers.set(RESET, () => undefined)
    expect(await bmcs.ask(order)).toBeUndefined()
    const tasks = 'GET /redfish/v1/TaskService/Tasks'
    server.answers.set(tasks, (response) => json(response, {}, 500))
    expect(await bmcs.ask({ kind: 'look-power', node: b1 })).toBeUndefined()
    server.answers.delete(tasks)
    expect(await bmcs.ask({ kind: 'look-power', node: b1 })).toMatchObject({ kind: 'power-clear', node: b1, sentAtMs: atMs })
  })

  it('requests for the tasks of a slow BMC do not pile up', async () => {
    await look()
    server.answers.set('GET /redfish/v1/', () => undefined)
    server.requests.length = 0
    const looks = await Promise.all([1, 2, 3].map(async () => bmcs.ask({ kind: 'look-power', node: b1 })))
    expect(looks).toEqual([undefined, undefined, undefined])
    expect(server.requests).toHaveLength(1)
  })

  it('the machine is powered on for its un-fence only if that is configured and it is off', async () => {
    await look()
    fenceB1()
    server.systems = { one: systemOf('one', { PowerState: 'Off' }) }
    await bmcs.powerOn([b1])
    expect(server.requests).not.toContain(RESET)
    await bmcs.stop()
    bmcs = start({ powerOnToReturn: true })
    const { state } = made
    made = agent('a1', { durable: { membership: fence }, isDryRun: true })
    await bmcs.powerOn([b1])
    expect(server.requests).not.toContain(RESET)
    made = { ...made, state }
    await bmcs.powerOn([b1])
    expect(server.requests.filter((line) => line === RESET)).toHaveLength(1)
  })
})
