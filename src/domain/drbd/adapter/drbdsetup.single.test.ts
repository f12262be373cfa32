/** The adapter on a node with many volumes, where a change costs only a reading of its own resource. */
import { appendFileSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ManyVolumes } from '../../../../test/support/many-volumes.ts'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import { type KnownDrbd, LocalDrbd } from './drbdsetup.ts'
import { named } from '../model.ts'
import { readAtMsOf } from './snapshot.ts'

const until = (holds: () => void) => vi.waitFor(holds, { timeout: 30_000, interval: 20 })

async function start({ prelude = '', timeoutMs = 30_000, count = 16 } = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-drbd-'))
  const volumes = new ManyVolumes(folder, count, 'b1', prelude)
  const clock = { atMs: 0 }
  const drbd = new LocalDrbd({ ...volumes.files, readEveryMs: 600_000, timeoutMs }, { nowMs: () => clock.atMs })
  onTestFinished(() => {
    drbd.stop()
    rmSync(folder, { recursive: true, maxRetries: 10 })
  })
  // The second reading follows the dump of events2.
  await until(() => expect(volumes.calls().filter((call) => call.startsWith('status')).length).toBeGreaterThan(1))
  const before = (await drbd.refresh()) as KnownDrbd
  const earlier = volumes.calls().length
  const calls = () => volumes.calls().slice(earlier)
  const [name = '', other = ''] = volumes.names
  return { folder, volumes, clock, drbd, before, calls, name, other }
}

test('an event rereads only its resource, and does not refresh the age of the others', async () => {
  const { volumes, clock, drbd, before, calls, name, other } = await start()
  const changes: unknown[] = []
  drbd.onChange((_, only) => changes.push(only))
  clock.atMs = 700
  volumes.losePeer([name])
  await until(() => expect(changes).toEqual([[name]]))
  const after = drbd.snapshot() as KnownDrbd
  expect(calls()).toEqual([`status ${name} --json --verbose --statistics`, `show ${name} --json --show-defaults`])
  expect(named(after.resources, name)?.connections).toMatchObject([{ connectionState: 'Connecting', losses: 1 }])
  expect([readAtMsOf(after, name), readAtMsOf(after, other), after.readAtMs, after.shownAtMs]).toEqual([700, 0, 0, 0])
  expect(named(after.resources, other)).toBe(named(before.resources, other))
})

test('a cut is published before any reading has shown it, and stays in later snapshots', async () => {
  const { folder, clock, drbd, before, name } = await start()
  const published = new Promise((resolve) => drbd.onChange(resolve))
  clock.atMs = 700
  appendFileSync(join(folder, 'events'), `change connection name:${name} peer-node-id:1 conn-name:b1 connection:NetworkFailure\n`)
  const cutAtMs = new Map([['b1', 700]])
  expect(await published).toEqual({ ...before, cutAtMs })
  expect(await drbd.refresh()).toMatchObject({ readAtMs: 700, cutAtMs })
})

test('the objects that an adjust creates are left to the next poll', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  const { folder, drbd, calls, name, other } = await start()
  const readings = () => calls().flatMap((call) => /^status (\S+)/.exec(call)?.[1] ?? [])
  const events = [
    'create resource name:new role:Secondary suspended:no',
    `create connection name:${name} peer-node-id:2 conn-name:a2 connection:StandAlone role:Unknown`,
    `change resource name:${other} role:Primary`,
  ]
  appendFileSync(join(folder, 'events'), `${events.join('\n')}\n`)
  await until(() => expect((drbd.snapshot() as KnownDrbd).rereadAtMs?.has(other)).toBe(true))
  expect(readings()).toEqual([other])
  vi.advanceTimersByTime(600_000)
  await until(() => expect(readings()).toEqual([other, '--json']))
})

test('a command that changes an option is answered with the new option', async () => {
  const { drbd, calls, name } = await start()
  const { snapshot } = await drbd.execute({ kind: 'unlock', resource: name, peer: 'b1', peerNodeId: 1 })
  expect(named((snapshot as KnownDrbd).shown, name)?.connections).toMatchObject([{ fencing: 'dont-care' }])
  expect(calls().map((call) => call.split(' ', 2).join(' '))).toEqual([`net-options ${name}`, `status ${name}`, `show ${name}`])
})

