/** `roomfence drill ROOM --for-real`: the room consents to its fence as for maintenance, its VMs restart elsewhere, and it returns. No link is cut. */
import { createInterface } from 'node:readline'
import { fenceId } from '../../domain/failover/fence/names.ts'
import type { Explained } from '../agent/journal/explain.ts'
import type { Drill } from '../agent/queries/drill.ts'
import type { AgentStatus } from '../agent/queries/status.ts'
import { requestAndWait } from '../agent/requests/client.ts'
import { drillExitCode, drillPlanText } from './drill.ts'
import { printLine } from './printable.ts'
import { askAgent } from './read-agent.ts'

export interface RealDrill {
  readonly config: string
  readonly room: string
  readonly by?: string
}

const REJECTED = 1
const STILL_OPEN = 3
const CHOSEN_TIMEOUT_MS = 60_000
const OVER_TIMEOUT_MS = 600_000
const LOOK_EVERY_MS = 1_000
const OVER: ReadonlySet<string> = new Set(['Finished', 'NeedsOperator', 'Unfenced'])

const seconds = (ms: number): string => `${(ms / 1000).toFixed(0)} s`

/** @returns the exit code: docs/operations.md, "Exit codes". */
export async function drillForReal({ config, room, by = '' }: RealDrill): Promise<number> {
  if (by.trim() === '') throw new Error('--for-real needs --by NAME: it is recorded who did it')
  const plan = async (): Promise<Drill> => (await askAgent(config, `/drill/${encodeURIComponent(room)}`)) as Drill
  const first = await plan()
  printLine(drillPlanText(first, false))
  const status = (await askAgent(config, '/status')) as AgentStatus
  if (first.nodes.includes(status.node)) return refuse(`this is the agent of ${status.node}, which is in ${room}: ask one of another room`)
  if (drillExitCode(first) !== 0) return refuse('the other rooms could not continue alone: fix the problems above first')
  const lines = createInterface({ input: process.stdin })
  try {
    const answers = lines[Symbol.asyncIterator]()
    printLine(`ALL THAT RUNS IN ${room} STOPS NOW, and starts elsewhere. To continue, type the name of the room:`)
    if (await isOther(answers, room)) return refuse('that is not its name')
    // A node or replica may have failed during the prompt.
    if (drillExitCode(await plan()) !== 0) return refuse('meanwhile the other rooms could not continue alone')
    printLine(`Once more: ${vmsOf(first)} workloads are down for about ${first.startSeconds ?? 0} s. To continue, type "yes":`)
    if (await isOther(answers, 'yes')) return refuse('that is not "yes"')
  } finally {
    lines.close()
  }
  return perform({ config, room, by }, first)
}

const vmsOf = ({ moves }: Drill): number => moves.reduce((sum, { workloads }) => sum + workloads.length, 0)

async function isOther(answers: AsyncIterator<string>, expected: string): Promise<boolean> {
  const next = await answers.next()
  return next.done === true || next.value.trim() !== expected
}

function refuse(reason: string): number {
  printLine(`rejected: ${reason}. Nothing was changed.`)
  return REJECTED
}

async function perform({ config, room, by }: Required<RealDrill>, planned: Drill): Promise<number> {
  const beganMs = performance.now()
  const request = (isOn: boolean): Promise<number> =>
    requestAndWait({
      config,
      request: { kind: 'maintenance', rooms: [room], nodes: [], isOn, by },
      waitMs: CHOSEN_TIMEOUT_MS,
      print: printLine,
    })
  const asked = await request(true)
  if (asked !== 0) return asked
  const isDone = await follow(config, planned, beganMs)
  const ended = await request(false)
  if (ended !== 0) printLine(`${room} stays in maintenance. To end that: roomfence end-maintenance --room ${room} --by NAME`)
  else printLine(`The drill is over. ${room} comes back by itself; to migrate its VMs home: roomfence rebalance --apply`)
  return isDone ? ended : STILL_OPEN
}

/** Prints the progress of the failover until it ends, and returns whether it succeeded. */
async function follow(config: string, planned: Drill, beganMs: number): Promise<boolean> {
  let shown = ''
  while (performance.now() - beganMs < OVER_TIMEOUT_MS) {
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS))
    const { members } = (await askAgent(config, '/status')) as AgentStatus
    const fenced = members.filter(({ node, standing }) => planned.nodes.includes(node) && standing === 'fenced')
    if (fenced.length < planned.nodes.length) continue
    // Its nodes stop one after the other, and each may have a fence of its own.
    const names = [...new Set(fenced.map(({ lastFence }) => fenceId(lastFence)))]
    const explained = await Promise.all(names.map(async (name) => (await askAgent(config, `/explain/${name}`)) as Explained))
    const fences = explained.flatMap(({ fence }) => fence ?? [])
    const sinceMs = performance.now() - beganMs
    const text = fences.map(({ name, status }) => `${name}: ${status.message}`).join('\n  ')
    if (text !== shown) printLine(`After ${seconds(sinceMs)}:\n  ${text}`)
    shown = text
    if (fences.length < names.length || !fences.every(({ status }) => OVER.has(status.phase))) continue
    printLine(`Over after ${seconds(sinceMs)}; planned were about ${planned.startSeconds ?? 0} s to the first start after a loss.`)
    return fences.every(({ status }) => status.phase === 'Finished')
  }
  printLine(`not over within ${seconds(OVER_TIMEOUT_MS)}: roomfence status says what it waits for`)
  return false
}
