/** What `roomfence check --pre` knows of a cluster. Objects of other products stay as the API server returns them. */
import type { Piraeus } from '../../domain/piraeus/objects.ts'
import type { NodeView } from '../../lib/kubernetes/node.ts'
import type { PodView } from '../../lib/kubernetes/pod.ts'
import { listAt, textAt } from '../../lib/kubernetes/reading.ts'
import type { PersistentVolumeView, VolumeAttachmentView } from '../../lib/kubernetes/volumes.ts'
import type { RoomProblem } from '../room-loss/problems.ts'
import type { Linstor } from './read-linstor.ts'

/** `roomfence init` reads only this, which needs no other right than to list Nodes. */
export interface Nodes {
  readonly roomLabel: string
  readonly nodes: readonly (NodeView & { readonly object: unknown })[]
  /** The room of each node that has one. */
  readonly rooms: ReadonlyMap<string, string>
}

export interface Pod extends PodView {
  readonly spec: unknown
  /** The name of the migration that created this launcher, or empty. */
  readonly migration: string
}

/** The objects that are read if the cluster has this API group: the group, and their path below it. */
export const ADD_ONS = {
  healthChecks: ['remediation.medik8s.io', 'v1alpha1/nodehealthchecks'],
  remediationTemplates: ['self-node-remediation.medik8s.io', 'v1alpha1/selfnoderemediationtemplates'],
  remediationConfigs: ['self-node-remediation.medik8s.io', 'v1alpha1/selfnoderemediationconfigs'],
  longhornSettings: ['longhorn.io', 'v1beta2/settings'],
  longhornReplicas: ['longhorn.io', 'v1beta2/replicas'],
  longhornVolumes: ['longhorn.io', 'v1beta2/volumes'],
  longhornAttachments: ['longhorn.io', 'v1beta2/volumeattachments'],
  harvesterSettings: ['harvesterhci.io', 'v1beta1/settings'],
} as const

export interface Cluster extends Nodes, Readonly<Partial<Record<keyof typeof ADD_ONS, readonly unknown[]>>> {
  readonly pods: readonly Pod[]
  /** What the cluster has against the loss of each room. */
  readonly problems: ReadonlyMap<string, readonly RoomProblem[]>
  /** The ConfigMaps of Rook operators. Absent without CSI-Addons, which Rook needs to fence. */
  readonly rookSettings?: readonly unknown[]
  /** Those of LINSTOR, and all attachments. Both are absent without the right to list them. */
  readonly volumes?: readonly PersistentVolumeView[]
  readonly attachments?: readonly VolumeAttachmentView[]
  /** Absent if there is no LinstorCluster. A string says why it could not be read. */
  readonly piraeus?: Piraeus | string | undefined
  readonly linstor?: Linstor | undefined
}

export const roomsOf = ({ rooms }: Pick<Nodes, 'rooms'>): readonly string[] => [...new Set(rooms.values())].sort()

export const containersOf = ({ spec }: Pod): readonly unknown[] => listAt(spec, 'containers')

export const imagesOf = (pod: Pod): readonly string[] => containersOf(pod).map((container) => textAt(container, 'image'))
