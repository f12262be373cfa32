/**
 * The control plane dies with its room, and the other room goes on: real PostgreSQL, kine, kube-apiserver and KubeVirt, and the agents as they are shipped. No
 * write that an API server acknowledged may be missing, never may both instances acknowledge, and no virtual machine may run twice.
 */
import { readFileSync } from 'node:fs'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import type { Lease } from '../cluster/api/objects.ts'
import { isClusterSkipped } from '../cluster/skip.ts'
import type { Recorder } from '../cluster/recorder.ts'
import { until } from '../../support/timing.ts'
import { type ApiWriter, fencedAtMs, missingFrom, writeThrough } from './api-writer.ts'
import { typeOnHost } from './host-agents.ts'
import { returnOfMachines, startMachines, untilMachinesRunIn } from './moving-vms.ts'
import { type InstanceWatch, watchInstances } from './observer.ts'
import { type ControlRoom, controlNode, datastoreOf, reachesApi, ROOMS, type Rooms, startRooms, untilInSync } from './rooms.ts'

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`

describe.skipIf(isClusterSkipped())('a control plane with one node in each room', () => {
  let rooms: Rooms
  let watch: InstanceWatch
  let recorder: Recorder
  const writers: ApiWriter[] = []

  /** Both API servers are written to, until the end of the test. */
  const startWriting = async (): Promise<Readonly<Record<ControlRoom['name'], ApiWriter>>> => {
    const write = (name: ControlRoom['name']): ApiWriter => writeThrough(rooms.of[name].client, `${name}-${writers.length}`)
    const both = { 'room-a': write('room-a'), 'room-b': write('room-b') }
    writers.push(...Object.values(both))
    await until('both write', 60_000, () => Object.values(both).every((one) => one.acknowledged().length > 5))
    return both
  }
  /** @returns how long nobody could write, and how much of that was after the fence */
  const untilWritable = async (writer: ApiWriter, lostAtMs: number, left: ControlRoom): Promise<string> => {
    const atMs = await until('a write that began after the loss is acknowledged', 90_000, () => writer.firstAfter(lostAtMs), 20)
    const fenceAtMs = fencedAtMs(rooms.roomfence.agents.logFile(controlNode(left.name)))
    return `API writable after ${seconds(atMs - lostAtMs)}, ${seconds(atMs - fenceAtMs)} after the fence`
  }
  const expectNothingLost = async ({ client, postgres }: ControlRoom): Promise<void> => {
    expect(await missingFrom(client, writers, postgres)).toEqual([])
    expect(watch.twice()).toEqual([])
    expect(recorder.ranTwice()).toEqual([])
  }

  beforeAll(async () => {
    rooms = await startRooms()
    watch = watchInstances(ROOMS.map((room) => rooms.of[room].postgres))
    recorder = await startMachines(rooms, { first: 'room-a', next: 'room-b', seenBy: 'room-a' })
  })
  afterEach(() => {
    for (const writer of writers) writer.stop()
  })
  afterAll(async () => {
    watch?.stop()
    recorder?.stop()
    await rooms?.stop()
  })

  it('never has two primaries when the link is cut and heals while the old primary runs', async () => {
    // room-b is preferred, and has the standby. Where both rooms could win, the one that reaches an API server does.
    const [loser, winner] = [rooms.of['room-a'], rooms.of['room-b']]
    await untilInSync(rooms)
    await loser.postgres.query('create table given_up (id int)')
    const writing = await startWriting()
    await loser.killApiServer()
    await until('its agents miss the API server', 30_000, async () => {
      const reached = await Promise.all(['n1', 'n2'].map(async (name) => reachesApi(rooms, `${loser.name}-${name}`)))
      return reached.every((one) => one === false)
    })
    rooms.cut()
    const cutAtMs = performance.now()
    // A write that is cancelled past HAProxy makes the old instance diverge. The rebuild must discard it.
    void loser.postgres.query('insert into given_up values (1)').catch(() => undefined)
    await until('a client gives up a write that waits', 20_000, async () => {
      // Before its commit waits for the standby, a cancellation would roll the write back.
      await loser.postgres.query(
        "select pg_cancel_backend(pid) from pg_stat_activity where query like 'insert into given_up%' and wait_event = 'SyncRep'",
      )
      return (await loser.postgres.query('select id from given_up')).length === 1
    })
    process.stdout.write(`\nthe link is cut: ${await untilWritable(writing['room-b'], cutAtMs, winner)}\n`)
    await until(
      'the old primary is closed before anybody can reach it',
      20_000,
      async () => (await datastoreOf(rooms, loser.name))?.isClosed,
    )
    // The kubelets of the old room hear nothing of it: only their agents keep what ran there from running on.
    await untilMachinesRunIn(winner.client, winner.name)
    rooms.heal()
    await loser.makeAnew()
    expect(await loser.postgres.query('select id from given_up')).toEqual([])
    // A kine beside which something is written in the moment of its start says an old revision for ever (docs/limits.md).
    for (const writer of writers) writer.stop()
    await loser.startApiServer()
    await untilInSync(rooms)
    await expectNothingLost(winner)
    // Both API servers have the same datastore again.
    await expectNothingLost(loser)
  })

  it('continues in the other room if the primary’s room loses power', async () => {
    const [left, lost] = [rooms.of['room-a'], rooms.of['room-b']]
    await until('both rooms may run', 90_000, async () => {
      const all = await Promise.all(rooms.nodes.nodes.map(async ({ name }) => rooms.roomfence.status(name)))
      return all.every((one) => one !== undefined && one.permitRemainingSeconds > 0)
    })
    const writing = await startWriting()
    recorder.start(lost.name)
    await lost.powerOff()
    const lostAtMs = performance.now()
    process.stdout.write(`\nthe room with the primary is lost: ${await untilWritable(writing['room-a'], lostAtMs, left)}\n`)
    await expectNothingLost(left)
    await until('the scheduler of the other room leads', 60_000, async () => {
      const lease = await left.client.get<Lease>('/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler')
      return lease.spec.holderIdentity?.startsWith(controlNode(left.name))
    })
    process.stdout.write(`its scheduler leads after ${seconds(performance.now() - lostAtMs)}\n`)
    await untilMachinesRunIn(left.client, left.name)
    const { inFreezeMode, timed } = await returnOfMachines(recorder)
    const times = ({ orderedMs, runningMs }: typeof timed): string =>
      `ordered after ${seconds(orderedMs)}, runs after ${seconds(runningMs)}`
    process.stdout.write(`the first VM in freeze mode: ${times(inFreezeMode)}; by the timed proof: ${times(timed)}\n`)
    expect(inFreezeMode.orderedMs).toBeLessThan(timed.orderedMs)
    await expectNothingLost(left)
    const fences = await left.client.list('/apis/roomfence.io/v1/fences')
    expect(fences).toHaveLength(2)
  })

  it('readmits the lost room once its instance is rebuilt', async () => {
    await rooms.of['room-b'].powerOn()
    await rooms.of['room-b'].makeAnew()
    await untilInSync(rooms)
    await expectNothingLost(rooms.of['room-a'])
  })

  // Minutes, where kine has to be started again (docs/limits.md).
  it.runIf(process.env['ROOMFENCE_BLACKOUT'])(
    'recovers from a blackout, although no agent pod can start before an API server answers',
    async () => {
      const [first, second] = [rooms.of['room-a'], rooms.of['room-b']]
      await startWriting()
      await Promise.all([first.powerOff(), second.powerOff()])
      // A kine beside which something is written in the moment of its start says an old revision for ever (docs/limits.md).
      for (const writer of writers) writer.stop()
      // The room with the primary is there for a while before the other one: it can be read, and acknowledges nothing alone.
      await first.powerOn()
      await second.powerOn()
      const backAtMs = performance.now()
      await startWriting()
      process.stdout.write(
        `\nafter a blackout: both API servers are written to ${seconds(performance.now() - backAtMs)} after the second boot\n`,
      )
      await untilInSync(rooms)
      await expectNothingLost(first)
    },
  )

  it.runIf(process.env['ROOMFENCE_BLACKOUT'])(
    'continues in the standby’s room on an operator’s command if only that room returns from a blackout',
    async () => {
      const [back, gone] = [rooms.of['room-b'], rooms.of['room-a']]
      await untilInSync(rooms)
      // The room may have been fenced while it booted. Without its votes, this would be a recovery.
      await until('all nodes vote', 120_000, async () =>
        (await rooms.roomfence.status(controlNode(back.name)))?.members.every(({ standing }) => standing === 'voting'),
      )
      await startWriting()
      await Promise.all([gone.powerOff(), back.powerOff()])
      for (const writer of writers) writer.stop()
      const hostAgents = await back.bootHosts()
      const [host] = rooms.nodes.nodes.filter(({ name }) => name === controlNode(back.name))
      if (!host) throw new Error('no control plane node')
      await until('the host agent answers', 30_000, async () => rooms.roomfence.status(host.name))
      const text = await typeOnHost(host, 'confirm-dead', '--room', gone.name, '--by', 'ada')
      process.stdout.write(`\nafter a blackout, in the room with the standby: ${text}`)
      await until('it is asked whether this instance goes on', 30_000, async () => typeOnHost(host, 'use-datastore', '--by', 'ada'))
      await until('the standby is promoted', 30_000, async () => {
        const [row] = await back.postgres.query<{ readonly isStandby: boolean }>('select pg_is_in_recovery() as "isStandby"')
        return row?.isStandby === false
      })
      await back.startCluster()
      const writer = writeThrough(back.client, 'after-blackout')
      writers.push(writer)
      await until('the API is written to', 60_000, () => writer.acknowledged().length > 5)
      expect(await Promise.all(hostAgents.map(async ({ ended }) => ended))).toEqual(hostAgents.map(() => 'code 0'))
      writer.stop()
      await expectNothingLost(back)
      // Its instance starts as a primary, as it was.
      await gone.powerOn()
      await gone.makeAnew()
      await untilInSync(rooms)
      expect((await datastoreOf(rooms, back.name))?.role).toBe('primary')
      await expectNothingLost(gone)
    },
  )

  it('continues if the standby’s room loses power, even if the primary’s agent crashes during the takeover', async () => {
    const isIn = async (room: ControlRoom): Promise<boolean> => (await datastoreOf(rooms, room.name))?.role === 'primary'
    const [first, second] = [rooms.of['room-a'], rooms.of['room-b']]
    const [left, lost] = (await isIn(first)) ? [first, second] : [second, first]
    const writing = await startWriting()
    const { agents } = rooms.roomfence
    const log = (): string => readFileSync(agents.logFile(controlNode(left.name)), 'utf8')
    const before = log().length
    await lost.powerOff()
    const lostAtMs = performance.now()
    await until('the fence is learned', 60_000, () => /"msg":"epoch \d+: fence"/.test(log().slice(before)), 5)
    await agents.kill(controlNode(left.name))
    await agents.start(controlNode(left.name))
    process.stdout.write(`\nthe room with the standby is lost: ${await untilWritable(writing[left.name], lostAtMs, left)}\n`)
    await expectNothingLost(left)
  })

  it('recovers when the fenced control plane node of the only live room boots', async () => {
    const isOn = (name: string): boolean => rooms.nodes.state().some(({ room, power }) => room === name && power === 'on')
    const left = rooms.of[isOn('room-a') ? 'room-a' : 'room-b']
    const node = controlNode(left.name)
    const writer = writeThrough(left.client, 'alone')
    writers.push(writer)
    await until('its API server is written to', 30_000, () => writer.acknowledged().length > 5)
    await left.powerOff(node)
    await until('the other node of its room has fenced it', 90_000, async () => {
      const members = (await rooms.roomfence.status(`${left.name}-n2`))?.members
      return members?.find((one) => one.node === node)?.standing === 'fenced'
    })
    const bootedAtMs = performance.now()
    await left.powerOn(node)
    const atMs = await until('a write that began after the boot is acknowledged', 90_000, () => writer.firstAfter(bootedAtMs), 20)
    process.stdout.write(`\nthe only control plane node boots: API writable after ${seconds(atMs - bootedAtMs)}\n`)
    await expectNothingLost(left)
  })
})
