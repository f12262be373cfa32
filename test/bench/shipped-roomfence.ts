/** roomfence on a test's control plane as the image runs it: the bundle with its compile cache, and Node's flags. */
import { join } from 'node:path'
import type { ControlPlane } from '../e2e/cluster/control-plane/start.ts'
import type { FakeNodes } from '../e2e/cluster/nodes/fake-nodes.ts'
import { type Roomfence, startRoomfence } from '../e2e/cluster/roomfence.ts'
import { imageFlags } from '../support/image-flags.ts'
import { sleep, stretched } from '../support/timing.ts'
import { buildProgram } from './node/shipped-agent.ts'

const SETTLED_MS = 15_000

interface ShippedOptions {
  /** Where each agent leaves a profile of its processor time when it is ended by SIGTERM. */
  readonly profiles?: string | undefined
  /** What differs from the shipped configuration of `failover`. */
  readonly failover?: Readonly<Record<string, unknown>>
}

export const startShippedRoomfence = async (
  controlPlane: ControlPlane,
  nodes: FakeNodes,
  preferredRoom: string,
  { profiles, failover }: ShippedOptions = {},
): Promise<Roomfence> => {
  const profiling = profiles === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${profiles}`]
  const program = await buildProgram(join(controlPlane.keeper.directory, 'bundle'), imageFlags())
  const run = [process.execPath, ...profiling, ...program] as const
  const ofNodes = async () => () => ({ server: controlPlane.url, configuration: { failover: { drbdDrivers: [], ...failover } } })
  const roomfence = await startRoomfence(controlPlane, nodes, preferredRoom, { run, ...(failover !== undefined && { ofNodes }) })
  // The timed proof needs every watchdog statement to be acked first.
  await sleep(stretched(SETTLED_MS))
  if (profiles === undefined) return roomfence
  const stop = async (): Promise<void> => {
    // A node that loses its power writes no profile.
    await roomfence.agents.stop()
    await roomfence.stop()
  }
  return { ...roomfence, stop }
}
