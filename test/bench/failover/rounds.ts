/** The rounds: the same power loss, handled by roomfence, by an immediate script, by an operator's taint, or not at all. */
import type { ApiObject } from '../../support/api-client.ts'
import { nodesPath, type Pod, podsPath } from '../../e2e/cluster/api/objects.ts'
import { KUBEVIRT_VERSION } from '../../e2e/cluster/control-plane/kubevirt.ts'
import { startRecorder } from '../../e2e/cluster/recorder.ts'
import { sleep, until } from '../../support/timing.ts'
import { startShippedRoomfence } from '../shipped-roomfence.ts'
import { burst, removal } from '../burst/burst.ts'
import { callsBetween, kubernetesCalls, processCost } from './agent-cost.ts'
import { type Bed, dead, living, NODES_PER_ROOM } from './bench-bed.ts'
import type { FailoverBenchOptions, Round } from './options.ts'
import { startRecording } from './recoveries.ts'
import type { RoundResult } from './bench-table.ts'

export interface MeasuredRound extends RoundResult {
  readonly ranTwice: readonly string[]
  /** Why roomfence is not done, undefined when it is or was not asked. */
  readonly unfinished: string | undefined
  /** Lines that explain this round. */
  readonly notes: readonly string[]
}

interface Fence extends ApiObject {
  readonly status?: {
    readonly phase: string
    readonly message: string
    readonly carriedOutBy: string
    readonly nodes: readonly { readonly name: string; readonly proof: string }[]
  }
}

/** What a round does about the dead room; the bench measures. */
interface Answer {
  readonly notes: () => Promise<readonly string[]>
  /** Looked at after the workloads are back, too: undefined when nothing is left to do. */
  readonly unfinished: (sinceMs: number) => Promise<string | undefined>
  /** Called over and over. */
  readonly act: (notReady: ReadonlyMap<string, number>, sinceMs: number) => Promise<void>
  readonly stop: () => Promise<void>
}

