/** A node of the demo as the main process sees it: power, pods, and what happened to it. The work is done by the node's supervisor process. */
import { type ChildProcess, fork } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Network } from '../link/network.ts'
import type { StorageDriver } from '../storage/driver.ts'
import type { ResourceConfig } from '../storage/state.ts'
import { belongsToNode, killGroup } from './groups.ts'
import type { NodeEvent, NodeCommand, CommandMessage, Pod, Report, SupervisorConfig } from './messages.ts'
import { type NodePaths, nodePaths } from './paths.ts'
import type { Programs } from './programs.ts'

export type { NodeEvent, Pod } from './messages.ts'

/** One node's host, as a kubelet stand-in uses it. */
export interface NodeHost {
  readonly name: string
  readonly room: string
  readonly bootId: string
  isPowered(): boolean
  /** Whether this node's link to the API server passes traffic now. A kubelet stand-in without it neither reports nor learns. */
  reachesApi(): boolean
  /** Starts the pod's process; resolves when it runs, rejects with the reason when its volume refuses to be opened for writing. */
  startPod(pod: Pod): Promise<void>
  stopPod(uid: string): Promise<void>
  /** Pods whose processes really run on this node now (a stopped process runs). */
  runningPods(): ReadonlySet<string>
}

/** The `terminationGracePeriodSeconds` of the agent's pod. */
const SHUTDOWN_MS = 30_000
const SHUTDOWN_LOOK_MS = 50

export interface DemoNode extends NodeHost {
  readonly paths: NodePaths
  /** The agent's process, while it runs. */
  agentPid(): number | undefined
  /** Cuts the node off the network, then kills everything on it at once. */
  powerOff(): Promise<void>
  /** An orderly shutdown: the agent gets time to exit, and then the power is cut. */
  shutDown(): Promise<void>
  /** Resolves when the node has booted. */
  powerOn(): Promise<void>
  /** Sends a signal to the agent's process group (SIGSTOP: an agent that hangs). */
  signalAgent(signal: NodeJS.Signals): Promise<void>
  /** Ends the agent's process with a signal; it is started again after `awayMs`, or after the usual time if that is longer. */
  endAgent(signal: NodeJS.Signals, awayMs: number): Promise<void>
  /** What happens on this node: boots, resets by the watchdog, ends of pods and agent. Returns how to stop listening. */
  onEvent(listener: (event: NodeEvent) => void): () => void
  /** Ends the node and its supervisor; afterwards no process of it is left. */
  stop(): Promise<void>
}

export interface NodeOptions {
  readonly name: string
  readonly room: string
  readonly directory: string
  readonly programs: Programs
  readonly driver?: StorageDriver | undefined
  readonly network: Network
  readonly resources: readonly ResourceConfig[]
  readonly observerLog: string
  readonly reachesApi: () => boolean
  /** The agent's command line, run on every boot. */
  readonly agentCommand?: readonly string[] | ((paths: NodePaths) => readonly string[])
  readonly agentEnvironment?: Readonly<Record<string, string>>
  readonly agentRestartMs?: number
  readonly bootDelayMs?: number
  /** Whole seconds, 5 by default; `none` for a node without a watchdog. */
  readonly watchdogTimeoutSeconds?: number | 'none'
  readonly vmIntervalMs?: number
}

function supervisorConfig(options: NodeOptions, paths: NodePaths): SupervisorConfig {
  const timeout = options.watchdogTimeoutSeconds ?? 5
  const agentCommand = typeof options.agentCommand === 'function' ? options.agentCommand(paths) : options.agentCommand
  return {
    name: options.name,
    directory: options.directory,
    programs: options.programs,
    driver: options.driver,
    ...(agentCommand === undefined ? {} : { agentCommand }),
    agentEnvironment: options.agentEnvironment ?? {},
    agentRestartMs: options.agentRestartMs ?? 1000,
    bootDelayMs: options.bootDelayMs ?? 2000,
    ...(timeout === 'none' ? {} : { watchdogTimeoutSeconds: timeout }),
    kernel: {
      directory: paths.replicas,
      localSocket: paths.kernelSocket,
      peerSocket: paths.kernelPeerSocket,
      resources: options.resources,
    },
    observerLog: options.observerLog,
    vmIntervalMs: options.vmIntervalMs ?? 50,
  }
}

interface SupervisorLink {
  /** Resolves when the supervisor has done it, rejects with its reason. */
  readonly give: (command: NodeCommand) => Promise<void>
  /** Ends the supervisor; resolves when it and all its processes are gone. */
  readonly end: () => Promise<void>
}

