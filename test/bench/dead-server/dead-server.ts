/** `npm run bench -- dead-server`: what the calls of an agent lose where the first API server in its list has died with its room. */
import { startApiServer } from '../../../src/testbed/stand-ins/apiserver/server.ts'
import { createNetwork } from '../../../src/testbed/stand-ins/link/network.ts'
import { createKubeClient } from '../../../src/lib/kubernetes/client.ts'
import { paths } from '../../../src/lib/kubernetes/resources.ts'
import { columns } from '../failover/bench-table.ts'

const RUNS = 20
const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } }

/** Longest of each kind of call, in milliseconds. */
export async function benchDeadServer(print: (line: string) => void): Promise<void> {
  const server = await startApiServer({ tokens: { secret: { name: 'admin', groups: ['system:masters'] } } })
  const living = new URL(server.url)
  const maxByName = new Map<string, number>()
  const time = async (what: string, call: () => Promise<unknown>): Promise<void> => {
    const startedMs = performance.now()
    await call()
    maxByName.set(what, Math.max(maxByName.get(what) ?? 0, performance.now() - startedMs))
  }
  for (let run = 0; run < RUNS; run += 1) {
    const network = createNetwork()
    const { host, port } = await network.tcp({ from: 'agent', to: 'api', target: { host: living.hostname, port: Number(living.port) } })
    const first = `https://${host}:${port}`
    const tls = { ca: Buffer.from(server.caPem), serverName: 'localhost' }
    const credentials = { server: first, tls: () => tls, authorization: async () => 'Bearer secret' }
    const client = createKubeClient({ credentials, servers: () => [first, server.url] })
    if (run === 0) await client.create(paths.nodes, node)
    await client.get(paths.node('n1'))
    network.cut('agent', 'api')
    const touch = async (): Promise<unknown> => client.patchMerge(paths.node('n1'), { metadata: { labels: { run: String(run) } } })
    await time('the first read, on a connection that was open', async () => client.get(paths.node('n1')))
    await time('the first write', touch)
    await time('a read after that', async () => client.get(paths.node('n1')))
    await time('a write after that', touch)
    client.close()
    await network.close()
  }
  await server.close()
  for (const line of columns([
    ['the first server is dead', 'at most'],
    ...[...maxByName].map(([what, ms]) => [what, `${Math.round(ms)} ms`]),
  ]))
    print(line)
}
