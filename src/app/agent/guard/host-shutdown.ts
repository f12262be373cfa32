/**
 * Whether this host is shutting down (docs/protocol/containment.md, "When the host shuts down"). Only positive signs count: a failed liveness
 * probe also sends SIGTERM, and must cost no VM. Adapter.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { listAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { sleep } from '../../../lib/time/clock.ts'

export interface ShutdownSigns {
  readonly stateDirectory: string
  readonly node: string
  readonly bootId: string
  readonly client: KubeClient
}

const ASK_TIMEOUT_MS = 1_000

/** The host's unit writes the boot id here when logind announces a shutdown, or when systemd stops it. */
export const hostStoppingFile = (stateDirectory: string): string => `${stateDirectory}/host-stopping`

/** A soft reboot keeps the boot id, so an agent must not believe a marker that is older than itself. */
export const clearShutdownMarker = (stateDirectory: string): void => rmSync(hostStoppingFile(stateDirectory), { force: true })

function hasShutdownMarker({ stateDirectory, bootId }: ShutdownSigns): boolean {
  try {
    const file = hostStoppingFile(stateDirectory)
    return existsSync(file) && readFileSync(file, 'utf8').trim() === bootId
  } catch {
    return false
  }
}

export async function isHostStopping(host: ShutdownSigns): Promise<boolean> {
  if (hasShutdownMarker(host)) return true
  const node = await host.client.get(paths.node(host.node), { signal: AbortSignal.timeout(ASK_TIMEOUT_MS) }).catch(() => undefined)
  const isAnnounced = listAt(node, 'status', 'conditions').some(
    (condition) => textAt(condition, 'type') === 'Ready' && textAt(condition, 'message').includes('node is shutting down'),
  )
  return (isAnnounced && textAt(node, 'status', 'nodeInfo', 'bootID') === host.bootId) || hasShutdownMarker(host)
}

/** The kubelet updates its Node every ten seconds. */
const REPORTED_TIMEOUT_MS = 12_000
const ASK_EVERY_MS = 500

/**
 * Waits until the kubelet has reported that it uses no volume. If it stops before that, the failover waits until the Node is silent, which
 * takes most of a minute. Returns false after the time limit.
 */
export async function untilVolumesReleased({ client, node }: ShutdownSigns, withinMs = REPORTED_TIMEOUT_MS): Promise<boolean> {
  const signal = AbortSignal.timeout(withinMs)
  while (!signal.aborted) {
    const object = await client.get(paths.node(node), { signal }).catch(() => undefined)
    if (object !== undefined && listAt(object, 'status', 'volumesInUse').length === 0) return true
    await sleep(ASK_EVERY_MS, signal)
  }
  return false
}

// The kubelet's graceful shutdown ends guests before it ends the agent. KubeVirt takes that for the guest's own wish, and deletes the instance
// of a RerunOnFailure VM before any fence can record it. So the agent notes these VMs when the shutdown begins.

interface Guest {
  readonly namespace: string
  readonly name: string
}

export interface StoppedGuests {
  /** Call several times a second. */
  readonly review: () => void
  /** Call once the node's kill is verified. Never rejects. */
  readonly restart: () => Promise<void>
}

const CALL_TIMEOUT_MS = 3_000

export function watchStoppedGuests(host: ShutdownSigns, log: Log): StoppedGuests {
  const { client, node } = host
  let running: Promise<readonly Guest[]> | undefined
  const listRunning = async (): Promise<readonly Guest[]> => {
    const { items } = await client.list(paths.virtualMachineInstances, {
      project: (vmi) =>
        textAt(vmi, 'status', 'nodeName') === node &&
        textAt(vmi, 'status', 'phase') === 'Running' &&
        textAt(vmi, 'metadata', 'deletionTimestamp') === ''
          ? { namespace: textAt(vmi, 'metadata', 'namespace'), name: textAt(vmi, 'metadata', 'name') }
          : undefined,
      signal: AbortSignal.timeout(CALL_TIMEOUT_MS),
    })
    return items
  }
  const restartOne = async ({ namespace, name }: Guest): Promise<void> => {
    const call = { signal: AbortSignal.timeout(CALL_TIMEOUT_MS) }
    const vm = await client.get(paths.virtualMachine(namespace, name), call)
    // KubeVirt refuses to start a VM that runs or is about to.
    if (textAt(vm, 'spec', 'runStrategy') === 'RerunOnFailure')
      await client.putSubresource(paths.startVirtualMachine(namespace, name), {}, call)
  }
  return {
    review: () => {
      running = hasShutdownMarker(host) ? (running ?? listRunning().catch(() => [])) : undefined
    },
    restart: async () => {
      const guests = (await running) ?? []
      await Promise.all(
        guests.map((guest) =>
          restartOne(guest).catch((error: unknown) => log.info({ error, ...guest }, 'the start of a VM was not accepted')),
        ),
      )
    },
  }
}
