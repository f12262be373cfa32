/** CSI-Addons as its manager and one driver answer: a storage that refuses the addresses of every NetworkFence, and takes its time. */
import { CSI_DRIVER } from '../../src/testbed/stand-ins/cluster/fixtures.ts'
import type { Store } from '../../src/testbed/stand-ins/apiserver/store.ts'

const GROUP = 'csiaddons.openshift.io'
export const FENCE_CLASS = 'rbd-fence'

const kinds = { NetworkFence: 'Cluster', NetworkFenceClass: 'Cluster', CSIAddonsNode: 'Namespaced' } as const

interface Stored {
  readonly metadata: { readonly name: string }
  readonly spec: { readonly cidrs: readonly string[]; readonly fenceState: string }
  readonly status?: { readonly message?: string }
}

export interface StandInStorage {
  /** Addresses that it refuses. */
  readonly refused: ReadonlySet<string>
  /** Without it every call fails. */
  isAnswering: boolean
  readonly fences: () => readonly Stored[]
  readonly stop: () => void
}

/** @param clients the addresses of each node, as its plugin names them */
export function installCsiAddons(store: Store, clients: Readonly<Record<string, readonly string[]>>): StandInStorage {
  for (const [kind, scope] of Object.entries(kinds)) {
    const singular = kind.toLowerCase()
    const plural = singular.endsWith('s') ? `${singular}es` : `${singular}s`
    const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
    store.create('customresourcedefinitions', {
      metadata: { name: `${plural}.${GROUP}` },
      spec: {
        group: GROUP,
        scope,
        names: { plural, singular, kind, listKind: `${kind}List` },
        versions: [{ name: 'v1alpha1', served: true, storage: true, schema, subresources: { status: {} } }],
      },
    })
  }
  store.create('networkfenceclasses', {
    metadata: { name: FENCE_CLASS },
    spec: { provisioner: CSI_DRIVER, parameters: { clusterID: 'one', 'csiaddons.openshift.io/networkfence-secret-name': 'rbd' } },
  })
  for (const [node, cidrs] of Object.entries(clients)) {
    const metadata = { name: `${node}-daemonset-plugin`, namespace: 'default', ownerReferences: [] }
    const status = { networkFenceClientStatus: [{ networkFenceClassName: FENCE_CLASS, ClientDetails: [{ id: 'cluster', cidrs }] }] }
    const spec = { driver: { name: CSI_DRIVER, nodeID: node, endpoint: 'pod://plugin.default:9070' } }
    const made = store.create('csiaddonsnodes', { metadata, spec })
    store.update('csiaddonsnodes', { ...structuredClone(made), status }, 'status')
  }
  const refused = new Set<string>()
  const fences = (): readonly Stored[] => store.list('networkfences') as unknown as readonly Stored[]
  const made = { refused, isAnswering: true, fences, stop: () => clearInterval(timer) }
  const timer = setInterval(() => {
    for (const fence of fences()) {
      const isFencing = fence.spec.fenceState === 'Fenced'
      const done = { result: 'Succeeded', message: `${isFencing ? 'fencing' : 'unfencing'} operation successful` }
      const status = made.isAnswering ? done : { result: 'Failed', message: 'no leader' }
      if (fence.status?.message === status.message) continue
      if (made.isAnswering)
        for (const cidr of fence.spec.cidrs)
          if (isFencing) refused.add(cidr)
          else refused.delete(cidr)
      store.update('networkfences', { ...structuredClone(fence), status }, 'status')
    }
  }, 20)
  return made
}
