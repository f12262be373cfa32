/** The actions and waits of a scenario. Every wait has a timeout. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fenceId, UNFENCE_ANNOTATION } from '../../../domain/failover/fence/names.ts'
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import { type AgentStatus, type Progress, writingNow } from './progress.ts'
import { stretch } from './setup-options.ts'
import type { Demo } from './setup.ts'

export interface Controls {
  readonly demo: Demo
  readonly progress: Progress
  /** The expectations that failed. */
  readonly wrongs: string[]
  /** Named moments for the timeline, on the demo's clock. */
  readonly moments: Map<string, number>
  readonly show: (text: string) => void
  readonly sleep: (ms: number) => Promise<void>
  readonly until: (what: string, condition: () => boolean, timeoutMs: number) => Promise<boolean>
  readonly powerOff: (room: string) => Promise<void>
  readonly powerOn: (room: string) => Promise<void>
  readonly unfence: (nodes: readonly string[]) => void
  readonly confirmDead: (nodes: readonly string[]) => void
  /** Runs a roomfence command on a node, answers its prompts and shows its output. A failure fails the scenario. */
  readonly command: (node: string, words: readonly string[], typed?: string) => Promise<void>
  /** Runs a command that must be rejected with these words. */
  readonly rejected: (node: string, words: readonly string[], reason: string) => Promise<void>
  /** Nodes that a majority's newest epoch fences. */
  readonly fenced: () => ReadonlySet<string>
  readonly withStanding: (standing: 'fenced' | 'observing' | 'voting') => ReadonlySet<string>
  readonly epoch: () => number
  readonly wrong: (text: string) => void
  /** VMs that write now: a record of each was acknowledged within the last second. */
  readonly writing: () => ReadonlySet<string>
  readonly instances: () => ReadonlyMap<string, string>
}

export interface Scenario {
  readonly description: string
  readonly run: (controls: Controls) => Promise<void>
  /** Nodes that the scenario does not affect. No VM may stop there. */
  readonly untouched?: (demo: Demo) => readonly string[]
  /** The minimum number of VMs that the scenario needs. */
  readonly minVms?: number
  /** The agents start as an older version that supports only format 1. */
  readonly hasVersionBefore?: boolean
  /** The agents start in dry run. */
  readonly isDryRun?: boolean
  /** True by default. */
  readonly hasFreezeMode?: boolean
  readonly layout?: 'linstor' | 'pairs'
  /** Two of its VMs run on nodes without a replica of their disks. */
  readonly hasDiskless?: boolean
  /** Heartbeats go to the addresses that are agreed, and not through the links that can be cut. */
  readonly isDirect?: boolean
  /** The first node of each room runs a stand-in datastore instance. */
  readonly hasDatastore?: boolean
}

function annotate(demo: Demo, nodes: readonly string[], annotation: string, value: string): void {
  for (const name of nodes) {
    const node = demo.store.get('nodes', undefined, name)
    if (!node) continue
    const copy = structuredClone(node)
    copy.metadata.annotations = { ...copy.metadata.annotations, [annotation]: value }
    demo.store.update('nodes', copy)
  }
}
interface Printed {
  readonly lines: readonly string[]
  readonly exitCode: number | string
}

/** Runs a roomfence command with a node's configuration, and returns its output and exit code. */
export function runCommand(demo: Demo, node: string, words: readonly string[], typed = ''): Promise<Printed> {
  const { program, directory } = demo.options
  const [file = '', ...before] = program
  const given = [...before, ...words, '--config', join(directory, `${node}.yaml`)]
  return new Promise((resolve) => {
    const child = execFile(file, given, (error, stdout, stderr) => {
      const lines = `${stdout}${stderr}`.split('\n').filter((line) => line !== '')
      resolve({ lines, exitCode: error ? (error.code ?? 'unknown') : 0 })
    })
    child.stdin?.end(typed)
  })
}

/** Switches these hosts together, and then notifies the stand-in cluster. */
export async function switchHosts(
  { rooms, cluster }: Demo,
  nodes: readonly string[],
  how: 'powerOff' | 'powerOn' | 'shutDown',
): Promise<void> {
  await Promise.all(nodes.map(async (node) => rooms.nodes.get(node)?.[how]()))
  for (const node of nodes) cluster.hostChanged(node)
}

