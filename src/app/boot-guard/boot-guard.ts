/**
 * `roomfence boot-guard`, a unit of the host that is there before the kubelet. After a boot the kubelet starts what is still bound to its node, the agent
 * among it and in no order: what starts before the agent would write without a permit. The guard holds such pods from their first moment, until the agent
 * says that it has taken over. It needs no key and no API server. Adapter shell.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as z from 'zod/mini'
import { controlOf } from '../../domain/containment/pod-host.ts'
import type { ProcessControl } from '../../domain/containment/process-control.ts'
import { foldersOfPods, FolderWatch } from '../../domain/containment/watch-folders.ts'
import { type Workload, WorkloadFinder } from '../../domain/containment/workloads.ts'
import { readServing } from '../../domain/containment/serving-file.ts'
import { decodeStateFile } from '../../lib/disk/state-file.ts'
import type { BootGuardSettings } from './host-files.ts'
import { endHold, guardedBootFile, heldBootFile, isOfThisBoot, noteThisBoot } from './host-safeguards.ts'

export interface AgentAnswer {
  readonly isDryRun: boolean
  /** The host agent sees no pods, and takes nothing over. */
  readonly isOnHost: boolean
}

export interface BootGuardOptions {
  readonly settings: BootGuardSettings
  /** Undefined while no agent answers on its control socket. */
  readonly askAgent: () => Promise<AgentAnswer | undefined>
  /** Prints to the console, which may be an operator's only view of the node. */
  readonly print: (line: string) => void
  /** The kubelet may start now. */
  readonly onReady: () => void
  readonly signal: AbortSignal
  /** How often the members are asked whether any agent runs. */
  readonly probeEveryMs?: number
}

export type GuardEnd = 'nothing-to-guard' | 'taken-over' | 'released' | 'abandoned' | 'stopped'

const LOOK_EVERY_MS = 250
const ASK_EVERY_MS = 250
const PRINT_EVERY_MS = 60_000
const PROBE_EVERY_MS = 60_000
const PROBES_UNTIL_ABANDONED = 10

const releaseFile = (stateDirectory: string): string => join(stateDirectory, 'boot-guard', 'released')

export async function runBootGuard({
  settings,
  askAgent,
  print,
  onReady,
  signal,
  probeEveryMs = PROBE_EVERY_MS,
}: BootGuardOptions): Promise<GuardEnd> {
  const { stateDirectory } = settings
  const program = join(stateDirectory, 'boot-guard')
  const howToRelease = `To let them run without it, at your own risk: ${program}/node ${program}/roomfence.mjs boot-guard --release`
  const isFirstStart = !isOfThisBoot(guardedBootFile(stateDirectory))
  await noteThisBoot(guardedBootFile(stateDirectory))
  const membership = membershipOf(stateDirectory)
  if (membership === 'none') {
    print(`nothing to guard: ${stateDirectory} holds no membership`)
    onReady()
    return 'nothing-to-guard'
  }
  // A release is valid for one boot.
  rmSync(releaseFile(stateDirectory), { force: true })
  const pods = await HeldPods.open(settings, isFirstStart)
  const watch = new FolderWatch()
  let isOver = false
  let agent: AgentAnswer | undefined
  // Runs concurrently, so that a slow agent cannot delay the freezing of new pods.
  const ask = async (): Promise<void> => {
    agent = await askPod(askAgent)
    setTimeout(() => isOver || agent !== undefined || void ask(), ASK_EVERY_MS)
  }
  void ask()
  let vainProbes = 0
  const probing = setInterval(() => {
    void isNoAgentRunning(memberAddresses(stateDirectory)).then((isNone) => (vainProbes = isNone ? vainProbes + 1 : 0))
  }, probeEveryMs)
  print(`pods with shared storage are held until this node's agent has taken over. ${howToRelease}`)
  onReady()
  try {
    let printAtMs = performance.now() + PRINT_EVERY_MS
    while (!signal.aborted) {
      if (agent !== undefined) {
        // An agent in dry run never resumes pods.
        if (agent.isDryRun) await pods.release()
        print(`the agent has taken over${agent.isDryRun ? ' in dry run: all pods are released' : ''}`)
        return 'taken-over'
      }
      if (existsSync(releaseFile(stateDirectory))) {
        await pods.release()
        print('released by an operator: pods run without a permit until the agent comes')
        return 'released'
      }
      if (vainProbes >= PROBES_UNTIL_ABANDONED) {
        await pods.release()
        print('every member is reachable and none runs an agent: the pods are released, and nothing protects them')
        return 'abandoned'
      }
      const begun = await pods.hold()
      for (const { podUid } of begun) print(`pod ${podUid} is held: the agent has not taken over yet`)
      if (performance.now() >= printAtMs && pods.count() > 0) {
        print(`pods held: ${pods.count()}. This node's agent does not answer: is its pod running? ${howToRelease}`)
        printAtMs = performance.now() + PRINT_EVERY_MS
      }
      await watch.next(await foldersOfPods(settings), LOOK_EVERY_MS)
    }
    // The host is shutting down or the unit is restarting. The pods stay held for the agent.
    return 'stopped'
  } finally {
    clearInterval(probing)
    isOver = true
    watch.stop()
  }
}

const askPod: (askAgent: BootGuardOptions['askAgent']) => Promise<AgentAnswer | undefined> = async (askAgent) => {
  const answer = await askAgent()
  return answer?.isOnHost === true ? undefined : answer
}

/** Pods that already run are left alone: the guard was started on a running node, where the agent is responsible. */
class HeldPods {
  readonly #stateDirectory: string
  readonly #control: ProcessControl
  readonly #finder: WorkloadFinder
  readonly #running = new Set<string>()
  readonly #held = new Map<string, Workload>()

