/**
 * Whether this host is shutting down (docs/protocol/containment.md, "When the host shuts down"). Only positive signs count: a failed liveness
 * probe also sends SIGTERM, and must cost no VM. Adapter.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import type { KubeClient } from '../../kubernetes/client.ts'
import { listAt, textAt } from '../../kubernetes/reading.ts'
import { paths } from '../../kubernetes/resources.ts'
import { sleepUnless } from '../../kubernetes/watch.ts'

export interface ShutdownSigns {
  readonly stateDirectory: string
  readonly node: string
  readonly bootId: string
  readonly client: KubeClient
}

const ASK_WITHIN_MS = 1_000

/** The host's unit writes the boot id here when logind announces a shutdown, or when systemd stops it. */
export const hostStoppingFile = (stateDirectory: string): string => `${stateDirectory}/host-stopping`

/** A soft reboot keeps the boot id, so an agent must not believe a marker that is older than itself. */
export const clearShutdownMarker = (stateDirectory: string): void => rmSync(hostStoppingFile(stateDirectory), { force: true })

export function hasShutdownMarker({ stateDirectory, bootId }: ShutdownSigns): boolean {
  try {
    const file = hostStoppingFile(stateDirectory)
    return existsSync(file) && readFileSync(file, 'utf8').trim() === bootId
  } catch {
    return false
  }
}

export async function isHostStopping(host: ShutdownSigns): Promise<boolean> {
  if (hasShutdownMarker(host)) return true
  const node = await host.client.get(paths.node(host.node), { signal: AbortSignal.timeout(ASK_WITHIN_MS) }).catch(() => undefined)
  const isAnnounced = listAt(node, 'status', 'conditions').some(
    (condition) => textAt(condition, 'type') === 'Ready' && textAt(condition, 'message').includes('node is shutting down'),
  )
  return (isAnnounced && textAt(node, 'status', 'nodeInfo', 'bootID') === host.bootId) || hasShutdownMarker(host)
}

/** The kubelet updates its Node every ten seconds. */
const REPORTED_WITHIN_MS = 12_000
const ASK_EVERY_MS = 500

/**
 * Waits until the kubelet has reported that it uses no volume. If it stops before that, the failover waits until the Node is silent, which
 * takes most of a minute. Returns false after the time limit.
 */
export async function untilVolumesReleased({ client, node }: ShutdownSigns, withinMs = REPORTED_WITHIN_MS): Promise<boolean> {
  const signal = AbortSignal.timeout(withinMs)
  while (!signal.aborted) {
    const object = await client.get(paths.node(node), { signal }).catch(() => undefined)
    if (object !== undefined && listAt(object, 'status', 'volumesInUse').length === 0) return true
    await sleepUnless(ASK_EVERY_MS, signal)
  }
  return false
}
