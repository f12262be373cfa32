/** Calls a storage hook: a program with the question as its argument, or a URL by POST. Adapter. */
import type { DataAnswer } from '../../plugins/plugin.ts'
import { runProgram } from '../../exec/program.ts'
import { createConnections } from '../../http/connections.ts'
import { request } from '../../http/request.ts'
import { parseAnswer, type StorageQuestion, unknownData } from './exchange.ts'
import { readSmallFile } from '../../disk/limited-read.ts'

export interface HookLimits {
  readonly timeoutMs: number
  /** By default, the system's authorities are used. */
  readonly caFile?: string | undefined
}

export type AskHook = (hook: string, question: StorageQuestion) => Promise<DataAnswer>

const LONGEST_ANSWER = 64_000

async function post(url: string, body: string, { timeoutMs, caFile }: HookLimits): Promise<string> {
  const connections = createConnections({
    server: new URL(url).origin,
    tls: () => (caFile === undefined ? {} : { ca: readSmallFile(caFile) }),
    isKept: false,
  })
  const signal = AbortSignal.timeout(timeoutMs)
  try {
    const headers = { 'content-type': 'application/json', accept: 'application/json' }
    const answer = await request(connections, { url, method: 'POST', headers, body }, signal)
    const text = await answer.text(LONGEST_ANSWER)
    if (answer.status !== 200) throw new Error(`it answers ${answer.status}`)
    return text
  } finally {
    connections.close()
  }
}

async function run(program: string, question: string, { timeoutMs }: HookLimits): Promise<string> {
  const { exitCode, stdout, stderr } = await runProgram(program, [question], { timeoutMs, outputLimitBytes: LONGEST_ANSWER })
  if (exitCode !== 0) throw new Error(`it exited with code ${exitCode}: ${stderr.trim().slice(0, 200)}`)
  return stdout
}

/** Never rejects: a failure gives `unknown`. */
export const askHookWithin =
  (limits: HookLimits): AskHook =>
  async (hook, question) => {
    const body = JSON.stringify(question)
    try {
      return parseAnswer(await (hook.startsWith('/') ? run(hook, body, limits) : post(hook, body, limits)))
    } catch (error) {
      const isLate = error instanceof Error && error.name === 'AbortError'
      if (isLate) return unknownData(`no answer within ${limits.timeoutMs} ms`)
      // The error contains the arguments. Remove the long question.
      return unknownData((error instanceof Error ? error.message : String(error)).replace(` ${body}`, ''))
    }
  }
