/** The control socket, which works without an API server. It serves HTTP on a Unix socket that only root may open. Adapter. */
import { chmodSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import * as z from 'zod/mini'
import type { Env } from '../../../domain/env.ts'
import { readLimitedStream } from '../../../lib/disk/files.ts'
import { parseJson } from '../../../lib/kubernetes/reading.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { messageOf } from '../../../lib/problem.ts'
import { requestTypeOf, requestTypes } from './list.ts'
import type { OpenRequests } from './open-requests.ts'
import { replyTo } from './judge-request.ts'
import { type NodeParts, type OperatorRequest, replyText, type RequestReply } from './request.ts'

export interface ControlOptions {
  readonly path: string
  /** Read handlers by first path segment. Each receives the second segment, as in `/explain/fence-7`. */
  readonly reads: Readonly<Record<string, (subject: string) => unknown>>
  readonly reply: (request: OperatorRequest) => RequestReply
  readonly log: Log
}

export const controlSocket = (stateDirectory: string): string => join(stateDirectory, 'control.sock')

const MAX_BODY_LENGTH = 64 * 1024

export const pathOf = (kind: OperatorRequest['kind']): string => `/${kind}`

/** The agent works without its socket, so a failure is only logged. */
export async function startControl({ path, reads, reply, log }: ControlOptions): Promise<{ stop(): Promise<void> }> {
  const server = createServer((request, response) => {
    const answer = (code: number, value: unknown): void => {
      response.writeHead(code, { 'content-type': 'application/json', 'cache-control': 'no-store' })
      response.end(`${JSON.stringify(value)}\n`)
    }
    const [, name = '', subject = ''] = (request.url ?? '').split('/')
    const read = request.method === 'GET' ? reads[`/${name}`] : undefined
    if (read) {
      const reading = async (): Promise<unknown> => read(decodeURIComponent(subject))
      reading().then(
        (value) => answer(200, value),
        (error: unknown) => answer(500, { reason: messageOf(error) }),
      )
      return
    }
    const type = requestTypes.find(({ kind }) => request.method === 'POST' && request.url === pathOf(kind))
    if (!type)
      return answer(404, {
        isAccepted: false,
        reason: `GET ${Object.keys(reads).join(', ')}; POST ${requestTypes.map(({ kind }) => pathOf(kind)).join(', ')}`,
      })
    readLimitedStream(request, MAX_BODY_LENGTH, () => new Error(`longer than ${MAX_BODY_LENGTH} bytes`)).then(
      (bytes) => {
        const body = type.schema.safeParse(parseJson(bytes.toString()))
        if (!body.success) return answer(400, { isAccepted: false, reason: z.prettifyError(body.error) })
        const replied = reply({ ...body.data, kind: type.kind } as OperatorRequest)
        return answer(replied.isAccepted ? 200 : 409, replied)
      },
      (error: unknown) => answer(400, { isAccepted: false, reason: messageOf(error) }),
    )
  })
  // A killed process left this socket. It is unused, because this process holds the directory's lock.
  rmSync(path, { force: true })
  const problem = await new Promise<Error | undefined>((resolve) => {
    server.once('error', resolve)
    server.listen(path, () => {
      chmodSync(path, 0o600)
      resolve(undefined)
    })
  })
  if (problem) log.error({ error: problem, path }, 'could not open the control socket: commands do not work on this node')
  return { stop: () => new Promise((resolve) => server.close(() => resolve()).closeAllConnections()) }
}

/** A waiting command repeats its request every two seconds. The request therefore ends soon after the command does. */
const OPEN_FOR_MS = 5_000

export function handleRequest(request: OperatorRequest, parts: Env & NodeParts & { readonly open: OpenRequests }): RequestReply {
  const { state, nowMs, storage, open, log } = parts
  const type = requestTypeOf(request)
  const reply = 'run' in type ? type.run(request, parts) : replyTo(state(), request, nowMs(), storage.reported)
  if (reply.isAccepted) open.begin(request, reply.nodes, OPEN_FOR_MS)
  log.warn({ request }, replyText(reply))
  const { nodes = [], outcome, waitsFor = '' } = open.progress(request) ?? {}
  // Its success may be why a repetition is rejected: a node that has put itself in maintenance is fenced.
  if (outcome !== undefined) return { isAccepted: true, nodes, text: reply.isAccepted ? reply.text : outcome, outcome }
  return reply.isAccepted && waitsFor !== '' ? { ...reply, text: `${reply.text}; ${waitsFor}` } : reply
}
