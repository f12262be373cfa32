/** Derives the room settings from the labels of the Nodes. Pure. */
import type { NodeView } from '../../lib/kubernetes/node.ts'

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

/** Suggests a label that splits the nodes in two. It is never used unasked, because wrong rooms would cause wrong fences. */
export function roomLabelAdvice(nodes: readonly Labelled[], roomLabel: string): string {
  const found = Object.keys(nodes[0]?.labels ?? {}).find((key) => {
    const values = new Set(nodes.map(({ labels }) => labels[key] ?? ''))
    return /room|zone|site|hall|region|datacent|location/i.test(key) && values.size === 2 && !values.has('')
  })
  return found === undefined
    ? `give every node its room: kubectl label node NODE ${roomLabel}=ROOM`
    : `if ${found} names your rooms, use --room-label ${found} here and --set roomLabel=${found} with Helm`
}
