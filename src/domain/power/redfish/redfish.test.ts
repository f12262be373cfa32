/** A BMC that is slow, lies, or sends its callers elsewhere. */
import { gzipSync } from 'node:zlib'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type BmcServer, json, startBmcServer, systemOf } from '../../../../test/support/bmc-server.ts'
import { type Bmc, createBmc } from './redfish.ts'

const TIMEOUT_MS = 400
const RESET = '/redfish/v1/Systems/one/Actions/ComputerSystem.Reset'
const ONE = '/redfish/v1/Systems/one'

let server: BmcServer
let bmc: Bmc
beforeEach(async () => {
  server = await startBmcServer()
  bmc = createBmc({ url: server.url, tls: () => ({}), credentials: () => ({ username: 'fence', password: 'p:w' }), timeoutMs: TIMEOUT_MS })
})
afterEach(async () => {
  bmc.close()
  await server.close()
})

it('reads each machine of a chassis, with its own credentials for each request', async () => {
  server.systems = { one: systemOf('one'), two: systemOf('two', { UUID: 'other', PowerState: 'Off' }) }
  const systems = await bmc.systems()
  expect(systems.map(({ path, uuid, power }) => [path, uuid, power])).toEqual([
    [ONE, '4c4c4544-0042-3510-8058-b9c04f4b4e31', 'On'],
    ['/redfish/v1/Systems/two', 'other', 'Off'],
  ])
  expect(server.authorization).toBe(`Basic ${Buffer.from('fence:p:w').toString('base64')}`)
})

describe('a request fails quickly when', () => {
  it.each([
    ['there is none', () => undefined],
    ['it has half of what it promised', (response) => void response.writeHead(200, { 'content-length': '100' }).write('{"PowerState"')],
    [
      'it never ends',
      (response) => {
        response.writeHead(200)
        const more = setInterval(() => response.write(' '.repeat(100_000)), 1)
        response.on('close', () => clearInterval(more))
      },
    ],
    ['it is no JSON', (response) => void response.end('<html>Off</html>')],
    ['the password is refused', (response) => json(response, { PowerState: 'Off' }, 401)],
    ['it leads round in circles', (response) => json(response, {}, 307, { location: ONE })],
  ] satisfies readonly (readonly [string, Parameters<BmcServer['answers']['set']>[1]])[])('%s', async (_, act) => {
    server.answers.set(`GET ${ONE}`, act)
    await expect(bmc.system(ONE)).rejects.toThrow()
  })
})

it('the password is never sent to another host', async () => {
  const other = await startBmcServer()
  server.answers.set(`GET ${ONE}`, (response) => json(response, {}, 302, { location: `${other.url}${ONE}` }))
  await expect(bmc.system(ONE)).rejects.toThrow('another host')
  const system = { ...(await createdSystem()), resetPath: `${other.url}${RESET}` }
  expect(await bmc.reset(system, 'ForceOff')).toEqual({ kind: 'open' })
  expect(other.requests).toEqual([])
  await other.close()
})

const createdSystem = async () => {
  server.answers.delete(`GET ${ONE}`)
  return bmc.system(ONE)
}

describe('a power-off command', () => {
  const order = async () => bmc.reset(await bmc.system(ONE), 'ForceOff')

  it('is accepted, refused, or open if its outcome is unknown', async () => {
    expect(await order()).toEqual({ kind: 'accepted' })
    for (const status of [400, 401, 409]) {
      server.answers.set(`POST ${RESET}`, (response) => json(response, { error: 'off already' }, status))
      expect(await order()).toMatchObject({ kind: 'refused' })
    }
    server.answers.set(`POST ${RESET}`, (response) => json(response, {}, 503))
    expect(await order()).toEqual({ kind: 'open' })
    server.answers.set(`POST ${RESET}`, () => undefined)
    expect(await order()).toEqual({ kind: 'open' })
  })

  it.each([412, 428])('is repeated with an ETag if the BMC answers %s', async (status) => {
    server.systems = { one: systemOf('one', { '@odata.etag': 'W/"7"' }) }
    server.answers.set(`POST ${RESET}`, (response, request) => json(response, {}, request.headers['if-match'] === 'W/"7"' ? 200 : status))
    expect(await order()).toEqual({ kind: 'accepted' })
    server.systems = { one: systemOf('one') }
    expect(await order()).toMatchObject({ kind: 'refused' })
  })

  it.each([
    ['as the standard has it', [202, {}], [200, {}]],
    ['where the task itself answers', [200, { TaskState: 'Running' }], [200, { TaskState: 'Completed' }]],
  ] as const)(
    'with a task is accepted when the task is over, %s',
    async (_, before, after) => {
      const TASK = '/redfish/v1/TaskService/TaskMonitors/7'
      let looks = 0
      server.answers.set(`POST ${RESET}`, (response) => json(response, {}, 202, { location: TASK }))
      server.answers.set(`GET ${TASK}`, (response) => {
        const [status, body] = ++looks < 2 ? before : after
        json(response, body, status)
      })
      expect(await order()).toEqual({ kind: 'accepted' })
      expect(looks).toBe(2)
    },
    10_000,
  )
})

it('a BMC is busy while a reset task is pending', async () => {
  expect(await bmc.isBusy()).toBe(false)
  const [tasks, task] = ['/redfish/v1/TaskService/Tasks', '/redfish/v1/TaskService/Tasks/7']
  server.answers.set(`GET ${tasks}`, (response) => json(response, { Members: [{ '@odata.id': task }] }))
  for (const [TaskState, isBusy, TargetUri] of [
    ['Running', true],
    ['Completed', false],
    [undefined, true],
    ['Pending', true, RESET],
    ['Pending', false, '/redfish/v1/UpdateService/Actions/UpdateService.SimpleUpdate'],
  ] as const) {
    server.answers.set(`GET ${task}`, (response) => json(response, { TaskState, Payload: { TargetUri } }))
    expect(await bmc.isBusy()).toBe(isBusy)
  }
})

