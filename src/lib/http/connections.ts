/** A connection pool for an address with several servers, some of which may be dead. Slow connection attempts race against new ones. Adapter. */
import type { LookupAddress } from 'node:dns'
import { Agent as PlainAgent } from 'node:http'
import { Agent as SecureAgent } from 'node:https'
import { connect as connectPlain, isIP, type LookupFunction, type Socket } from 'node:net'
import { connect as connectSecure, type ConnectionOptions } from 'node:tls'
import { callbackify } from 'node:util'

export interface Tls {
  readonly ca?: Buffer
  readonly cert?: Buffer
  readonly key?: Buffer
  readonly serverName?: string
  /** Accept any certificate. */
  readonly isUnverified?: boolean
}

export interface LastAddress {
  /** The addresses from DNS, followed by the last one that worked. */
  addresses(): Promise<LookupAddress[]>
  /** Called when a connection is ready, which for TLS includes the check of the certificate. */
  onConnected(address: string): void
}

export interface ConnectionsOptions {
  /** `https://host:port` or `http://host:port`. */
  readonly server: string
  /** Equivalent servers in order of preference, read for each new connection. If there are any, `server` is not used. */
  readonly servers?: (() => readonly string[]) | undefined
  /** Read for each new connection, so that new certificates apply at once. */
  readonly tls: () => Tls
  /** Idle connections are closed after this time. By default, the server decides. */
  readonly idleMs?: number
  /** False: one connection for each request. */
  readonly keepAlive?: boolean
  /** Resolves the name of `server`. By default, each new connection needs DNS. */
  readonly lastAddress?: LastAddress
}

const MAX_CONNECTIONS = 48
const MAX_IDLE = 8
/** An overloaded server needs seconds to accept, so earlier attempts are kept this long. */
const CONNECT_MS = 10_000
/** The delays before the second and third attempt. The first is many times a normal TLS handshake between rooms. */
const TRY_ANOTHER_MS = [500, 1_500] as const
/** Reconnecting everything often would harm an overloaded server. */
const FORGET_EVERY_MS = 10_000
/** A power loss does not close a connection. TCP keep-alive probes after this time, and then ten times at one-second intervals. */
const ASK_SILENT_AFTER_MS = 10_000

type Connected = (error: Error | undefined, socket?: Socket) => void

export class Connections {
  readonly agent: PlainAgent
  readonly #options: ConnectionsOptions
  readonly #isSecure: boolean
  #forgottenAtMs = -Infinity
  #isClosed = false
  #wanted: string | undefined

  constructor(options: ConnectionsOptions) {
    this.#options = options
    const { server, servers, idleMs, keepAlive = true } = options
    this.#isSecure = server.startsWith('https:')
    this.agent = new (this.#isSecure ? SecureAgent : PlainAgent)({
      keepAlive,
      maxSockets: keepAlive ? MAX_CONNECTIONS : Infinity,
      // Keep all short-lived connections, or each burst of calls would repeat its handshakes.
      maxFreeSockets: idleMs === undefined ? MAX_IDLE : MAX_CONNECTIONS,
      scheduling: 'lifo',
      ...(idleMs === undefined ? {} : { timeout: idleMs }),
    })
    this.#wanted = servers?.().join()
    Object.assign(this.agent, { createConnection: (_options: unknown, connected: Connected) => this.#open(connected) })
  }

  /** Closes idle connections if the list of servers has changed. */
  review(): void {
    const now = this.#options.servers?.().join()
    if (now === this.#wanted) return
    this.#wanted = now
    this.#closeIdle()
  }

  /** Closes idle connections after one of them did not answer. */
  forgetIdle(): void {
    if (this.#wasSilent()) return
    this.#forgottenAtMs = performance.now()
    this.#closeIdle()
  }

  close(): void {
    this.#isClosed = true
    this.agent.destroy()
  }

  #wasSilent(): boolean {
    return performance.now() - this.#forgottenAtMs < FORGET_EVERY_MS
  }

  /** Each attempt uses the next server. Right after a timeout, start with the second one, because the first probably failed. */
  #begin(tries: number): Socket {
    const { servers, server, lastAddress, tls } = this.#options
    const all = servers?.() ?? []
    const url = new URL(all[(tries + (this.#wasSilent() ? 1 : 0)) % all.length] ?? server)
    const host = url.hostname.replace(/^\[|\]$/g, '')
    const port = Number(url.port === '' ? (this.#isSecure ? 443 : 80) : url.port)
    const target = { host, port, ...(lastAddress && lookupIn(lastAddress)) }
    return this.#isSecure ? connectSecure({ ...target, ...optionsOf(tls(), host) }) : connectPlain(target)
  }

  #closeIdle(): void {
    for (const idle of Object.values(this.agent.freeSockets)) for (const socket of idle ?? []) socket.destroy()
  }

  #open(connected: Connected): void {
    connect((tries) => this.#begin(tries), this.#isSecure ? 'secureConnect' : 'connect').then(
      (socket) => {
        if (socket.remoteAddress !== undefined) this.#options.lastAddress?.onConnected(socket.remoteAddress)
        if (this.#isClosed) socket.destroy()
        connected(undefined, socket)
      },
      (error: unknown) => connected(error instanceof Error ? error : new Error(String(error))),
    )
  }
}

/** `autoSelectFamily` tries the addresses in turn. */
const lookupIn = (last: LastAddress): { readonly lookup: LookupFunction; readonly autoSelectFamily: true } => ({
  lookup: (_host, _options, done) => callbackify(() => last.addresses())(done),
  autoSelectFamily: true,
})

const optionsOf = ({ ca, cert, key, serverName, isUnverified }: Tls, host: string): ConnectionOptions => ({
  ...(ca === undefined ? {} : { ca }),
  ...(cert === undefined ? {} : { cert }),
  ...(key === undefined ? {} : { key }),
  ...(serverName === undefined && isIP(host) !== 0 ? {} : { servername: serverName ?? host }),
  rejectUnauthorized: isUnverified !== true,
  minVersion: 'TLSv1.2',
  ALPNProtocols: ['http/1.1'],
})

/** Resolves with the first connection and closes the others. Rejects with the last error if all fail. */
function connect(begin: (tries: number) => Socket, readyEvent: 'connect' | 'secureConnect'): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const trying = new Set<Socket>()
    let tries = 0
    let another: NodeJS.Timeout | undefined
    const end = (): void => {
      clearTimeout(another)
      clearTimeout(limit)
      for (const socket of trying) socket.destroy()
    }
    const limit = setTimeout(() => {
      end()
      reject(Object.assign(new Error(`no connection within ${CONNECT_MS} ms`), { code: 'ETIMEDOUT' }))
    }, CONNECT_MS)
    const attempt = (): void => {
      clearTimeout(another)
      tries += 1
      const waitMs = TRY_ANOTHER_MS[tries - 1]
      if (waitMs !== undefined) another = setTimeout(attempt, waitMs)
      let socket: Socket
      try {
        socket = begin(tries - 1)
      } catch (error) {
        end()
        reject(error)
        return
      }
      trying.add(socket)
      const fail = (error: Error): void => {
        if (!trying.delete(socket) || trying.size > 0) return
        if (tries <= TRY_ANOTHER_MS.length) return attempt()
        end()
        reject(error)
      }
      socket.on('error', fail)
      socket.once(readyEvent, () => {
        if (!trying.delete(socket)) return
        end()
        socket.off('error', fail)
        socket.setKeepAlive(true, ASK_SILENT_AFTER_MS)
        resolve(socket)
      })
    }
    attempt()
  })
}
