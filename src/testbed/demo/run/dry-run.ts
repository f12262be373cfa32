/** The last steps of docs/install.md: a pulled plug in dry run, arming, and a drill. */
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import { changeSection } from './agent-configurations.ts'
import { type Controls, expectedVms, returningVms, runCommand, type Scenario } from './controls.ts'
import { A, allWrite, B, everyNode, nodesIn, RECOVERY_TIMEOUT_MS } from './outcomes.ts'
import { passDrill } from './planned-work.ts'
import { stretch } from './setup-options.ts'

/** The time until a DaemonSet replaces a pod. */
const AWAY_MS = 500

/** Restarts the agents one by one, as a Helm upgrade does. */
export async function setDryRun(controls: Controls, isDryRun: boolean): Promise<void> {
  const { demo, progress } = controls
  controls.show(`*** the agents restart ${isDryRun ? 'in dry run' : 'armed'}, one by one; commands may fail until that is done`)
  for (const node of everyNode(demo)) {
    changeSection(demo, node, 'isDryRun', isDryRun)
    if (demo.rooms.nodes.get(node)?.isPowered() !== true) continue
    await demo.rooms.nodes.get(node)?.endAgent('SIGTERM', AWAY_MS)
    const isBack = (): boolean => {
      const status = progress.statuses().get(node)
      return status?.isDryRun === isDryRun && status.permitRemainingSeconds > 0
    }
    await controls.until(`the new agent of ${node}`, isBack, RECOVERY_TIMEOUT_MS)
  }
  controls.show(`*** the site is ${isDryRun ? 'in dry run' : 'armed'}`)
}

/** Repeats a command on a node of room A until its output has this text, and checks what it must not say. */
async function expectOutput(controls: Controls, words: readonly string[], wanted: RegExp, unwanted?: RegExp): Promise<void> {
  const [node = ''] = nodesIn(controls, A)
  const untilMs = monotonicMs() + stretch(controls.demo.options, RECOVERY_TIMEOUT_MS)
  const read = async (): Promise<string> => (await runCommand(controls.demo, node, words)).lines.join('\n')
  let text = await read()
  for (; !wanted.test(text) && monotonicMs() < untilMs; text = await read()) await controls.sleep(1_000)
  controls.show(`*** roomfence ${words.join(' ')}`)
  for (const line of text.split('\n')) controls.show(`${node}$ ${line}`)
  if (!wanted.test(text)) controls.wrong(`roomfence ${words.join(' ')} does not say ${wanted}`)
  if (unwanted?.test(text) === true) controls.wrong(`roomfence ${words.join(' ')} says ${unwanted}`)
}

async function rehearse(controls: Controls): Promise<void> {
  const [node = ''] = nodesIn(controls, A)
  const epoch = controls.epoch()
  await expectOutput(controls, ['status'], /(?:May room-[ab] be lost now\? NO\. If armed: Yes\.\n){2}[^]* \d+ protected/, /has no watchdog/)
  await expectOutput(controls, ['check'], /See "6\. Arm"/)
  await controls.rejected(node, ['drill', B, '--for-real'], 'in dry run')
  await controls.powerOff(B)
  await expectOutput(
    controls,
    ['status'],
    /VMs will not restart\. If armed, roomfence would have fenced it/,
    /Nothing to do|confirm-dead|isDryRun|if room-b were lost/,
  )
  await controls.rejected(node, ['confirm-dead', '--room', B], 'in dry run')
  await controls.powerOn(B)
  await allWrite(controls, returningVms(controls, new Set(expectedVms(controls))).filter(isAlways(controls)), RECOVERY_TIMEOUT_MS)
  // The closing timeline must not take the drill's fence for that of this loss.
  controls.moments.delete('power loss')
  if (controls.epoch() !== epoch) controls.wrong('the loss in dry run took an epoch')
  await setDryRun(controls, false)
  await expectOutput(controls, ['explain'], /room-b was lost in dry run[^]*restart ordered after/)
  await expectOutput(controls, ['status'], /May room-a be lost now\? Yes\.\nMay room-b be lost now\? Yes\./)
  if (controls.demo.store.list('fences').length > 0) controls.wrong('arming executed the loss in dry run')
  await passDrill(controls)
}

/** Without a fence, KubeVirt restarts only these by itself. */
const isAlways =
  ({ demo }: Controls) =>
  (name: string): boolean =>
    demo.vms.some((vm) => vm.name === name && vm.runStrategy === 'Always')

export const dryRun: Scenario = {
  description: 'room B loses its power in dry run, and nothing restarts; it returns, the site is armed, and a drill passes',
  isDryRun: true,
  hasFreezeMode: false,
  run: rehearse,
}
