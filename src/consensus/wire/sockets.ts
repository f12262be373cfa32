/** The UDP sockets, one for each path. Each is dual-stack if the host has IPv4 and IPv6. */
import { createSocket, type Socket, type SocketOptions } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { isIPv4, isIPv6 } from 'node:net'
import { readOptional } from '../../lib/disk/files.ts'

export interface ListenPath {
  readonly name: string
  readonly listenHost: string
  /** 0: any free one, for tests; `addresses()` returns it. */
  readonly listenPort: number
}

/** Holds packets while this process is busy. The kernel caps it at `net.core.rmem_max`. */
export const WANTED_RECEIVE_BUFFER_BYTES = 4 * 1024 * 1024

const ANY_IPV6 = '::'
const ANY_IPV4 = '0.0.0.0'
const NO_IPV6: ReadonlySet<string | undefined> = new Set(['EAFNOSUPPORT', 'EADDRNOTAVAIL'])

/** Cached, because reading a socket's address is a system call. */
const ofIPv6 = new WeakSet<Socket>()

type LookUp = NonNullable<SocketOptions['lookup']>
type Found = (error: Error | undefined, address: string, family: number) => void

function bindTo(host: string, port: number): Promise<Socket> {
  return new Promise((resolve, reject) => {
    let isBound = false
    // The destination is already an IP address. Node's own lookup would delay it by one turn of the event loop.
    const lookUp = (name: string, options: Parameters<LookUp>[1], found: Found): void => {
      if (isBound) return found(undefined, name, 0)
      lookup(name, options).then(
        ({ address, family }) => found(undefined, address, family),
        (error: Error) => found(error, '', 0),
      )
    }
    const socket = createSocket({ type: isIPv6(host) ? 'udp6' : 'udp4', lookup: lookUp as LookUp })
    if (isIPv6(host)) ofIPv6.add(socket)
    socket.once('error', reject)
    socket.bind(port, host, () => {
      isBound = true
      socket.removeListener('error', reject)
      try {
        socket.setRecvBufferSize(WANTED_RECEIVE_BUFFER_BYTES)
      } catch {
        // A metric shows the actual size.
      }
      resolve(socket)
    })
  })
}

async function bound({ listenHost, listenPort }: ListenPath): Promise<Socket> {
  try {
    return await bindTo(listenHost, listenPort)
  } catch (error) {
    if (listenHost !== ANY_IPV6 || !NO_IPV6.has((error as NodeJS.ErrnoException).code)) throw error
    return bindTo(ANY_IPV4, listenPort)
  }
}

/** @throws the system's error when an address cannot be bound; no socket is left open then. */
export async function boundAll(paths: readonly ListenPath[]): Promise<ReadonlyMap<string, Socket>> {
  const sockets = new Map<string, Socket>()
  try {
    for (const path of paths) sockets.set(path.name, await bound(path))
  } catch (error) {
    for (const socket of sockets.values()) socket.close()
    throw error
  }
  return sockets
}

const MAPPED = '::ffff:'

/** A dual-stack socket needs IPv4 addresses in their mapped form. */
export const addressFor = (socket: Socket, address: string): string =>
  ofIPv6.has(socket) && isIPv4(address) ? `${MAPPED}${address}` : address

/** The address without its IPv4-mapped prefix. */
export const plainAddress = (address: string): string =>
  address.startsWith(MAPPED) && isIPv4(address.slice(MAPPED.length)) ? address.slice(MAPPED.length) : address

/**
 * Counts packets that the kernel dropped because the receive buffer was full, or returns 0 if unknown. Such drops must not look like silent
 * peers. The per-socket tables are slow to read, so they are read only after the host's error counter has changed.
 */
export class DropCounter {
  readonly #sockets: readonly Socket[]
  #known = { errors: '', count: 0 }

  constructor(sockets: readonly Socket[]) {
    this.#sockets = sockets
  }

  count(): number {
    // Read first, so that the next call notices any drop in between.
    const errors = errorsOfHost(this.#sockets.some((socket) => ofIPv6.has(socket)))
    if (errors === '' || errors !== this.#known.errors) this.#known = { errors, count: droppedBy(this.#sockets) }
    return this.#known.count
  }
}

/** The host's UDP error counters, which include every socket's drops. Empty if unavailable. */
function errorsOfHost(isWithIPv6: boolean): string {
  const [, errors = ''] = /^Udp: \d+ \d+ (\d+)/m.exec(textOf('/proc/net/snmp')) ?? []
  if (!isWithIPv6 || errors === '') return errors
  const [, ofSix = ''] = /^Udp6InErrors\s+(\d+)/m.exec(textOf('/proc/net/snmp6')) ?? []
  return ofSix === '' ? '' : `${errors} ${ofSix}`
}

function droppedBy(sockets: readonly Socket[]): number {
  let dropped = 0
  for (const [file, its] of [
    ['/proc/net/udp', sockets.filter((socket) => !ofIPv6.has(socket))],
    ['/proc/net/udp6', sockets.filter((socket) => ofIPv6.has(socket))],
  ] as const)
    if (its.length > 0) dropped += droppedIn(textOf(file), new Set(its.map((socket) => socket.address().port)))
  return dropped
}

/** Parses /proc/net/udp. The local address is the second column, and the drop count is the last. */
export function droppedIn(table: string, ports: ReadonlySet<number>): number {
  let dropped = 0
  for (const line of table.split('\n').slice(1)) {
    const columns = line.trim().split(/\s+/)
    const port = Number.parseInt(columns[1]?.split(':')[1] ?? '', 16)
    if (ports.has(port)) dropped += Number(columns.at(-1)) || 0
  }
  return dropped
}

const textOf = (file: string): string => readOptional(file) ?? ''