const PRINT_EVERY_MS = 10_000
const LOOK_EVERY_MS = 250
const OUT_OF_SERVICE = 'node.kubernetes.io/out-of-service=nodeshutdown:NoExecute'
const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`

const nothing: Answer = {
  notes: async () => ['nothing was done; the default tolerations (300 s) and controller-manager flags are in force'],
  unfinished: async () => undefined,
  act: async () => {},
  stop: async () => {},
}

/** The manual procedure of the Kubernetes documentation, without any time for inspection. */
const taintByHand = (bed: Bed): Answer => {
  const tainted = new Map<string, number>()
  return {
    ...nothing,
    act: async (notReady, sinceMs) => {
      const wanted = [...notReady.keys()].filter((name) => !tainted.has(name))
      if (wanted.length === 0) return
      for (const name of wanted) tainted.set(name, sinceMs)
      await bed.controlPlane.kubectl('taint', 'nodes', ...wanted, OUT_OF_SERVICE)
    },
    notes: async () => [
      `kubectl taint nodes NODE ${OUT_OF_SERVICE}, put on by a script the moment Kubernetes called the node NotReady:`,
      ...[...tainted].map(([name, atMs]) => `${name} after ${seconds(atMs)}`),
      'by hand: an operator has to see it and be sure that the node is off; nothing here proved it. After a cut link the same taint starts everything twice.',
    ],
  }
}

const AT_ONCE = 16

/** The time that the control plane itself needs, without detection or proof. */
const atOnce = ({ controlPlane, deadNodes }: Bed): Answer => {
  const { client, url, caPem, adminToken } = controlPlane
  let isDone = false
  return {
    ...nothing,
    act: async () => {
      if (isDone) return
      isDone = true
      await controlPlane.kubectl('taint', 'nodes', ...deadNodes, 'node.kubernetes.io/out-of-service=floor:NoSchedule')
      const pods = (await client.list<Pod>(podsPath())).filter(({ spec }) => deadNodes.includes(spec.nodeName ?? ''))
      const isOfVm = ({ metadata }: Pod): boolean => metadata.labels?.['kubevirt.io'] === 'virt-launcher'
      const calls = [...pods.filter(isOfVm), ...pods.filter((pod) => !isOfVm(pod))].map(({ metadata }) => removal(metadata))
      await burst({ access: { url, caPem, token: adminToken }, calls, concurrency: AT_ONCE })
    },
    notes: async () => [
      `a script taints the nodes at once (NoSchedule) and deletes all pods there by force, VMs first, ${AT_ONCE} at a time`,
    ],
  }
}

const byRoomfence = async (bed: Bed, { waveSize, waveGate, profile }: FailoverBenchOptions): Promise<Answer> => {
  const roomfence = await startShippedRoomfence(bed.controlPlane, bed.nodes, living, {
    profiles: profile,
    failover: { waveSize, waveReadinessGate: waveGate },
  })
  const survivors = bed.nodes.nodes.flatMap(({ name, room }) => (room === living ? [name] : []))
  const callsOf = async (name: string): Promise<ReadonlyMap<string, number>> => kubernetesCalls((await roomfence.metrics(name)) ?? '')
  const costOf = (name: string) => processCost(roomfence.agents.program(name)?.pid ?? 0)
  const before = new Map<
    string,
    { readonly calls: ReadonlyMap<string, number>; readonly cpuSeconds: number; readonly residentMb: number }
  >()
  for (const name of survivors) before.set(name, { calls: await callsOf(name), ...costOf(name) })
  const fence = async (): Promise<Fence | undefined> => (await bed.controlPlane.client.list<Fence>('/apis/roomfence.io/v1/fences')).at(-1)
  // its definition is a minute old at most: the API server answers 429 until it is ready to keep them
  await until('the API server keeps Fence objects', 60_000, async () => fence().then(() => true))
  let finishedMs: number | undefined
  return {
    act: async () => {},
    unfinished: async (sinceMs) => {
      const ends = roomfence.agents.unexpectedEnds()
      if (ends.length > 0) return `an agent ended: ${ends.map(({ node, ended }) => `${node} ${ended}`).join(', ')}`
      const status = (await fence())?.status
      if (status?.phase === 'Finished') finishedMs ??= sinceMs
      return status?.phase === 'Finished' ? undefined : `its fence is ${status?.phase ?? 'not there'}: ${status?.message ?? ''}`
    },
    notes: async () => {
      const status = (await fence())?.status
      const proofs = [...new Set(status?.nodes.map(({ proof }) => proof))].join(', ')
      const lines = [
        `proof: ${proofs}; finished after ${finishedMs === undefined ? '-' : seconds(finishedMs)}; carried out by ${status?.carriedOutBy ?? '-'}`,
      ]
      // Metrics are five seconds old at most.
      await sleep(6_000)
      for (const name of survivors) {
        const known = before.get(name)
        const now = costOf(name)
        const calls = callsBetween(known?.calls ?? new Map(), await callsOf(name))
        lines.push(
          `agent of ${name}: ${known?.residentMb ?? 0} MB before, ${now.residentMb} MB after, ${now.peakMb} MB at most;` +
            ` ${(now.cpuSeconds - (known?.cpuSeconds ?? 0)).toFixed(1)} s of processor; API calls ${calls}`,
        )
      }
      return lines
    },
    stop: async () => roomfence.stop(),
  }
}

const answers: Readonly<Record<Round, (bed: Bed, options: FailoverBenchOptions) => Answer | Promise<Answer>>> = {
  roomfence: byRoomfence,
  floor: atOnce,
  taint: taintByHand,
  kubernetes: () => nothing,
}

const PROGRAMS = ['kube-apiserver', 'etcd', 'kube-controller-manager', 'kube-scheduler', 'virt-controller', 'virt-api']

const cpuSecondsOf = ({ controlPlane }: Bed): ReadonlyMap<string, number> =>
  new Map([
    ...PROGRAMS.map((name) => [name, processCost(controlPlane.program(name).pid).cpuSeconds] as const),
    ['this benchmark with its simulated nodes', processCost(process.pid).cpuSeconds],
  ])

/** Leaves the cluster as it found it. */
export const runRound = async (
  bed: Bed,
  round: Round,
  options: FailoverBenchOptions,
  print: (line: string) => void,
): Promise<MeasuredRound> => {
  const { client } = bed.controlPlane
  const { vms, capMinutes } = options
  const namespace = await bed.makeWorkloads(round, vms)
  const answer = await answers[round](bed, options)
  const recorder = await startRecorder(client, bed.nodes, namespace)
  const recording = await startRecording(client, namespace, new Set(bed.deadNodes))
  try {
    const cpuBefore = cpuSecondsOf(bed)
    recorder.start(dead)
    const lost = recording.start()
    await bed.nodes.powerOff({ room: dead })
    print(`  power off: ${dead}, ${NODES_PER_ROOM} nodes, ${lost} workloads`)
    const capMs = capMinutes * 60_000
    let printedAtMs = 0
    let unfinished: string | undefined
    for (;;) {
      const nowMs = recording.sinceMs()
      await answer
        .act(recording.notReady(), nowMs)
        .catch((error: unknown) => print(`  ${error instanceof Error ? error.message : String(error)}`))
      const recoveries = recording.recoveries()
      const running = recoveries.filter(({ runningMs }) => runningMs !== undefined).length
      const isBack = running === lost
      unfinished = isBack || nowMs > capMs ? await answer.unfinished(nowMs) : 'not all workloads are back'
      if ((isBack && unfinished === undefined) || nowMs > capMs) break
      if (nowMs - printedAtMs > PRINT_EVERY_MS) {
        printedAtMs = nowMs
        const ordered = recoveries.filter(({ orderedMs }) => orderedMs !== undefined).length
        print(
          `  ${seconds(nowMs)}: old pods gone ${ordered}/${lost}, running again ${running}/${lost}, nodes NotReady ${recording.notReady().size}/${NODES_PER_ROOM}`,
        )
      }
      await sleep(LOOK_EVERY_MS)
    }
    const watchedMs = recording.sinceMs()
    const cpu = [...cpuSecondsOf(bed)].map(([name, now]) => `${name} ${(now - (cpuBefore.get(name) ?? 0)).toFixed(1)}`)
    const notReady = [...recording.notReady()].map(([name, atMs]) => `${name} ${seconds(atMs)}`)
    const killed = recorder.killed()
    const putBack = recorder.putOnDeadNodes()
    return {
      round,
      recoveries: recording.recoveries(),
      watchedMs,
      ranTwice: recorder.ranTwice(),
      unfinished,
      notes: [
        ...(await answer.notes()),
        `Kubernetes called the nodes NotReady after: ${notReady.join(', ') || 'not yet'}`,
        ...(killed.length === 0 ? [] : [`pods on living nodes deleted meanwhile: ${killed.join(', ')}`]),
        ...(putBack.length === 0 ? [] : [`pods put on dead nodes: ${putBack.join(', ')}`]),
        `seconds of CPU in ${seconds(watchedMs)}: ${cpu.join(', ')}`,
      ],
    }
  } finally {
    recorder.stop()
    recording.stop()
    await answer.stop()
  }
}

export const versionsOf = async (bed: Bed): Promise<string> => {
  const { client } = bed.controlPlane
  const kubernetes = await client.get<{ gitVersion: string }>('/version')
  return `Kubernetes ${kubernetes.gitVersion}, KubeVirt ${KUBEVIRT_VERSION} (${(await client.list(nodesPath())).length} simulated nodes)`
}
