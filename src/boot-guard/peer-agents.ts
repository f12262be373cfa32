/** Finds out that no agent runs anywhere, as after an uninstallation. Then nobody can fence this node or start its pods elsewhere. Adapter. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import type { PeerAddress } from './membership.ts'

const ANSWER_WITHIN_MS = 1_000

/** Silence proves nothing: the host must answer that its heartbeat port is closed. */
async function isPortClosed({ host, port }: PeerAddress): Promise<boolean> {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4')
  const signal = AbortSignal.timeout(ANSWER_WITHIN_MS)
  try {
    socket.connect(port, host)
    await once(socket, 'connect', { signal })
    socket.send('')
    await once(socket, 'message', { signal })
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ECONNREFUSED'
  } finally {
    socket.close()
  }
}

export const isNoAgentRunning = async (addresses: readonly PeerAddress[]): Promise<boolean> =>
  addresses.length > 0 && (await Promise.all(addresses.map(isPortClosed))).every(Boolean)
