/** Addresses for servers whose peers must know them beforehand: agents are configured with ports. */
import { createSocket, type Socket } from 'node:dgram'
import { createServer } from 'node:net'

const isIPv6 = (host: string): boolean => host.includes(':')

/** On the loopback of the same family. */
export const loopbackLike = (host: string): string => (isIPv6(host) ? '::1' : '127.0.0.1')

export const datagramSocket = (host: string): Socket => createSocket(isIPv6(host) ? 'udp6' : 'udp4')

/** As a URL has it. */
export const inUrl = ({ host, port }: { readonly host: string; readonly port: number }): string =>
  `${isIPv6(host) ? `[${host}]` : host}:${port}`

/** A separate address in 127.0.0.0/8 for each run, so that ports do not collide. */
export function loopbackAddress(): string {
  const pick = (low: number, high: number): number => low + Math.floor(Math.random() * (high - low + 1))
  return `127.${pick(1, 254)}.${pick(0, 255)}.${pick(2, 254)}`
}

/** Ports that were already assigned. The kernel may return a closed port twice. */
const given = new Set<string>()

async function onlyOnce(protocol: string, host: string, pick: () => Promise<number>): Promise<number> {
  for (;;) {
    const port = await pick()
    const name = `${protocol} ${host} ${port}`
    if (given.has(name)) continue
    given.add(name)
    return port
  }
}

/** A UDP port that was free a moment ago, another one each time. */
export const freeUdpPort = (host: string): Promise<number> => onlyOnce('udp', host, () => pickUdpPort(host))

/** A TCP port that was free a moment ago, another one each time. */
export const freeTcpPort = (host: string): Promise<number> => onlyOnce('tcp', host, () => pickTcpPort(host))

function pickUdpPort(host: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const socket = datagramSocket(host)
    socket.once('error', reject)
    socket.bind(0, host, () => {
      const { port } = socket.address()
      socket.close(() => resolve(port))
    })
  })
}

function pickTcpPort(host: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer()
    server.once('error', reject)
    server.listen(0, host, () => {
      const address = server.address()
      server.close(() => {
        if (address === null || typeof address === 'string') reject(new Error(`no port on ${host}`))
        else resolve(address.port)
      })
    })
  })
}
