/** How many times faster than real time the simulator is: 3+3 nodes with a witness, one core. */
import { runSchedule } from '../run/run.ts'
import { generate } from '../schedule/generate.ts'
import type { Profile, Schedule } from '../schedule/schedule.ts'

const SCHEDULES = 40

/** Schedules of two rooms, in a world of 3+3 nodes. */
function schedulesOf(profile: Profile): readonly Schedule[] {
  const schedules: Schedule[] = []
  for (let seed = 1; schedules.length < SCHEDULES; seed++) {
    const schedule = generate(seed, profile)
    if (schedule.options.nodesOfRooms.length === 2)
      schedules.push({ ...schedule, options: { ...schedule.options, nodesOfRooms: [3, 3], hasWitness: true } })
  }
  return schedules
}

const processorMs = (): number => {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1_000
}

/** @returns virtual time divided by processor time: other work on the machine changes it little. */
export async function benchmarkSimulation(profile: Profile): Promise<number> {
  const schedules = schedulesOf(profile)
  for (const schedule of schedules.slice(0, 3)) await runSchedule(schedule)
  const startMs = processorMs()
  let virtualMs = 0
  for (const schedule of schedules) virtualMs += (await runSchedule(schedule)).virtualMs
  return virtualMs / (processorMs() - startMs)
}
