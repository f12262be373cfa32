/** Mistakes and leftovers of administration, which must neither stop a healthy VM nor block a failover. */
import { randomBytes, randomUUID } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { keyFileOf, setKubeletDirectory } from './agent-configurations.ts'
import { type Controls, type Scenario, switchHosts } from './controls.ts'
import {
  allWrite,
  B,
  bringBack,
  RECOVERY_TIMEOUT_MS,
  everyNode,
  loseRoom,
  nodesIn,
  roomA,
  safeToUnfence,
  sameCopies,
  untilBack,
  untilReturned,
  vmsOn,
} from './outcomes.ts'

/** Longer than a permit, and than a single node may be silent. */
const OBSERVE_MS = 9_000

const conditionOn = ({ progress }: Controls, node: string, wanted: string) =>
  progress
    .statuses()
    .get(node)
    ?.conditions.find(({ id }) => id === wanted)

const untilReported = (controls: Controls, node: string, id: string): Promise<boolean> =>
  controls.until(`${node} to report ${id}`, () => conditionOn(controls, node, id) !== undefined, RECOVERY_TIMEOUT_MS)

/** No node may be fenced or reset, and no VM restarted. */
async function harmless(controls: Controls, what: string, work: () => Promise<unknown>): Promise<void> {
  const [before, running] = [controls.instances(), controls.writing()]
  await work()
  await allWrite(controls, running, RECOVERY_TIMEOUT_MS)
  sameCopies(controls, before, what)
  if (controls.fenced().size > 0) controls.wrong(`a node was fenced although only ${what}`)
  if (controls.progress.logged().some(({ line }) => String(line['msg']).startsWith('REBOOTING')))
    controls.wrong(`a node tried to reset itself although only ${what}`)
}

async function rotateKey(controls: Controls): Promise<void> {
  const key = randomBytes(48).toString('base64')
  const deliver = (nodes: readonly string[]): void => {
    controls.show(`*** the new key reaches ${nodes.join(', ')}`)
    for (const node of nodes) writeFileSync(keyFileOf(controls.demo, node), key)
  }
  deliver(roomA(controls.demo))
  await untilReported(controls, 'a1', 'KeyRotationPending')
  await controls.sleep(OBSERVE_MS)
  deliver(nodesIn(controls, B))
  await controls.until('the rotation to end', () => !conditionOn(controls, 'a1', 'KeyRotationPending'), RECOVERY_TIMEOUT_MS)
}

async function blindNode(controls: Controls): Promise<void> {
  const directory = join(controls.demo.options.directory, 'other-kubelet')
  mkdirSync(join(directory, 'pods'), { recursive: true })
  await harmless(controls, 'an agent could not see its pods', async () => {
    controls.show('*** the agent of b1 restarts with a wrong kubelet directory')
    setKubeletDirectory(controls.demo, 'b1', directory)
    await controls.demo.rooms.nodes.get('b1')?.endAgent('SIGTERM', 500)
    await untilReported(controls, 'b1', 'ContainmentBlind')
    await controls.sleep(OBSERVE_MS)
  })
  const lost = vmsOn(controls, new Set(['b1']))
  controls.show('*** b1 loses its power')
  await switchHosts(controls.demo, ['b1'], 'powerOff')
  const hasNoProof = (): boolean =>
    controls.progress
      .statuses()
      .get('a1')
      ?.proofs.some(({ node, isProved, readyInSeconds }) => node === 'b1' && !isProved && readyInSeconds === null) === true
  await controls.until('a1 to report that b1 gives no timed proof', hasNoProof, RECOVERY_TIMEOUT_MS)
  await controls.command('a1', ['confirm-dead', '--node', 'b1'])
  await untilBack(controls, lost, new Set(['b1']))
}

async function oldFence(controls: Controls): Promise<void> {
  controls.show('*** an earlier installation has left its fence-1')
  const spec = { epoch: 1, clusterId: randomUUID(), nodes: ['a1'], rooms: [], reason: 'a drill', dryRun: false }
  controls.demo.store.create('fences', { metadata: { name: 'fence-1' }, spec })
  await loseRoom(controls, B)
}

async function fencedTwice(controls: Controls): Promise<void> {
  const nodes = nodesIn(controls, B)
  await loseRoom(controls, B)
  await controls.powerOn(B)
  await bringBack(controls, B)
  await loseRoom(controls, B)
  await controls.powerOn(B)
  await safeToUnfence(controls, nodes)
  controls.unfence(nodes)
  const isWaiting = (node: string): boolean =>
    controls.progress
      .statuses()
      .get('a1')
      ?.returns.some((one) => one.node === node && one.step === 'wait') === true
  await controls.until('status to report the back-off', () => nodes.every(isWaiting), RECOVERY_TIMEOUT_MS)
  controls.show(`status on a1: ${conditionOn(controls, 'a1', 'AwaitingUnfence')?.next}`)
  await controls.command('a1', ['unfence', '--node', nodes.join(','), '--force'])
  await untilReturned(controls, nodes)
}

export const adminErrors: Readonly<Record<string, Scenario>> = {
  'key-rotation': {
    description: 'a new heartbeat key reaches one room long before the other: nothing is fenced',
    untouched: everyNode,
    run: (controls) => harmless(controls, 'the key was rotated', () => rotateKey(controls)),
  },
  'blind-node': {
    description: 'an agent cannot see its pods: it reports that and does not reset its node, which then gives no timed proof',
    untouched: roomA,
    run: blindNode,
  },
  'old-fence': {
    description: 'a Fence of an earlier installation has the name of the next one: room B fails over all the same',
    untouched: roomA,
    run: oldFence,
  },
  'fenced-twice': {
    description: 'room B is lost twice: its second un-fence waits for a back-off, and status prints the command that skips it',
    untouched: roomA,
    run: fencedTwice,
  },
}
