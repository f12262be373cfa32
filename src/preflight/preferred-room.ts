/** Chooses the preferred room when the operator names none. Pure. */
import type { NodeView } from '../kubernetes/resources.ts'

type Labelled = Pick<NodeView, 'labels'>

const countRole = (nodes: readonly Labelled[], role: string): number =>
  nodes.filter(({ labels }) => `node-role.kubernetes.io/${role}` in labels).length

/** The room that wins a tie needs an API server, so etcd and control plane nodes count first. Then the size decides, then the name. */
export function defaultPreferredRoom(nodes: readonly Labelled[], roomLabel: string): string {
  const rooms = [...Map.groupBy(nodes, ({ labels }) => labels[roomLabel] ?? '')].filter(([room]) => room !== '')
  const ranked = rooms.toSorted(
    ([name, one], [otherName, other]) =>
      countRole(other, 'etcd') - countRole(one, 'etcd') ||
      countRole(other, 'control-plane') - countRole(one, 'control-plane') ||
      other.length - one.length ||
      (name < otherName ? -1 : 1),
  )
  return ranked[0]?.[0] ?? ''
}
