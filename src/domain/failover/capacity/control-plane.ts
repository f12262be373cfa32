/** Whether the Kubernetes control plane survives the loss of a room (docs/install.md, "The control plane"). Pure. */
import { firstNames } from '../../../consensus/protocol/reasons.ts'
import { listAt, mapAt, textAt } from '../../../lib/kubernetes/reading.ts'
import type { Problem } from '../../../lib/problem.ts'

/** One etcd member or one API server. */
interface Instance {
  /** Absent if the operator stated it. */
  readonly node?: string
  /** A room, or any other location. Empty if its Node has no room label. */
  readonly room: string
  readonly isDown?: boolean
}

/** An empty list means that the component is not visible, as with an external etcd or a hosted control plane. */
export interface ControlPlane {
  readonly etcd: readonly Instance[]
  readonly apiServers: readonly Instance[]
}

/** The operator's statement: a room or `outside` for each instance. It replaces what the cluster shows. */
export interface StatedControlPlane {
  readonly etcd?: readonly string[] | undefined
  readonly apiServers?: readonly string[] | undefined
}

export interface ControlPlaneNode {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly isDown: boolean
  readonly isTalos: boolean
}

export interface ControlPlanePod {
  readonly namespace: string
  readonly nodeName: string
  readonly labels: Readonly<Record<string, string>>
}

export const controlPlaneNode = (object: unknown): ControlPlaneNode => ({
  name: textAt(object, 'metadata', 'name'),
  labels: mapAt(object, 'metadata', 'labels'),
  isDown: listAt(object, 'status', 'conditions').some((one) => textAt(one, 'type') === 'Ready' && textAt(one, 'status') !== 'True'),
  isTalos: textAt(object, 'status', 'nodeInfo', 'osImage').startsWith('Talos'),
})

const hasRole = ({ labels }: ControlPlaneNode, ...roles: readonly string[]): boolean =>
  roles.some((role) => `node-role.kubernetes.io/${role}` in labels)

/**
 * kubeadm, RKE2 and OpenShift run etcd in static pods. k3s and RKE2 label its nodes. Talos runs it outside Kubernetes, on every control
 * plane node. Other pods called etcd belong to applications, so only those of the system's namespaces count.
 */
export function findControlPlane(nodes: readonly ControlPlaneNode[], pods: readonly ControlPlanePod[], roomLabel: string): ControlPlane {
  const nodesWith = (component: string): ReadonlySet<string> =>
    new Set(
      pods
        .filter(
          ({ namespace, labels }) =>
            (namespace === 'kube-system' && labels['tier'] === 'control-plane' && labels['component'] === component) ||
            (namespace === `openshift-${component}` && [component, namespace].includes(labels['app'] ?? '')),
        )
        .map(({ nodeName }) => nodeName),
    )
  const [etcdPods, apiPods] = [nodesWith('etcd'), nodesWith('kube-apiserver')]
  const isServer = (node: ControlPlaneNode): boolean => hasRole(node, 'control-plane', 'controlplane', 'master')
  const instances = (isRunning: (node: ControlPlaneNode) => boolean): readonly Instance[] =>
    nodes.filter(isRunning).map(({ name, labels, isDown }) => ({ node: name, room: labels[roomLabel] ?? '', isDown }))
  return {
    etcd: instances((node) => etcdPods.has(node.name) || hasRole(node, 'etcd') || (node.isTalos && isServer(node))),
    apiServers: instances((node) => apiPods.has(node.name) || isServer(node)),
  }
}

export interface ControlPlaneFacts {
  /** Undefined until the cluster has been read. */
  readonly found: ControlPlane | undefined
  readonly stated: StatedControlPlane
  /** The datastore takeover replaces etcd. */
  readonly hasTakeover: boolean
  readonly rooms: readonly string[]
}

export interface RoomProblems {
  /** The room must not be lost. */
  readonly obstacles: readonly Problem[]
  /** What could not be checked. */
  readonly unknowns: readonly Problem[]
}

const OUTSIDE = 'outside'
const GUIDE = 'docs/install.md, "The control plane"'

const COMPONENTS = {
  etcd: {
    name: 'etcd',
    survives: (left: number, all: number): boolean => 2 * left > all,
    lost: (lost: number, all: number): string => `etcd would lose its majority, with ${lost} of its ${all} members`,
    remedy: 'run one etcd member in each room and a third outside both, or use the datastore takeover',
    flag: '--etcd-rooms',
  },
  apiServers: {
    name: 'the API server',
    survives: (left: number): boolean => left > 0,
    lost: (): string => 'no API server would be left',
    remedy: 'run an API server in each room',
    flag: '--api-server-rooms',
  },
} as const

function judgeComponent(key: keyof ControlPlane, room: string, { found, stated, rooms }: ControlPlaneFacts): Partial<RoomProblems> {
  const { name, survives, lost, remedy, flag } = COMPONENTS[key]
  const state = `state where it runs, in the value controlPlane.${key} or with check --pre ${flag}: ${GUIDE}`
  const unknown = (reason: string): Partial<RoomProblems> => ({ unknowns: [{ code: 'ControlPlaneUnknown', reason, next: state }] })
  const statement = stated[key] ?? []
  const misspelled = statement.find((place) => place !== OUTSIDE && !rooms.includes(place))
  if (misspelled !== undefined) return unknown(`"${misspelled}", stated for ${name}, is neither ${rooms.join(', ')} nor ${OUTSIDE}`)
  const instances: readonly Instance[] | undefined = statement.length > 0 ? statement.map((place) => ({ room: place })) : found?.[key]
  // The caller reports that the cluster has not been read.
  if (instances === undefined) return {}
  if (instances.length === 0) return unknown(`the cluster does not show where ${name} runs`)
  const left = instances.filter((one) => one.room !== room && one.isDown !== true)
  const named = (some: readonly Instance[]): string => firstNames(some.flatMap(({ node }) => node ?? []))
  if (!survives(left.length, instances.length)) {
    const gone = instances.filter((one) => !left.includes(one))
    const reason = `${lost(gone.length, instances.length)}${named(gone) === '' ? '' : ` (${named(gone)})`}, so no VM would restart`
    const down = gone.filter((one) => one.room !== room)
    const isRepairable = survives(left.length + down.length, instances.length)
    return { obstacles: [{ code: 'ControlPlaneLost', reason, next: isRepairable ? `bring back ${named(down)}` : `${remedy}: ${GUIDE}` }] }
  }
  const unlabelled = left.filter((one) => one.room === '')
  return survives(left.length - unlabelled.length, instances.length)
    ? {}
    : unknown(`${name} depends on ${named(unlabelled)}, whose room is not known`)
}

export function controlPlaneProblems(room: string, facts: ControlPlaneFacts): RoomProblems {
  const judged = (facts.hasTakeover ? (['apiServers'] as const) : (['etcd', 'apiServers'] as const)).map((key) =>
    judgeComponent(key, room, facts),
  )
  return { obstacles: judged.flatMap(({ obstacles = [] }) => obstacles), unknowns: judged.flatMap(({ unknowns = [] }) => unknowns) }
}
