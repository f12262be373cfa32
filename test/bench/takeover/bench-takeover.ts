/** Measures the control plane's outage and the VMs' restart after a room loss, on real PostgreSQL, kine, kube-apiserver and KubeVirt controllers. */
import { readFileSync } from 'node:fs'
import { fencedAtMs, missingFrom, writeThrough } from '../../e2e/takeover/api-writer.ts'
import { returnOfMachines, startMachines, untilMachinesRunIn } from '../../e2e/takeover/moving-vms.ts'
import { controlNode, ROOMS, startRooms, untilInSync } from '../../e2e/takeover/rooms.ts'
import type { Recorder } from '../../e2e/cluster/recorder.ts'
import { allBlocks } from '../../support/page-blocks.ts'
import { until } from '../../support/timing.ts'

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(2)} s`

const PAGE = 'docs/integrations/datastore.md'

/** Runs with the default leader election timings, and with the documented shorter ones. */
export async function benchTakeover(print: (line: string) => void): Promise<void> {
  const blocks = allBlocks(PAGE, readFileSync(PAGE, 'utf8'))
  const shorter = blocks.find(({ text }) => text.startsWith('--leader-elect'))?.text.split(/\s+/)
  if (!shorter) throw new Error(`${PAGE} has no times for leaders`)
  for (const leaderFlags of [[], shorter]) {
    print(`takeover, leaders with ${leaderFlags.join(' ') || 'default times'}:`)
    await loseRoom(leaderFlags, print)
  }
}

async function loseRoom(leaderFlags: readonly string[], print: (line: string) => void): Promise<void> {
  const rooms = await startRooms(leaderFlags)
  const writers = ROOMS.map((room) => writeThrough(rooms.of[room].client, room))
  let recorder: Recorder | undefined
  try {
    await untilInSync(rooms)
    recorder = await startMachines(rooms, { first: 'room-a', next: 'room-b', seenBy: 'room-b' })
    await until('both API servers write', 30_000, () => writers.every((writer) => writer.acknowledged().length > 20))
    recorder.start('room-a')
    const lostAtMs = performance.now()
    await rooms.of['room-a'].powerOff()
    const goneAtMs = performance.now()
    const atMs = await until('the API is writable', 120_000, () => writers[1]?.firstAfter(goneAtMs), 10)
    const fenceAtMs = fencedAtMs(rooms.roomfence.agents.logFile(controlNode('room-b')))
    const missing = await missingFrom(rooms.of['room-b'].client, writers, rooms.of['room-b'].postgres)
    const count = writers.reduce((sum, writer) => sum + writer.acknowledged().length, 0)
    print(
      `  API writable ${seconds(atMs - lostAtMs)} after the power loss of the room with the primary, ${seconds(atMs - fenceAtMs)} after its fence; ` +
        `${missing.length} of ${count} acknowledged writes missing`,
    )
    await untilMachinesRunIn(rooms.of['room-b'].client, 'room-b')
    const { inFreezeMode, timed } = await returnOfMachines(recorder)
    for (const [how, { orderedMs, runningMs }] of [
      ['with freeze mode', inFreezeMode],
      ['by the timed proof', timed],
    ] as const)
      print(`  power loss to the first VM running ${how} ${seconds(runningMs)}, ordered after ${seconds(orderedMs)}`)
    print(`  ${recorder.ranTwice().length} VMs ran twice`)
  } finally {
    recorder?.stop()
    for (const writer of writers) writer.stop()
    await rooms.stop()
  }
}