test.each(['Connected', 'Connecting'])('each reading shows whether an adjust lets a %s suspect be read again', async (state) => {
  const { folder, volumes, drbd, calls, name } = await start({ count: 32 })
  if (state === 'Connecting') volumes.losePeer([name])
  await until(() => expect(JSON.stringify(drbd.snapshot())).toContain(`"${state}"`))
  const file = join(folder, 'show', name)
  const readsAfter = async (isOn: boolean, read: () => Promise<unknown>) => {
    writeFileSync(file, readFileSync(file, 'utf8').replace(/(?<="allow-remote-read": )\w+/, String(isOn)))
    await read()
    return named((drbd.snapshot() as KnownDrbd).shown, name)?.connections[0]?.allowRemoteRead
  }
  expect(await readsAfter(false, () => drbd.execute({ kind: 'get-gi', resource: name, peer: 'b1', peerNodeId: 1, volume: 0 }))).toBe(false)
  expect(await readsAfter(true, () => drbd.refresh())).toBe(true)
  expect(calls().at(-1)).toBe(`show ${name} --json --show-defaults`)
})

test('each reading shows whether an adjust lets a Primary read its own suspect replica again', async () => {
  const { folder, drbd, before } = await start({ count: 32 })
  const name = before.resources.find(({ role }) => role === 'Primary')?.name
  const file = join(folder, 'show', name)
  const shown = readFileSync(file, 'utf8')
  const prefersRemoteAfter = async (value: string, read: () => Promise<unknown>) => {
    writeFileSync(file, shown.replace('"disk": "none"', `"disk": { "read-balancing": "${value}" }`))
    await read()
    return named((drbd.snapshot() as KnownDrbd).shown, name)?.prefersRemote
  }
  expect(await prefersRemoteAfter('prefer-remote', () => drbd.execute({ kind: 'prefer-remote', resource: name, minors: [1] }))).toBe(true)
  expect(await prefersRemoteAfter('prefer-local', () => drbd.refresh())).toBe(false)
})

test('the expected effect of a command needs no reading of the options, and any other change does', async () => {
  const { volumes, drbd, calls, name, other } = await start()
  const shows = () => calls().filter((call) => call.startsWith('show'))
  const disconnect = (resource: string) => drbd.execute({ kind: 'disconnect-force', resource, peer: 'b1', peerNodeId: 1 })
  volumes.losePeer([name])
  await until(() => expect(JSON.stringify(drbd.snapshot())).toContain('"Connecting"'))
  await disconnect(name)
  const { snapshot } = await drbd.execute({ kind: 'resume-io', resource: name, minor: 1_000 })
  expect(named((snapshot as KnownDrbd).resources, name)).toMatchObject({
    suspended: { fencing: false },
    connections: [{ connectionState: 'StandAlone' }],
  })
  expect(shows()).toHaveLength(1)
  await disconnect(other)
  expect(shows().at(-1)).toBe(`show ${other} --json --show-defaults`)
})

test('the statistics of a resync need no reading of the options', async () => {
  const { folder, drbd, calls, name } = await start()
  const showsAfter = async (fixture: string) => {
    writeFileSync(join(folder, 'status', name), `${drbdFixture(`${fixture}.status`).trim().slice(1, -1).replace('r0_2', name)},\n`)
    const { resources } = (await drbd.refresh()) as KnownDrbd
    return [named(resources, name)?.diskQueue?.requests, calls().filter((call) => call.startsWith('show')).length]
  }
  expect(await showsAfter('paused-thin-resync')).toEqual([undefined, 1])
  expect(await showsAfter('paused-thin-resync-with-write')).toEqual([1, 1])
})

test('a late event of a disconnect needs no reading of the options', async () => {
  const { folder, volumes, drbd, calls, name } = await start({ prelude: '[ $1 = disconnect ] && exec mv "cut/$2" status' })
  const losses = () => named((drbd.snapshot() as KnownDrbd).resources, name)?.connections[0]?.losses
  volumes.losePeer([name])
  await until(() => expect(losses()).toBe(1))
  await drbd.execute({ kind: 'disconnect-force', resource: name, peer: 'b1', peerNodeId: 1 })
  appendFileSync(join(folder, 'events'), `change connection name:${name} peer-node-id:1 connection:StandAlone\n`)
  await until(() => expect(losses()).toBe(2))
  expect(calls().filter((call) => call.startsWith('show'))).toHaveLength(1)
})