export function createControls(demo: Demo, progress: Progress): Controls {
  const namesIn = (room: string): readonly string[] => demo.rooms.nodesOf(room).map(({ name }) => name)
  const wrongs: string[] = []
  const moments = new Map<string, number>()
  const newest = (): AgentStatus | undefined =>
    [...progress.statuses().values()].reduce<AgentStatus | undefined>(
      (best, one) => ((one.epoch ?? -1) > (best?.epoch ?? -1) ? one : best),
      undefined,
    )
  const controls: Controls = {
    demo,
    progress,
    wrongs,
    moments,
    show: progress.show,
    sleep: (ms) => sleep(stretch(demo.options, ms)),
    until: async (what, condition, timeoutMs) => {
      const untilMs = monotonicMs() + stretch(demo.options, timeoutMs)
      while (!condition()) {
        if (monotonicMs() > untilMs) {
          controls.wrong(`waited ${stretch(demo.options, timeoutMs / 1000)} s in vain for ${what}`)
          return false
        }
        await sleep(100)
      }
      return true
    },
    powerOff: async (room) => {
      controls.show(`*** room ${room} loses its power`)
      moments.set('power loss', monotonicMs())
      await switchHosts(demo, namesIn(room), 'powerOff')
    },
    powerOn: async (room) => {
      controls.show(`*** room ${room} gets its power back`)
      await switchHosts(demo, namesIn(room), 'powerOn')
    },
    unfence: (nodes) => {
      controls.show(`*** an operator un-fences ${nodes.join(', ')}: kubectl annotate node ${nodes.join(' ')} ${UNFENCE_ANNOTATION}=true`)
      annotate(demo, nodes, UNFENCE_ANNOTATION, 'true')
    },
    confirmDead: (nodes) => {
      const name = fenceId(controls.epoch())
      const confirmation = { nodes, by: 'ada', at: new Date().toISOString() }
      controls.show(`*** an operator went and looked, and confirms on ${name} that ${nodes.join(', ')} are off`)
      const fence = demo.store.get('fences', undefined, name)
      if (fence) demo.store.update('fences', { ...structuredClone(fence), confirmation })
      else controls.wrong(`there is no ${name} to confirm anything on`)
    },
    command: async (node, words, typed) => {
      const { lines, exitCode } = await runCommand(demo, node, [...words, '--by', 'ada'], typed)
      for (const line of lines) controls.show(`${node}$ ${line}`)
      if (exitCode !== 0) controls.wrong(`roomfence ${words.join(' ')} on ${node}: exit code ${exitCode}`)
    },
    rejected: async (node, words, reason) => {
      const { lines, exitCode } = await runCommand(demo, node, [...words, '--by', 'ada'])
      for (const line of lines) controls.show(`${node}$ ${line}`)
      if (exitCode !== 1 || !lines.some((line) => line.includes(reason)))
        controls.wrong(`roomfence ${words.join(' ')} on ${node} was not rejected with "${reason}": exit code ${exitCode}`)
    },
    fenced: () => controls.withStanding('fenced'),
    withStanding: (wanted) => new Set((newest()?.members ?? []).filter(({ standing }) => standing === wanted).map(({ node }) => node)),
    epoch: () => newest()?.epoch ?? -1,
    wrong: (text) => {
      wrongs.push(text)
      controls.show(`WRONG: ${text}`)
    },
    writing: () => writingNow(demo),
    instances: () => new Map([...demo.rooms.observer.progress().values()].map(({ vm, instance }) => [vm, instance])),
  }
  return controls
}

/** VMs whose user expects them to run. */
export const expectedVms = ({ demo }: Controls): readonly string[] =>
  demo.vms.filter(({ runStrategy }) => runStrategy !== 'Halted').map(({ name }) => name)

/** The VMs that restart after a fence, which excludes those that run only once. */
export const returningVms = ({ demo }: Controls, lost: ReadonlySet<string>): readonly string[] =>
  demo.vms.filter(({ name, runStrategy }) => lost.has(name) && runStrategy !== 'Halted' && runStrategy !== 'Once').map(({ name }) => name)
