/**
 * The kubelet's graceful shutdown ends guests before it ends the agent. KubeVirt takes that for the guest's own wish, and deletes the instance
 * of a RerunOnFailure VM before any fence can record it. So the agent notes these VMs when the shutdown begins. Adapter.
 */
import { textAt } from '../../kubernetes/reading.ts'
import { paths } from '../../kubernetes/resources.ts'
import type { Log } from '../../observe/log.ts'
import { hasShutdownMarker, type ShutdownSigns } from './host-stopping.ts'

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

const CALL_WITHIN_MS = 3_000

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
      signal: AbortSignal.timeout(CALL_WITHIN_MS),
    })
    return items
  }
  const restartOne = async ({ namespace, name }: Guest): Promise<void> => {
    const call = { signal: AbortSignal.timeout(CALL_WITHIN_MS) }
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
