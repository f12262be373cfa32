/** The API server's datastore has its primary in the room that is lost. */
import { API_SITE } from '../../stand-ins/nodes/rooms.ts'
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import type { Controls, Scenario } from './controls.ts'
import { instanceOf, isServed } from './datastore-stand-in.ts'
import { A, B, bringBack, RECOVERY_TIMEOUT_MS, nodesIn, roomA, untilBack, untilFenced, vmsOn } from './outcomes.ts'

async function run(controls: Controls): Promise<void> {
  const { network, options } = controls.demo
  const lost = instanceOf(options.directory, 'b1')
  const nodes = new Set(nodesIn(controls, B))
  const vms = vmsOn(controls, nodes)
  const isKnown = (): boolean => controls.progress.statuses().get('a1')?.datastore?.isInSync === true
  if (!(await controls.until('the datastore to have every write in both rooms', isKnown, RECOVERY_TIMEOUT_MS))) return
  controls.show('*** the API server goes with room B: its simulated datastore has its primary there')
  lost.setPower(false)
  network.isolate(API_SITE)
  await controls.powerOff(B)
  if (!(await untilFenced(controls, [...nodes]))) return
  const fencedAtMs = monotonicMs()
  if (!(await controls.until('the datastore to go on in room A', () => isServed(options.directory), RECOVERY_TIMEOUT_MS))) return
  network.restore(API_SITE)
  const seconds = ((monotonicMs() - fencedAtMs) / 1_000).toFixed(1)
  controls.show(`the API server is back, ${seconds} s after the fence was seen: its datastore goes on in room A`)
  await untilBack(controls, vms, nodes)
  lost.setPower(true)
  await controls.powerOn(B)
  if (!(await controls.until('the old instance to be closed', () => lost.has('closed'), RECOVERY_TIMEOUT_MS))) return
  controls.show('*** an operator rebuilds the old instance as a standby')
  lost.makeAnew()
  await bringBack(controls, B)
  await controls.until('the datastore to have every write in both rooms again', isKnown, RECOVERY_TIMEOUT_MS)
  if (nodesIn(controls, A).some((node) => controls.fenced().has(node))) controls.wrong('room A is fenced')
}

export const controlPlaneLost: Scenario = {
  description: 'room B loses its power, and the API server’s datastore (a stand-in) has its primary there; room A takes both over',
  untouched: roomA,
  hasDatastore: true,
  run,
}
