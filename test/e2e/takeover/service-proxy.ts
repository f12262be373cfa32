/** What a Service is to a pod: one address, behind which an API server answers as long as any does. */
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { pipeline } from 'node:stream/promises'

const connected = async (port: number): Promise<Socket | undefined> => {
  const socket = connect(port, '127.0.0.1')
  return once(socket, 'connect').then(
    () => socket,
    () => undefined,
  )
}

/** Each new connection goes to the first of these ports on which somebody listens. */
export async function startLivingServer(ports: readonly number[]): Promise<{ readonly url: string; readonly close: () => void }> {
  const open = new Set<Socket>()
  const join = async (client: Socket): Promise<void> => {
    open.add(client)
    client.on('error', () => {}).on('close', () => open.delete(client))
    for (const port of ports) {
      const server = await connected(port)
      if (server) return pipeline(client, server, client)
    }
    client.destroy()
  }
  const server = createServer((client) => void join(client).catch(() => client.destroy()))
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  if (address === null || typeof address === 'string') throw new Error('a TCP server has a port')
  return {
    url: `https://127.0.0.1:${address.port}`,
    close: () => {
      server.close()
      for (const client of open) client.destroy()
    },
  }
}