/** The node's supervisor as a process of its own: commands to it, answers and events from it. */
function startSupervisor(
  options: NodeOptions,
  paths: NodePaths,
  { onEvent, onEnd }: { readonly onEvent: (event: NodeEvent) => void; readonly onEnd: () => void },
): SupervisorLink {
  const waiting = new Map<number, { resolve: () => void; reject: (error: Error) => void }>()
  const started = new Set<number>()
  let commands = 0
  const supervisor: ChildProcess = fork(options.programs.supervisor, [JSON.stringify(supervisorConfig(options, paths))], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    execArgv: [],
  })
  supervisor.on('message', (report: Report) => {
    if (report.type === 'event') onEvent(report.event)
    else if (report.type === 'group') started.add(report.pgid)
    else {
      const command = waiting.get(report.id)
      waiting.delete(report.id)
      if (report.error === undefined) command?.resolve()
      else command?.reject(new Error(report.error))
    }
  })
  const hasEnded = (): Error => new Error(`the supervisor of ${options.name} has ended`)
  const gone = new Promise<void>((resolve) => {
    const end = (): void => {
      for (const command of waiting.values()) command.reject(hasEnded())
      waiting.clear()
      onEnd()
      // Normally nothing is left; a supervisor that was killed itself leaves stopped processes where the system has no setpriv.
      for (const pgid of started) if (belongsToNode(pgid, options.directory)) killGroup(pgid)
      resolve()
    }
    supervisor.once('exit', end)
    supervisor.once('error', end)
  })
  return {
    give: (order) =>
      new Promise((resolve, reject) => {
        if (!supervisor.connected) {
          reject(hasEnded())
          return
        }
        const id = commands++
        waiting.set(id, { resolve, reject })
        const message: CommandMessage = { id, order }
        supervisor.send(message)
      }),
    end: () => {
      if (supervisor.connected) supervisor.disconnect()
      return gone
    },
  }
}

interface Seen {
  bootId: string
  isPowered: boolean
  agentPid: number | undefined
  readonly pods: Set<string>
}

function learn(seen: Seen, event: NodeEvent, { network, name }: NodeOptions): void {
  if (event.type === 'booted') {
    seen.bootId = event.bootId
    seen.isPowered = true
    network.restore(name)
  } else if (event.type === 'down') {
    seen.isPowered = false
    seen.agentPid = undefined
    seen.pods.clear()
    // A board that resets sends nothing more, until it has booted.
    network.isolate(name)
  } else if (event.type === 'agentStarted') seen.agentPid = event.pid
  else if (event.type === 'agentExited') seen.agentPid = undefined
  else if (event.type === 'podRunning') seen.pods.add(event.uid)
  else if (event.type === 'podExited') seen.pods.delete(event.uid)
}

/** Starts a node's supervisor; the node is off until `powerOn`. */
export function createNode(options: NodeOptions): DemoNode {
  const paths = nodePaths(options.directory)
  const listeners = new Set<(event: NodeEvent) => void>()
  const seen: Seen = { bootId: '', isPowered: false, agentPid: undefined, pods: new Set() }
  const { give, end } = startSupervisor(options, paths, {
    onEvent: (event) => {
      learn(seen, event, options)
      for (const listener of listeners) listener(event)
    },
    onEnd: () => {
      seen.isPowered = false
      seen.pods.clear()
    },
  })
  const agentRuns = (): boolean => seen.agentPid !== undefined
  const powerOff = (): Promise<void> => {
    // First the network: a machine without power closes no connections.
    options.network.isolate(options.name)
    seen.isPowered = false
    return give({ type: 'powerOff' })
  }
  return {
    name: options.name,
    room: options.room,
    paths,
    get bootId() {
      return seen.bootId
    },
    isPowered: () => seen.isPowered,
    reachesApi: () => seen.isPowered && options.reachesApi(),
    agentPid: () => seen.agentPid,
    startPod: (pod) => give({ type: 'startPod', pod }),
    stopPod: (uid) => give({ type: 'stopPod', uid }),
    runningPods: () => seen.pods,
    powerOff,
    async shutDown() {
      writeFileSync(paths.hostStopping, seen.bootId)
      await give({ type: 'endAgent', signal: 'SIGTERM', awayMs: SHUTDOWN_MS })
      const untilMs = performance.now() + SHUTDOWN_MS
      while (agentRuns() && performance.now() < untilMs) await sleep(SHUTDOWN_LOOK_MS)
      await powerOff()
    },
    powerOn: () => give({ type: 'powerOn' }),
    signalAgent: (signal) => give({ type: 'signalAgent', signal }),
    endAgent: (signal, awayMs) => give({ type: 'endAgent', signal, awayMs }),
    onEvent(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    stop: end,
  }
}