it('pending tasks are found on later pages, at either end of the list', async () => {
  const tasks = '/redfish/v1/TaskService/Tasks'
  const taskOf = (id: number): string => `${tasks}/${id}`
  const page = (from: number, next?: string) => ({
    Members: Array.from({ length: 50 }, (_, index) => ({ '@odata.id': taskOf(from + index) })),
    ...(next !== undefined && { 'Members@odata.nextLink': next }),
  })
  server.answers.set(`GET ${tasks}`, (response) => json(response, page(0, `${tasks}?$skip=50`)))
  server.answers.set(`GET ${tasks}?$skip=50`, (response) => json(response, page(50)))
  for (let id = 0; id < 100; id++) server.answers.set(`GET ${taskOf(id)}`, (response) => json(response, { TaskState: 'Completed' }))
  expect(await bmc.isBusy()).toBe(false)
  for (const id of [0, 99]) {
    server.answers.set(`GET ${taskOf(id)}`, (response) => json(response, { TaskState: 'Running' }))
    expect(await bmc.isBusy(), String(id)).toBe(true)
    server.answers.set(`GET ${taskOf(id)}`, (response) => json(response, { TaskState: 'Completed' }))
  }
  // A list without an end says nothing.
  server.answers.set(`GET ${tasks}?$skip=50`, (response) => json(response, page(50, `${tasks}?$skip=50`)))
  await expect(bmc.isBusy()).rejects.toThrow('pages')
})

describe('BMCs that differ', () => {
  const order = async (mayRepeat?: () => boolean) => bmc.reset(await bmc.system(ONE), 'ForceOff', mayRepeat)
  const count = (request: string): number => server.requests.filter((one) => one === request).length

  it('a compressed response is read, up to the size limit', async () => {
    const compress = (text: string) =>
      server.answers.set(`GET ${ONE}`, (response) => void response.writeHead(200, { 'content-encoding': 'gzip' }).end(gzipSync(text)))
    compress('\ufeff{"PowerState":"On"}')
    expect((await bmc.system(ONE)).power).toBe('On')
    compress(`${' '.repeat(2_000_000)}{}`)
    await expect(bmc.system(ONE)).rejects.toThrow('1000000')
  })

  it.each([301, 307, 308])('an order follows a redirect with status %s', async (status) => {
    server.answers.set(`POST ${RESET}`, (response) => json(response, {}, status, { location: `${RESET}/` }))
    server.answers.set(`POST ${RESET}/`, (response, request) => json(response, {}, request.headers['content-length'] === '24' ? 200 : 400))
    expect(await order()).toEqual({ kind: 'accepted' })
  })

  it('303 points to the task of an accepted order', async () => {
    server.answers.set(`POST ${RESET}`, (response) => json(response, {}, 303, { location: '/task', 'retry-after': '0.01' }))
    server.answers.set('GET /task', (response) => json(response, { TaskState: 'Completed' }))
    expect([await order(), count(`POST ${RESET}`)]).toEqual([{ kind: 'accepted' }, 1])
  })

  it('a weak ETag in a header is also tried in its strong form', async () => {
    server.answers.set(`GET ${ONE}`, (response) => json(response, systemOf('one'), 200, { etag: 'W/"7"' }))
    server.answers.set(`POST ${RESET}`, (response, request) => json(response, {}, request.headers['if-match'] === '"7"' ? 200 : 412))
    expect(await order()).toEqual({ kind: 'accepted' })
  })

  it('without Basic authentication, one session is shared, renewed and ended', async () => {
    const LOGIN = 'POST /redfish/v1/SessionService/Sessions'
    let token = 'first'
    server.answers.set(LOGIN, (response) => json(response, {}, 201, { 'x-auth-token': token, location: `/sessions/${token}` }))
    server.answers.set(`GET ${ONE}`, (response, request) =>
      json(response, systemOf('one'), request.headers['x-auth-token'] === token ? 200 : 401),
    )
    await Promise.all([bmc.system(ONE), bmc.system(ONE)])
    expect(count(LOGIN)).toBe(1)
    token = 'second'
    expect((await bmc.system(ONE)).power).toBe('On')
    bmc.close()
    await vi.waitFor(() => expect(count('DELETE /sessions/second')).toBe(1), 10_000)
  })

  it.each([
    [true, 'accepted'],
    [false, 'refused'],
  ])('an order that came too early is repeated only while allowed (%s)', async (isAllowed, kind) => {
    server.answers.set(`POST ${RESET}`, (response) => {
      server.answers.clear()
      json(response, { error: 'iLO.2.14.InvalidOperationForSystemState' }, 400, { 'retry-after': '0.01' })
    })
    expect((await order(() => isAllowed)).kind).toBe(kind)
  })

  it('a single error, an empty slot or a removed task does not make the BMC unusable', async () => {
    server.systems = { empty: {}, one: systemOf('one') }
    server.answers.set('GET /redfish/v1/Systems/empty', (response) => json(response, {}, 404))
    server.answers.set(`GET ${ONE}`, (response) => json(response, systemOf('one'), count(`GET ${ONE}`) === 1 ? 503 : 200))
    server.answers.set('GET /redfish/v1/TaskService/Tasks', (response) => json(response, { Members: [{ '@odata.id': '/removed' }] }))
    expect(await bmc.systems()).toMatchObject([{ path: ONE }])
    expect(await bmc.isBusy()).toBe(false)
  })
})
