/** The outcomes that scenarios wait for: a fence, VMs that write again, and nodes that return. */
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import { returningVms, type Controls } from './controls.ts'
import type { Demo } from './setup.ts'

export const A = 'room-a'
export const B = 'room-b'
export const RECOVERY_TIMEOUT_MS = 45_000

/** Nodes to which nothing is done. */
export const roomA = ({ rooms }: Demo): readonly string[] => rooms.nodesOf(A).map(({ name }) => name)
export const everyNode = ({ rooms }: Demo): readonly string[] => [...rooms.nodes.keys()]

export const nodesIn = ({ demo }: Controls, room: string): readonly string[] => demo.rooms.nodesOf(room).map(({ name }) => name)

export const vmsOn = ({ demo }: Controls, nodes: ReadonlySet<string>): ReadonlySet<string> =>
  new Set([...demo.rooms.observer.progress().values()].filter(({ node }) => nodes.has(node)).map(({ vm }) => vm))

export async function untilFenced(controls: Controls, nodes: readonly string[]): Promise<boolean> {
  const isDone = await controls.until(
    `the fence of ${nodes.join(', ')}`,
    () => nodes.every((node) => controls.fenced().has(node)),
    RECOVERY_TIMEOUT_MS,
  )
  controls.moments.set('fence seen', monotonicMs())
  return isDone
}

/** Every VM that was lost and comes back writes on a survivor. */
export async function untilBack(controls: Controls, lost: ReadonlySet<string>, nodes: ReadonlySet<string>): Promise<void> {
  const expected = returningVms(controls, lost)
  const isBack = (vm: string): boolean => {
    const seen = controls.demo.rooms.observer.progress().get(vm)
    return seen !== undefined && !nodes.has(seen.node) && seen.firstAcknowledgedAtMs !== undefined
  }
  const isDone = await controls.until(
    `${expected.length} VMs to write in the other room`,
    () => expected.every(isBack),
    RECOVERY_TIMEOUT_MS,
  )
  if (!isDone) controls.wrong(`not back: ${expected.filter((vm) => !isBack(vm)).join(', ')}`)
}

/** Cuts a room's power, and waits until its VMs write elsewhere. */
export async function loseRoom(controls: Controls, room: string): Promise<void> {
  const nodes = new Set(nodesIn(controls, room))
  const lost = vmsOn(controls, nodes)
  await controls.powerOff(room)
  if (await untilFenced(controls, [...nodes])) await untilBack(controls, lost, nodes)
}

/** Waits until the nodes are Ready and have killed their workloads, as an operator does before an un-fence. */
export async function safeToUnfence(controls: Controls, nodes: readonly string[]): Promise<void> {
  const { demo } = controls
  const isKilled = (node: string): boolean => {
    const own = controls.progress.statuses().get(node)?.containment
    return own?.target === 'kill' && own.isVerified
  }
  await controls.until(
    `the agents of ${nodes.join(', ')} to learn their fence and be harmless`,
    () => nodes.every(isKilled),
    RECOVERY_TIMEOUT_MS,
  )
  const isReady = (name: string): boolean => {
    const node = demo.store.get('nodes', undefined, name) as
      | { status?: { conditions?: readonly { type: string; status: string }[] } }
      | undefined
    return node?.status?.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True') === true
  }
  await controls.until(`${nodes.join(', ')} to be Ready`, () => nodes.every(isReady), RECOVERY_TIMEOUT_MS)
}

export async function bringBack(controls: Controls, room: string): Promise<void> {
  const nodes = nodesIn(controls, room).filter((node) => controls.fenced().has(node))
  await safeToUnfence(controls, nodes)
  controls.unfence(nodes)
  await untilReturned(controls, nodes)
}

export function hasFenceTaint({ demo }: Controls, name: string): boolean {
  const node = demo.store.get('nodes', undefined, name) as { spec?: { taints?: readonly { key: string }[] } } | undefined
  return node?.spec?.taints?.some(({ key }) => key === 'roomfence.io/fenced' || key === 'node.kubernetes.io/out-of-service') === true
}

/** Waits until the nodes are un-fenced, untainted and voting. */
export async function untilReturned(controls: Controls, nodes: readonly string[]): Promise<void> {
  await controls.until(
    `${nodes.join(', ')} to be un-fenced`,
    () => nodes.every((node) => !controls.fenced().has(node)),
    RECOVERY_TIMEOUT_MS,
  )
  controls.moments.set('un-fenced', monotonicMs())
  await controls.until('our taints to be gone', () => nodes.every((node) => !hasFenceTaint(controls, node)), RECOVERY_TIMEOUT_MS)
  const isVoting = (): boolean =>
    [...controls.progress.statuses().values()].some((status) =>
      nodes.every((name) => status.members.some(({ node, standing }) => node === name && standing === 'voting')),
    )
  await controls.until(`${nodes.join(', ')} to vote again`, isVoting, RECOVERY_TIMEOUT_MS)
}

export function sameCopies(controls: Controls, before: ReadonlyMap<string, string>, what: string): void {
  const after = controls.instances()
  for (const [vm, instance] of before) if (after.get(vm) !== instance) controls.wrong(`${vm} was restarted although only ${what}`)
}

export async function allWrite(controls: Controls, vms: Iterable<string>, timeoutMs: number): Promise<void> {
  const expected = [...vms]
  await controls.until(`${expected.length} VMs to write`, () => expected.every((vm) => controls.writing().has(vm)), timeoutMs)
}
