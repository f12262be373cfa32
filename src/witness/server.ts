/** The bundled witness, which serves the register over HTTPS and makes no decisions. The agents detect a restored register by its version. */
import { createHash, timingSafeEqual, X509Certificate } from 'node:crypto'
import { statSync } from 'node:fs'
import { createServer, type Server } from 'node:https'
import type { Socket } from 'node:net'
import type { WitnessConfiguration } from '../config/witness-schema.ts'
import { listenOn } from '../http/listen.ts'
import { answersOf, refuse, type WitnessLog } from './answers.ts'
import { openKeptRegister } from './kept-register.ts'
import { witnessMetrics } from './metrics.ts'
import { readSmallFile, TooLargeError } from '../disk/limited-read.ts'

const SILENT: WitnessLog = { info: () => undefined, warn: () => undefined, error: () => undefined }

export interface RunningWitness {
  readonly port: number
  /** Finishes the requests in progress, then closes. */
  stop(): Promise<void>
}

const LEAST_TOKEN = 16
const RELOAD_EVERY_MS = 10_000
const STOP_MS = 3000
/** Each agent uses two. */
const MOST_CONNECTIONS = 2_000
/** High enough for a room behind one address, and low enough that one source cannot lock out the others. */
const MOST_OF_ONE_SOURCE = 500
const HANDSHAKE_MS = 5_000

class WitnessStartError extends Error {
  override readonly name = 'WitnessStartError'
}

function readSecretFile(field: string, file: string): Buffer {
  try {
    return readSmallFile(file)
  } catch (cause) {
    if (cause instanceof TooLargeError) throw new WitnessStartError(`${field}: ${cause.message}`)
    throw new WitnessStartError(
      `${field}: saw ${(cause as NodeJS.ErrnoException).code ?? 'an error'} at ${file}; allowed: a file that this user may read`,
      { cause },
    )
  }
}

const digest = (text: string): Buffer => createHash('sha256').update(text).digest()

function readToken(file: string): Buffer {
  const token = readSecretFile('tokenFile', file).toString('utf8').trim()
  if (token.length < LEAST_TOKEN)
    throw new WitnessStartError(
      `tokenFile: saw ${token.length} characters in ${file}; allowed: at least ${LEAST_TOKEN}: openssl rand -hex 32`,
    )
  return digest(token)
}

const stampOf = (files: readonly string[]): string =>
  files.map((file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? '-').join(' ')

/**
 * Starts the witness and serves until it is stopped.
 *
 * @throws WitnessStartError for files of the configuration, DurableError for the state, the system's error for the port.
 */
export async function runWitness(configuration: WitnessConfiguration, log: WitnessLog = SILENT): Promise<RunningWitness> {
  const { listen, tlsCertFile, tlsKeyFile, tokenFile, stateDirectory } = configuration
  const tls = () => ({
    cert: readSecretFile('tlsCertFile', tlsCertFile),
    key: readSecretFile('tlsKeyFile', tlsKeyFile),
    minVersion: 'TLSv1.2' as const,
  })
  let token = readToken(tokenFile)
  const firstTls = tls()
  const register = await openKeptRegister(stateDirectory, () => performance.now())
  let expiresAt = expiryOf(firstTls.cert)
  const metrics = witnessMetrics(() => (expiresAt - Date.now()) / 1_000)
  // Digests have one length, so the comparison's time shows nothing of the token.
  const isToken = (shown: string): boolean => timingSafeEqual(digest(shown), token)
  const serve = answersOf({ register, metrics, isToken, log })
  const server = createServer({ ...firstTls, maxHeaderSize: 16_384, handshakeTimeout: HANDSHAKE_MS }, (request, response) => {
    serve(request, response).catch((error: unknown) => {
      log.error({ err: error }, 'a request failed')
      if (!response.headersSent) refuse(response, 500, 'internal error: see the witness’s log')
      else response.destroy()
    })
  })
  server.maxConnections = MOST_CONNECTIONS
  limitSources(server)
  server.headersTimeout = 10_000
  server.requestTimeout = 20_000
  server.keepAliveTimeout = 60_000
  server.on('tlsClientError', () => metrics.count('tls-failed'))
  let port: number
  try {
    port = await listenOn(server, listen)
  } catch (error) {
    await register.close()
    throw error
  }
  const stopReloading = whenChanged([tlsCertFile, tlsKeyFile, tokenFile], () => {
    try {
      token = readToken(tokenFile)
      const next = tls()
      server.setSecureContext(next)
      expiresAt = expiryOf(next.cert)
      log.info({}, 'certificate and token were read again')
    } catch (error) {
      log.warn({ err: error }, 'certificate or token changed and could not be read: the ones before stay in use')
    }
  })
  log.info({ host: listen.host, port, version: register.current()?.version ?? 0 }, 'witness serves')
  return {
    port,
    async stop() {
      stopReloading()
      await closed(server)
      await register.close()
    },
  }
}

const expiryOf = (certificate: Buffer): number => Date.parse(new X509Certificate(certificate).validTo)

function limitSources(server: Server): void {
  const open = new Map<string, number>()
  server.on('connection', (socket: Socket) => {
    const source = socket.remoteAddress ?? ''
    const count = (open.get(source) ?? 0) + 1
    if (count > MOST_OF_ONE_SOURCE) {
      socket.destroy()
      return
    }
    open.set(source, count)
    socket.once('close', () => {
      const left = (open.get(source) ?? 1) - 1
      if (left === 0) open.delete(source)
      else open.set(source, left)
    })
  })
}

/** @returns a function that stops watching */
function whenChanged(files: readonly string[], read: () => void): () => void {
  let stamp = stampOf(files)
  const timer = setInterval(() => {
    const now = stampOf(files)
    if (now === stamp) return
    stamp = now
    read()
  }, RELOAD_EVERY_MS)
  timer.unref()
  return () => clearInterval(timer)
}

function closed(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve())
    // Repeated, because a keep-alive connection may become idle later and never close by itself.
    const idle = setInterval(() => server.closeIdleConnections(), 50)
    const rest = setTimeout(() => server.closeAllConnections(), STOP_MS)
    server.once('close', () => {
      clearInterval(idle)
      clearTimeout(rest)
    })
  })
}
