/** Scenarios of rolling upgrades, rollbacks and changes of the configuration. */
import { SPOKEN } from '../../../consensus/protocol/formats.ts'
import { setPermit } from './agent-configurations.ts'
import type { Controls, Scenario } from './controls.ts'
import { allWrite, B, RECOVERY_TIMEOUT_MS, everyNode, nodesIn, sameCopies, vmsOn } from './outcomes.ts'
import { installVersion, type Version } from './program.ts'

const SPEAKS: Readonly<Record<Version, number>> = { before: 1, present: SPOKEN.most }
/** The time until a DaemonSet replaces a pod. */
const AWAY_MS = 500
const NEXT_POD_MS = 3_000
const LONGER_PERMIT_MS = 5_000

/** As a DaemonSet's update does it: the agent is ended, and one of the other version starts on its state directory. */
async function install(controls: Controls, node: string, version: Version): Promise<void> {
  controls.show(`*** ${node} gets ${version === 'before' ? 'the version before' : 'the present version'}`)
  installVersion(controls.demo.options, node, version)
  await controls.demo.rooms.nodes.get(node)?.endAgent('SIGTERM', AWAY_MS)
}

async function update(controls: Controls, node: string, version: Version): Promise<void> {
  await install(controls, node, version)
  const hasPermit = (): boolean => {
    const status = controls.progress.statuses().get(node)
    return status !== undefined && (status.formats?.newest ?? 1) === SPEAKS[version] && status.permitRemainingSeconds > 0
  }
  await controls.until(`${node} to speak up to format ${SPEAKS[version]}, and to have a permit`, hasPermit, RECOVERY_TIMEOUT_MS)
}

const isInUse = ({ progress, demo }: Controls, format: number): boolean =>
  progress.statuses().size === demo.rooms.nodes.size &&
  [...progress.statuses().values()].every(({ formats }) => (formats?.inUse ?? 1) === format)

async function updateAndGoBack(controls: Controls): Promise<void> {
  const before = controls.instances()
  const running = controls.writing()
  const all = everyNode(controls.demo)
  const [first = '', ...others] = all
  if (!isInUse(controls, 1)) return controls.wrong('the version before does not use format 1')
  await update(controls, first, 'present')
  await controls.rejected(first, ['raise-format'], 'is not spoken by')
  await update(controls, first, 'before')
  controls.show(`${first} has gone back; now all nodes are updated`)
  for (const node of [first, ...others]) await update(controls, node, 'present')
  const areAllKnown = (): boolean => controls.progress.statuses().get(first)?.formats?.waitsFor.length === 0
  await controls.until(`${first} to hear that all speak format ${SPEAKS.present}`, areAllKnown, RECOVERY_TIMEOUT_MS)
  await controls.command(first, ['raise-format'])
  await controls.until('the newest format to be in use everywhere', () => isInUse(controls, SPEAKS.present), RECOVERY_TIMEOUT_MS)
  await allWrite(controls, running, RECOVERY_TIMEOUT_MS)
  sameCopies(controls, before, 'agents were updated')
  if (controls.fenced().size > 0) controls.wrong('a node was fenced although only its agent was updated')
}

/** The older version cannot read the state. DRBD stays connected, so the node is not fenced, and waits for the right version. */
async function goBackTooLate(controls: Controls): Promise<void> {
  const before = controls.instances()
  const running = controls.writing()
  const [node = ''] = nodesIn(controls, B)
  const there = vmsOn(controls, new Set([node]))
  if (!isInUse(controls, SPEAKS.present)) return controls.wrong('a new cluster does not use the newest format')
  await install(controls, node, 'before')
  const isLogged = (): boolean =>
    controls.progress
      .logged()
      .some((one) => one.node === node && String(one.line['msg']).includes('run the version of roomfence that wrote it'))
  await controls.until(`${node} to say which version it needs`, isLogged, RECOVERY_TIMEOUT_MS)
  await controls.until(`all on ${node} to stand still`, () => [...there].every((vm) => !controls.writing().has(vm)), RECOVERY_TIMEOUT_MS)
  await allWrite(
    controls,
    [...running].filter((vm) => !there.has(vm)),
    RECOVERY_TIMEOUT_MS,
  )
  await update(controls, node, 'present')
  await allWrite(controls, running, RECOVERY_TIMEOUT_MS)
  sameCopies(controls, before, 'an agent of the version before ran for a while')
  if (controls.fenced().size > 0) controls.wrong('a node was fenced although it lives')
}

/** Rolls out a longer permit, one agent at a time. The agreed value changes once, when all have it. */
async function changeTimes(controls: Controls): Promise<void> {
  const before = controls.instances()
  const running = controls.writing()
  const epoch = controls.epoch()
  const nodes = everyNode(controls.demo)
  for (const node of nodes) {
    if (controls.epoch() !== epoch) controls.wrong('the times changed although the configurations still differ')
    controls.show(`*** ${node} gets a configuration with a longer permit`)
    setPermit(controls.demo, node, LONGER_PERMIT_MS)
    await controls.demo.rooms.nodes.get(node)?.endAgent('SIGTERM', AWAY_MS)
    await controls.sleep(NEXT_POD_MS)
  }
  const areInForce = (): boolean =>
    controls.progress.statuses().size === nodes.length &&
    [...controls.progress.statuses().values()].every(({ times }) => times?.inForce.permitMs === LONGER_PERMIT_MS)
  await controls.until('all to go by the longer permit', areInForce, RECOVERY_TIMEOUT_MS)
  await allWrite(controls, running, RECOVERY_TIMEOUT_MS)
  sameCopies(controls, before, 'the times were changed')
  if (controls.fenced().size > 0) controls.wrong('a node was fenced although only its configuration changed')
}

export const updates: Readonly<Record<string, Scenario>> = {
  'update-and-back': {
    description: 'agents of two versions side by side: one node is updated and goes back, then all are, and a newer format comes into use',
    untouched: everyNode,
    hasVersionBefore: true,
    run: updateAndGoBack,
  },
  'back-too-late': {
    description: 'a node is downgraded while a newer format is in use: its workloads pause until it is upgraded again',
    untouched: everyNode,
    run: goBackTooLate,
  },
  'times-changed': {
    description:
      'a configuration with a longer permit is rolled out node by node: nothing changes before all have it, and nobody stands still',
    untouched: everyNode,
    run: changeTimes,
  },
}