  private constructor(settings: BootGuardSettings, serving: ReadonlySet<string>) {
    this.#stateDirectory = settings.stateDirectory
    this.#control = controlOf(settings)
    this.#finder = new WorkloadFinder({ ...settings, isServing: (podUid) => serving.has(podUid) })
  }

  static async open(settings: BootGuardSettings, isFirstStart: boolean): Promise<HeldPods> {
    const pods = new HeldPods(settings, new Set(await readServing(settings.stateDirectory)))
    await pods.#control.survey()
    for (const workload of await pods.#workloads())
      if ((await pods.#control.whyNotGone(workload)) !== undefined) pods.#running.add(workload.podUid)
    if (isFirstStart && pods.#running.size === 0) await noteThisBoot(heldBootFile(settings.stateDirectory))
    return pods
  }

  count(): number {
    return this.#held.size
  }

  /** Freezes all workloads, and returns the newly held ones. */
  async hold(): Promise<readonly Workload[]> {
    const found = (await this.#workloads()).filter(({ podUid }) => !this.#running.has(podUid))
    if (found.length > 0) await this.#control.survey()
    // Freeze every time, because the kubelet may have recreated the cgroup.
    for (const workload of found) await this.#control.pause(workload).catch(() => undefined)
    const begun = found.filter(({ podUid }) => !this.#held.has(podUid))
    this.#held.clear()
    for (const workload of found) this.#held.set(workload.podUid, workload)
    return begun
  }

  async release(): Promise<void> {
    await endHold(this.#stateDirectory)
    await this.#control.survey()
    for (const workload of this.#held.values()) await this.#control.resume(workload)
  }

  /** The directory does not exist before the kubelet's first start. */
  #workloads(): Promise<readonly Workload[]> {
    return this.#finder.find().catch(() => [])
  }
}

/** `roomfence boot-guard --release`. Resolves when the guard has seen it, or does not run. */
export async function releaseHeld(
  { stateDirectory }: BootGuardSettings,
  { askAgent, print }: Pick<BootGuardOptions, 'askAgent' | 'print'>,
): Promise<boolean> {
  if ((await askPod(askAgent)) !== undefined) {
    print('the agent of this node runs and has taken over: only it can release pods. "roomfence status" says what it waits for')
    return false
  }
  const file = releaseFile(stateDirectory)
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, '')
  await sleep(2 * LOOK_EVERY_MS)
  print('the boot guard has released the pods; it will hold them again after the next boot')
  return true
}

// Reads this node's membership from its state file.

/** Minimal, because an older guard must read a newer agent's state. */
const schema = z.object({ durable: z.nullish(z.object({ membership: z.nullish(z.looseObject({})) })) })

export type KnownMembership = 'none' | 'known' | 'damaged'

/** A damaged state also holds the pods, as the inert agent will. */
function membershipOf(stateDirectory: string): KnownMembership {
  const at = (ending: string): string => join(stateDirectory, 'protocol', `protocol.${ending}`)
  let bytes: Buffer
  try {
    bytes = readFileSync(at('state'))
  } catch (error) {
    const isGone = (error as NodeJS.ErrnoException).code === 'ENOENT'
    return isGone && !existsSync(at('exists')) && !existsSync(at('previous')) ? 'none' : 'damaged'
  }
  const decoded = decodeStateFile(bytes)
  if (!decoded.isSound) return 'damaged'
  const read = schema.safeParse(decoded.value)
  if (!read.success) return 'damaged'
  return read.data.durable?.membership ? 'known' : 'none'
}

const address = z.object({ host: z.string(), port: z.int() })
export type PeerAddress = z.output<typeof address>

const membersSchema = z.object({
  incarnation: z.string(),
  durable: z.object({
    killedEpoch: z.int(),
    freedEpoch: z.int(),
    membership: z.object({
      epoch: z.int(),
      members: z.array(z.object({ incarnation: z.string(), standing: z.string(), lastFence: z.int(), addresses: z.array(address) })),
    }),
  }),
})

/** The heartbeat addresses of all members. Empty if they cannot be read, or if this node is fenced, has consented or is in quarantine. */
export function memberAddresses(stateDirectory: string): readonly PeerAddress[] {
  try {
    const decoded = decodeStateFile(readFileSync(join(stateDirectory, 'protocol', 'protocol.state')))
    const { incarnation, durable } = membersSchema.parse(decoded.isSound ? decoded.value : undefined)
    const { members, epoch } = durable.membership
    const own = members.find((member) => member.incarnation === incarnation && member.standing !== 'fenced')
    const isFree = own !== undefined && own.lastFence <= Math.max(0, durable.freedEpoch) && durable.killedEpoch <= epoch
    return isFree ? members.flatMap(({ addresses }) => addresses) : []
  } catch {
    return []
  }
}

// Finds out that no agent runs anywhere, as after an uninstallation. Then nobody can fence this node or start its pods elsewhere.

const ANSWER_TIMEOUT_MS = 1_000

/** Silence proves nothing: the host must answer that its heartbeat port is closed. */
async function isPortClosed({ host, port }: PeerAddress): Promise<boolean> {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4')
  const signal = AbortSignal.timeout(ANSWER_TIMEOUT_MS)
  try {
    socket.connect(port, host)
    await once(socket, 'connect', { signal })
    socket.send('')
    await once(socket, 'message', { signal })
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ECONNREFUSED'
  } finally {
    socket.close()
  }
}

const isNoAgentRunning = async (addresses: readonly PeerAddress[]): Promise<boolean> =>
  addresses.length > 0 && (await Promise.all(addresses.map(isPortClosed))).every(Boolean)
