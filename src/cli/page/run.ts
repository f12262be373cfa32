/** `roomfence ui`: a separate process that polls the agent, so browsers put no load on the agent. Adapter. */
import { createPoll } from '../../time/poll.ts'
import { X509Certificate } from 'node:crypto'
import { fstatSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import type { FencesRead } from '../../agent/queries/fences-read.ts'
import { readAgent } from '../../agent/requests/client.ts'
import type { AgentStatus } from '../../agent/queries/status.ts'
import { agentDirectory } from '../../config/last-valid.ts'
import { createAuthority } from '../../tls/certificates.ts'
import { partsOf, unanswered } from './parts.ts'
import { type PageServer, servePage } from './serve.ts'
import { printLine } from '../printable.ts'

export interface PageOptions {
  readonly config: string
  /** An address of this host. */
  readonly listen: string
  readonly port: number
}

const LOOK_EVERY_MS = 1_000
const ANSWER_WITHIN_MS = 4_000
/** A forgotten page stops after this time. */
const LONGEST_MS = 24 * 3_600_000
const CERTIFICATE_DAYS = 2

/** When a `kubectl exec` client disconnects, the only sign is a closed pipe. */
function whenLeft(end: () => void): void {
  const stdin = fstatSync(0)
  if (stdin.isFIFO() || stdin.isSocket()) process.stdin.on('end', end).on('error', end).resume()
  setTimeout(end, LONGEST_MS).unref()
}

async function look(stateDirectory: string): Promise<Readonly<Record<string, string>>> {
  try {
    const [status, fences] = await Promise.all(
      ['/status', '/fences'].map(async (path) => readAgent(stateDirectory, path, ANSWER_WITHIN_MS)),
    )
    return partsOf({ ...(fences as FencesRead), status: status as AgentStatus }, new Date().toISOString().slice(11, 19))
  } catch (error) {
    return unanswered(error instanceof Error ? error.message : String(error))
  }
}

function showEverySecond(server: PageServer, stateDirectory: string): () => void {
  const show = async (): Promise<void> => server.show(await look(stateDirectory))
  const poll = createPoll(show, { nowMs: () => performance.now(), everyMs: 0, onError: (error) => server.show(unanswered(String(error))) })
  const timer = setInterval(() => {
    if (server.hasWatchers()) poll.runIfDue()
  }, LOOK_EVERY_MS)
  return () => clearInterval(timer)
}

export async function runPage({ config, listen, port }: PageOptions): Promise<{ readonly stop: () => Promise<void> }> {
  const stateDirectory = agentDirectory(config, process.env)
  // Fail at once if there is no agent.
  await readAgent(stateDirectory, '/status', ANSWER_WITHIN_MS)
  const isHere = listen === 'localhost' || listen === '::1' || listen.startsWith('127.')
  const credentials = isHere ? undefined : createAuthority('roomfence ui', CERTIFICATE_DAYS).server(listen, [listen])
  const tls = credentials && { cert: credentials.certificatePem, key: credentials.keyPem }
  const printLink = (): void =>
    printLine(`${tls ? 'https' : 'http'}://${isIPv6(listen) ? `[${listen}]` : listen}:${server.port}${server.link()}`)
  const server = await servePage({
    host: listen,
    port,
    tls,
    onOpened: () => {
      printLine('Opened. For one more browser:')
      printLink()
    },
  })
  if (tls) printLine(`Your browser does not know the certificate. Its SHA-256 fingerprint: ${new X509Certificate(tls.cert).fingerprint256}`)
  printLine('Open this link. It works once; Ctrl-C ends the page:')
  printLink()
  const end = showEverySecond(server, stateDirectory)
  const stop = async (): Promise<void> => {
    end()
    await server.stop()
  }
  whenLeft(() => void stop().then(() => process.exit(0)))
  return { stop }
}
