/** Compares what is stored outside this node's state directory with the running cluster, for `roomfence init` and `roomfence check`. */
import type { Epoch } from '../../../consensus/protocol/ids.ts'
import { firstNames } from '../../../consensus/protocol/reasons.ts'
import type { HttpWitness } from '../../../consensus/witness/http-client.ts'
import { readFences } from '../../../domain/failover/fence/fence-object.ts'
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { ignoring } from '../../../lib/kubernetes/errors.ts'
import { listNodes, nodeView } from '../../../lib/kubernetes/node.ts'
import { numberAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { type Finding, warn } from '../../../report/check.ts'
import { agentsOn, GENESIS_NAME, readGenesis } from '../state/membership-source.ts'

export interface StoredItem {
  readonly kind: 'genesis' | 'Fence' | 'OperatorRequest' | 'register' | 'state directory'
  readonly name: string
  readonly clusterId: string
  readonly epoch: number
}

/** The manifests of earlier versions do not let `init` list custom resources. */
const unlessForbidden = async <Item>(reading: Promise<readonly Item[]>): Promise<readonly Item[]> =>
  (await reading.catch(ignoring('forbidden', 'not-found'))) ?? []

function storedRequest(object: unknown): StoredItem | undefined {
  const clusterId = textAt(object, 'spec', 'clusterId')
  if (clusterId === '') return undefined
  return { kind: 'OperatorRequest', name: textAt(object, 'metadata', 'name'), clusterId, epoch: numberAt(object, 'spec', 'epoch') ?? 0 }
}

/** Everything that the API server knows. Each agent reports its state directory on its Node. */
export async function readStored(client: KubeClient, namespace: string, call: CallOptions = {}): Promise<readonly StoredItem[]> {
  const [genesis, fences, requests, nodes] = await Promise.all([
    readGenesis(client, namespace),
    unlessForbidden(readFences(client, call)),
    unlessForbidden(client.list(paths.operatorRequests, { ...call, project: storedRequest }).then(({ items }) => items)),
    client.list(paths.nodes, { ...call, project: nodeView }),
  ])
  return [
    ...(genesis ? [{ kind: 'genesis', name: GENESIS_NAME, clusterId: genesis.clusterId, epoch: 0 } as const] : []),
    ...fences.map(({ name, spec: { clusterId, epoch } }): StoredItem => ({ kind: 'Fence', name, clusterId, epoch })),
    ...requests,
    ...agentsOn(nodes.items).flatMap(({ node, cluster }): readonly StoredItem[] =>
      cluster ? [{ kind: 'state directory', name: node, clusterId: cluster.id, epoch: cluster.epoch }] : [],
    ),
  ]
}

/** Empty if there is no witness, or it does not answer. The read counts as no ack. */
export async function readRegister(witness: Pick<HttpWitness, 'request'> | undefined): Promise<readonly StoredItem[]> {
  const answer = await witness?.request({ kind: 'read', id: 0, epoch: -1 as Epoch, digest: '' })
  return answer?.kind === 'register' ? [{ ...answer.register.membership, kind: 'register', name: 'of the witness' }] : []
}

/** @param difference see `bootGuardMismatch` */
export const bootGuardLeftover = (node: string, difference: string): Finding =>
  warn(
    `the boot guard on ${node} is left over: ${difference}`,
    `enable bootGuard in the chart and restart the agent of ${node}, or remove the guard: docs/remove.md`,
  )

/** The boot guards that the agents reported when they started. */
export async function readLeftoverBootGuards(client: KubeClient): Promise<readonly Finding[]> {
  const items = await listNodes(client)
  return agentsOn(items).flatMap(({ node, leftoverBootGuard }) =>
    leftoverBootGuard === undefined ? [] : [bootGuardLeftover(node, leftoverBootGuard)],
  )
}

/** The failover compares the two ids to see whether a node has rebooted. The host agent adds a suffix to its own. */
export function otherBootId(node: string, ofAgent: string, ofKubelet: string): readonly Finding[] {
  if (ofAgent.startsWith(ofKubelet)) return []
  const reason = `Node ${node} shows the boot id ${ofKubelet}, but its agent reads ${ofAgent}: after a fence, its pods on storage other than DRBD would wait for an operator`
  return [{ level: 'warn', reason, next: 'make sure that its kubelet runs, and that bootIdFile is the file that the kubelet reads' }]
}

const REMOVAL: Readonly<Record<StoredItem['kind'], (names: string, namespace: string) => string>> = {
  genesis: (name, namespace) => `kubectl -n ${namespace} delete configmap ${name}`,
  Fence: (names) => `kubectl delete fence ${names}`,
  OperatorRequest: (names) => `kubectl delete operatorrequest ${names}`,
  register: () => 'if that cluster no longer exists, restart the witness with an empty state directory; otherwise use another witness',
  'state directory': (names) => `on ${names}: rm -r /var/lib/roomfence/protocol, then delete the agent's pod`,
}

/** State that is older than the cluster is normal: objects are its history, and the agents bring the register and each other up to date. */
export function mismatches(
  stored: readonly StoredItem[],
  cluster: Pick<StoredItem, 'clusterId' | 'epoch'>,
  namespace: string,
): readonly Finding[] {
  const odd = stored.filter(({ clusterId, epoch }) => clusterId !== cluster.clusterId || epoch > cluster.epoch)
  return [...Map.groupBy(odd, ({ kind }) => kind)].flatMap(([kind, ofKind]) =>
    [...Map.groupBy(ofKind, ({ clusterId }) => clusterId)].map(([clusterId, group]): Finding => {
      const names = group.map(({ name }) => name)
      const what = `${kind} ${firstNames(names)}`
      const removal = REMOVAL[kind](names.join(' '), namespace)
      const isVoter = kind === 'register' || kind === 'state directory'
      if (clusterId !== cluster.clusterId)
        return {
          level: isVoter ? 'fail' : 'warn',
          reason: `${what}: from cluster ${clusterId}, not ${cluster.clusterId}, and therefore ignored`,
          next: removal,
        }
      return {
        level: kind === 'OperatorRequest' ? 'warn' : 'fail',
        reason: `${what}: at epoch ${Math.max(...group.map(({ epoch }) => epoch))}, later than epoch ${cluster.epoch}`,
        next: `compare roomfence status in both rooms${isVoter ? ', and fix the links between them' : `; if no node has that epoch: ${removal}`}`,
      }
    }),
  )
}
