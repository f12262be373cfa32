/** Kills, hangs and restarts KubeVirt's programs on either backend. */
import { hostname } from 'node:os'
import type { Program } from '../../../e2e/cluster/processes.ts'
import { isApiError } from '../../../support/api-client.ts'
import type { Cluster } from './cluster.ts'
import type { AnyObject } from './recording.ts'

const LEASE_PATH = '/apis/coordination.k8s.io/v1/namespaces/kubevirt/leases/virt-controller'

export interface KubeVirtControl {
  /** Who holds virt-controller's leader Lease; empty when nobody does. */
  holder(): Promise<string>
  /** One more virt-controller, which waits for the Lease. */
  standBy(name: string): Promise<void>
  /** The one that leads, and is not asked. */
  killController(): Promise<void>
  /** The usual one, when none is alive: as a restarted pod's container it need not wait for the Lease. */
  startController(): Promise<void>
  /** virt-api accepts calls and answers none: what a stale endpoint of a dead node does. */
  hangApi(): void
  killApi(): Promise<void>
  resumeAnswers(): void
  startApi(): void
}

const setHolder = async ({ api }: Cluster, holderIdentity: string): Promise<void> => {
  await api.patch(LEASE_PATH, { spec: { holderIdentity } })
}
const USUAL = 'virt-controller'

export async function kubevirtControl(cluster: Cluster): Promise<KubeVirtControl> {
  const holder = async (): Promise<string> =>
    (await cluster.api.get<{ spec: { holderIdentity?: string } }>(LEASE_PATH)).spec.holderIdentity ?? ''
  if (cluster.backend.real === undefined) await createLease(cluster)
  return { holder, ...(cluster.backend.real === undefined ? embedded(cluster, holder) : real(cluster, holder)) }
}

type Programs = Omit<KubeVirtControl, 'holder'>

/** The standby virt-controller stays the leader after the suite, which saves a restart. */
function real(cluster: Cluster, holder: () => Promise<string>): Programs {
  const controlPlane = cluster.backend.real?.controlPlane
  const { kubevirt } = controlPlane ?? {}
  if (controlPlane === undefined || kubevirt === undefined) throw new Error(`the backend ${cluster.backend.name} has no KubeVirt programs`)
  const program = (name: string): Program => controlPlane.program(name)
  /** Where no program may have a host name of its own, it leads under the machine's. */
  const leader = async (): Promise<Program> => {
    const name = await holder()
    return program(name === hostname() ? USUAL : name)
  }
  const signalApi = (signal: 'SIGSTOP' | 'SIGCONT'): void => {
    process.kill(-program('virt-api').pid, signal)
  }
  cluster.onEnd(async () => {
    if (program('virt-api').isRunning()) signalApi('SIGCONT')
    else controlPlane.restart('virt-api')
    await cluster.until(
      'virt-api answers as ever',
      async () => cluster.api.get('/apis/subresources.kubevirt.io/v1').then(() => true),
      60_000,
    )
    await cluster.until('a virt-controller leads as ever', async () => (await leader()).isRunning(), 60_000)
  })
  return {
    standBy: async (name) => {
      await kubevirt.startController(name)
    },
    killController: async () => (await leader()).kill(),
    startController: async () => {
      await setHolder(cluster, '')
      controlPlane.restart(USUAL)
    },
    hangApi: () => signalApi('SIGSTOP'),
    resumeAnswers: () => signalApi('SIGCONT'),
    killApi: async () => program('virt-api').kill(),
    startApi: () => {
      controlPlane.restart('virt-api')
    },
  }
}

async function createLease({ api }: Cluster): Promise<void> {
  for (const [path, object] of [
    ['/api/v1/namespaces', { metadata: { name: 'kubevirt' } }],
    [
      LEASE_PATH.slice(0, LEASE_PATH.lastIndexOf('/')),
      { metadata: { name: 'virt-controller' }, spec: { holderIdentity: USUAL, leaseDurationSeconds: 15 } },
    ],
  ] as const)
    await api.create(path, object).catch((error: unknown) => {
      if (!isApiError(error, 409)) throw error
    })
}

/** The calls that KubeVirt's webhooks look at, and those that virt-api serves itself. A delete is none of them. */
const isOfVirtApi = ({ method, path }: { readonly method: string; readonly path: string }): boolean =>
  path.startsWith('/apis/subresources.kubevirt.io/') ||
  (['POST', 'PUT', 'PATCH'].includes(method) && /^\/apis\/kubevirt\.io\/v1\/.*virtualmachine(?:instance)?s/.test(path))

/**
 * The stand-ins write to the store themselves: without virt-api they are stopped, as the real ones' writes would be. A stand-in that starts sees at once
 * that an instance's pod is gone; the real one has given up asking by then, so here it starts when it is reminded of an instance.
 */
function embedded(cluster: Cluster, holder: () => Promise<string>): Programs {
  const inside = cluster.backend.embedded
  if (inside === undefined) throw new Error(`the backend ${cluster.backend.name} has no stand-ins`)
  const { cluster: controllers, store } = inside
  const { faults } = inside.server
  const touched = (): boolean =>
    store.list('virtualmachineinstances').some(({ metadata }) => metadata.annotations?.['roomfence.io/touched'] !== undefined)
  let isAlive = true
  let isAnswered = true
  const run = (): void => {
    if (isAlive && isAnswered) controllers.startController('virt-controller')
    else controllers.stopController('virt-controller')
  }
  const answers = (isAnswering: boolean): void => {
    isAnswered = isAnswering
    run()
  }
  return {
    standBy: async (name) => {
      let isOver = false
      cluster.onEnd(() => {
        isOver = true
      })
      const takeOver = async (): Promise<void> => {
        await cluster.until('the Lease is free', async () => isOver || (await holder()) === '', 60_000)
        if (isOver) return
        await setHolder(cluster, name)
        isAlive = true
        run()
      }
      takeOver().catch(() => undefined)
    },
    killController: async () => {
      isAlive = false
      run()
    },
    startController: async () => {
      isAlive = true
      run()
    },
    hangApi: () => {
      faults.set({ isHanging: true, appliesTo: isOfVirtApi })
      answers(false)
    },
    resumeAnswers: () => {
      faults.set()
      answers(true)
    },
    killApi: async () => {
      faults.set({ answer: { status: 500 }, appliesTo: isOfVirtApi })
      answers(false)
    },
    startApi: () => {
      faults.set()
      const reminded = cluster.until('an instance was touched', touched, 60_000)
      reminded.then(() => answers(true)).catch(() => undefined)
    },
  }
}

/** A pod of KubeVirt's own in the room that will be lost, with its label. */
export async function createControlPod(cluster: Cluster, name: string, label: string, node: string): Promise<AnyObject> {
  const path = '/api/v1/namespaces/kubevirt/pods'
  await cluster.api.create(path, {
    metadata: { name, labels: { 'kubevirt.io': label, app: name } },
    spec: { nodeName: node, terminationGracePeriodSeconds: 1, containers: [{ name: 'main', image: `registry.example/${label}:1` }] },
  })
  cluster.onEnd(async () => {
    await cluster.api.remove(`${path}/${name}`, { gracePeriodSeconds: 0 }).catch((error: unknown) => {
      if (!isApiError(error, 404)) throw error
    })
  })
  return cluster.until(`${name} runs`, async () => {
    const pod = await cluster.api.get<AnyObject>(`${path}/${name}`)
    return (pod.status as { phase?: string }).phase === 'Running' ? pod : undefined
  })
}
