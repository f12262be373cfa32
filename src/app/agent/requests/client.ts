/** The client of the control socket. It reads from the local agent, and follows a request until it takes effect. */
import { request as startRequest } from 'node:http'
import { text as readText } from 'node:stream/consumers'
import * as z from 'zod/mini'
import { agentDirectory } from '../../../domain/config/last-valid.ts'
import { parseJson, textAt } from '../../../lib/kubernetes/reading.ts'
import { messageOf } from '../../../lib/problem.ts'
import { controlSocket, pathOf } from './control.ts'
import { requestTypeOf } from './list.ts'
import type { OperatorRequest } from './request.ts'

const POLL_INTERVAL_MS = 2_000
const replySchema = z.discriminatedUnion('isAccepted', [
  z.object({ isAccepted: z.literal(true), text: z.string(), nodes: z.array(z.string()), outcome: z.optional(z.string()) }),
  z.object({ isAccepted: z.literal(false), reason: z.string() }),
])
const statusSchema = z.object({
  epoch: z.nullable(z.number()),
  lastVeto: z.nullable(z.object({ at: z.string(), text: z.string() })),
})

export interface RequestOptions {
  readonly config: string
  readonly request: OperatorRequest
  readonly waitMs: number
  readonly print: (line: string) => void
  /** Prints the result without its epoch. Scripts get the released form, whose last line is `epoch N: RESULT`. */
  readonly isInteractive?: boolean
}

export const USE_OWN_COMMAND = "Use the agent's own command: kubectl roomfence, or /var/lib/roomfence/roomfence on its node."

const MAX_CALL_MS = 10_000

/** Reads a path from the agent with this state directory. Rejects if it does not answer. */
export const readAgent = async (stateDirectory: string, path: string, limitMs = MAX_CALL_MS): Promise<unknown> =>
  call(controlSocket(stateDirectory), { method: 'GET', path, limitMs })

export const readStatus = async (stateDirectory: string, limitMs?: number): Promise<unknown> =>
  readAgent(stateDirectory, '/status', limitMs)

/** The request is still pending (docs/operations.md, "Exit codes"). */
const STILL_OPEN = 3

/** @returns the exit code: 0 if done, 1 if rejected, 3 if still pending. */
export async function requestAndWait({ config, request, waitMs, print, isInteractive }: RequestOptions): Promise<number> {
  const socket = controlSocket(agentDirectory(config, process.env))
  const { kind, ...body } = request
  const type = requestTypeOf(request)
  const untilMs = performance.now() + waitMs
  const beganAtMs = Date.now()
  let shown = ''
  for (;;) {
    const reply = replySchema.parse(await call(socket, { method: 'POST', path: pathOf(kind), body: JSON.stringify(body) }))
    if (!reply.isAccepted) {
      print(`rejected: ${reply.reason}`)
      return 1
    }
    if ('run' in type) {
      print(reply.text)
      return 0
    }
    const status = statusSchema.parse(await call(socket, { method: 'GET', path: '/status' }))
    if (reply.outcome !== undefined) {
      const [result = '', ...remarks] = reply.outcome.split('\n')
      for (const line of isInteractive === true ? [result, ...remarks] : [...remarks, `epoch ${status.epoch}: ${result}`]) print(line)
      return 0
    }
    // A veto from before this request has nothing to do with it.
    const veto = status.lastVeto && Date.parse(status.lastVeto.at) >= beganAtMs ? status.lastVeto : null
    const line = `${reply.text}${veto === null ? '' : ` (last veto, ${veto.at}: ${veto.text})`}`
    if (line !== shown) print(line)
    shown = line
    if (performance.now() > untilMs) {
      const withdrawal = type.withdrawal?.(reply.nodes)
      print(`not chosen within ${waitMs / 1000} s: roomfence status shows what it waits for`)
      print(
        withdrawal === undefined
          ? 'the request lapses by itself within a minute: run the command again to keep waiting'
          : `the request stays on its nodes, and takes effect as soon as they are healthy. To withdraw it: ${withdrawal}`,
      )
      return STILL_OPEN
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
  }
}

interface Call {
  readonly method: 'GET' | 'POST'
  readonly path: string
  readonly body?: string
  readonly limitMs?: number
}

async function call(socketPath: string, { method, path, body = '', limitMs = MAX_CALL_MS }: Call): Promise<unknown> {
  const [status, text] = await new Promise<readonly [number | undefined, string]>((resolve, reject) => {
    const sent = startRequest({ socketPath, method, path, headers: { 'content-type': 'application/json' }, timeout: limitMs })
    sent.on('response', (response) => void readText(response).then((all) => resolve([response.statusCode, all]), reject))
    sent.on('timeout', () => sent.destroy(new Error(`no answer within ${limitMs} ms`)))
    sent.on('error', reject)
    sent.end(body)
  }).catch((cause: unknown) => {
    const next = 'Is it running, and are you root on its node?'
    throw new Error(`the agent of this node does not answer on ${socketPath}: ${messageOf(cause)}. ${next}`, { cause })
  })
  const answer = parseJson(text)
  if (answer === undefined) throw new Error(`${socketPath} answered something else than JSON`)
  if (status === 404) throw new Error(`the agent is older than this command, and does not know ${path}. ${USE_OWN_COMMAND}`)
  if (method === 'GET' && status !== 200)
    throw new Error(textAt(answer, 'reason') || `the agent of this node returned an error: ${text.trim()}`)
  return answer
}