test('a late event of a disconnect needs no reading of the options while the next command runs', async () => {
  const prelude = '[ $1 = disconnect ] && exec mv "cut/$2" status; [ $1 = resume-io ] && until [ -e go ]; do sleep 0.02; done'
  const { folder, volumes, drbd, calls, name } = await start({ prelude })
  const losses = () => named((drbd.snapshot() as KnownDrbd).resources, name)?.connections[0]?.losses
  volumes.losePeer([name])
  await until(() => expect(losses()).toBe(1))
  await drbd.execute({ kind: 'disconnect-force', resource: name, peer: 'b1', peerNodeId: 1 })
  const resumed = drbd.execute({ kind: 'resume-io', resource: name, minor: 1_000 })
  appendFileSync(join(folder, 'events'), `change connection name:${name} peer-node-id:1 connection:StandAlone\n`)
  await until(() => expect(losses()).toBe(2))
  writeFileSync(join(folder, 'go'), '')
  await resumed
  expect(calls().filter((call) => call.startsWith('show'))).toHaveLength(1)
})

test('everything is read if a resource is gone, or if many change at once', async () => {
  const { volumes, drbd, calls, name } = await start()
  volumes.remove(name)
  const { snapshot } = await drbd.execute({ kind: 'release', resource: name })
  expect((snapshot as KnownDrbd).resources).toHaveLength(15)
  const earlier = calls().length
  volumes.losePeer(volumes.names.slice(1))
  await until(() => expect(JSON.stringify(drbd.snapshot())).not.toContain('"Connected"'))
  expect(calls().slice(earlier)).toEqual(['status --json --verbose --statistics', 'show --json --show-defaults'])
})

test('a complete reading rereads only the options of a changed resource, until all options are due', async () => {
  const { folder, clock, drbd, calls, name, other } = await start({ count: 32 })
  const fencingOf = ({ shown }: KnownDrbd) => [name, other].map((one) => named(shown, one)?.connections[0]?.fencing)
  renameSync(join(folder, 'lost', name), join(folder, 'status', name))
  for (const one of [name, other]) renameSync(join(folder, 'unlocked', one), join(folder, 'show', one))
  clock.atMs = 700
  const after = (await drbd.refresh()) as KnownDrbd
  expect(calls()).toEqual(['status --json --verbose --statistics', `show ${name} --json --show-defaults`])
  expect([after.readAtMs, after.shownAtMs, ...fencingOf(after)]).toEqual([700, 0, 'dont-care', 'resource-and-stonith'])
  clock.atMs = 5 * 600_000
  expect(fencingOf((await drbd.refresh()) as KnownDrbd)).toEqual(['dont-care', 'dont-care'])
})

test('a reading that finds no change keeps the same lists', async () => {
  const { clock, drbd, before } = await start()
  clock.atMs = 5 * 600_000
  const after = (await drbd.refresh()) as KnownDrbd
  expect(after.shownAtMs).toBe(clock.atMs)
  expect(after.resources).toBe(before.resources)
  expect(after.shown).toBe(before.shown)
})

test('a command that survives SIGKILL is not repeated until it ends, and blocks no other', async () => {
  // A process in another session survives the kill and keeps the streams open, as one that hangs in the kernel does.
  const prelude = `[ "$1" != disconnect ] || [ -e ended ] || setsid -w sh -c 'touch hangs; while [ -e hangs ] && [ ! -e ended ]; do sleep 0.05; done'`
  const { folder, drbd, calls, name } = await start({ prelude })
  const disconnect = { kind: 'disconnect-force', resource: name, peer: 'b1', peerNodeId: 1 } as const
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const hung = drbd.execute(disconnect)
  await until(() => readFileSync(join(folder, 'hangs')))
  vi.advanceTimersByTime(30_000)
  vi.useRealTimers()
  expect((await hung).message).toMatch(/took longer/)
  expect((await drbd.execute(disconnect)).message).toMatch(/hangs in the kernel and cannot be killed.*snapshot of a frozen file system/)
  expect(calls().filter((call) => call.startsWith('disconnect'))).toHaveLength(1)
  expect((await drbd.execute({ kind: 'secondary-force', resource: name })).exitCode).toBe(0)
  writeFileSync(join(folder, 'ended'), '')
  await vi.waitFor(async () => expect((await drbd.execute(disconnect)).exitCode).toBe(0), 30_000)
})
