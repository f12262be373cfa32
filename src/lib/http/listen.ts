/** Listens on IPv4 and IPv6, or on IPv4 alone if the host has no IPv6. Adapter. */
import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'

export interface ListenOptions {
  readonly host: string
  readonly port: number
  /** Connections that wait to be accepted. */
  readonly backlog?: number
}

const ANY_IPV6 = '::'
const ANY_IPV4 = '0.0.0.0'
const NO_IPV6: ReadonlySet<string | undefined> = new Set(['EAFNOSUPPORT', 'EADDRNOTAVAIL'])

/** Resolves with the port. Rejects with the system's error. */
export async function listenOn(server: Server, options: ListenOptions): Promise<number> {
  try {
    return await listenAt(server, options)
  } catch (error) {
    if (options.host !== ANY_IPV6 || !NO_IPV6.has((error as NodeJS.ErrnoException).code)) throw error
    return listenAt(server, { ...options, host: ANY_IPV4 })
  }
}

async function listenAt(server: Server, options: ListenOptions): Promise<number> {
  await once(server.listen({ ...options }), 'listening')
  return (server.address() as AddressInfo).port
}
