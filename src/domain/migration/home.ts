/** Each VM's home room, and whether it can migrate there now (docs/operations.md, "Home rooms"). Pure. */
import type { NodeView } from '../../lib/kubernetes/node.ts'
import { listAt, numberAt, textAt, texts } from '../../lib/kubernetes/reading.ts'
import type { Fence } from '../failover/fence/fence.ts'
import { fullName } from '../failover/fence/names.ts'
import { type Guest, roomOfNode, roomsOfSite, type Site } from './cluster.ts'
import { obstaclesOf } from './obstacles.ts'
import { type UnsoundReplica, unsoundText } from './replicas.ts'

/** A member of the cluster, as an agent's status shows it. */
export interface MemberStatus {
  readonly node: string
  readonly room: string
  readonly standing: string
  readonly isInMaintenance: boolean
  readonly mayBeInQuarantine?: boolean
  readonly unsound?: readonly UnsoundReplica[]
}

export const withReplicas = (members: readonly MemberStatus[], unsound: readonly UnsoundReplica[]): readonly MemberStatus[] =>
  members.map((member) => ({ ...member, unsound: unsound.filter(({ node }) => node === member.node) }))

export interface AwayVm {
  readonly namespace: string
  readonly name: string
  readonly runsOn: string
  /** A room. */
  readonly home: string
  /** Empty if it can migrate now. */
  readonly waitsFor: string
}

export interface Homecoming {
  readonly roomLabel: string
  readonly vms: readonly AwayVm[]
}

export interface HomeInput {
  readonly site: Site
  readonly fences: readonly Pick<Fence, 'spec' | 'status'>[]
  readonly members: readonly MemberStatus[]
}

/** The one room that the VM's preferred node affinity weighs highest, if there is one. */
export function preferredRoom({ preferences }: Guest, site: Site): string | undefined {
  const weightOf = (room: string, term: unknown): number => {
    const rules = listAt(term, 'preference', 'matchExpressions').filter((rule) => textAt(rule, 'key') === site.roomLabel)
    const admits = (rule: unknown): boolean => textAt(rule, 'operator') === (texts(listAt(rule, 'values')).includes(room) ? 'In' : 'NotIn')
    return rules.length > 0 && rules.every(admits) ? (numberAt(term, 'weight') ?? 0) : 0
  }
  const [first, second] = roomsOfSite(site)
    .map((room) => ({ room, weight: preferences.reduce<number>((sum, term) => sum + weightOf(room, term), 0) }))
    .toSorted((a, b) => b.weight - a.weight)
  return first && first.weight > (second?.weight ?? 0) ? first.room : undefined
}

/** The room from which the newest incident moved each VM. In a drill, KubeVirt restarts most VMs before the fence lists them. */
function fencedFrom({ site, fences }: HomeInput): ReadonlyMap<string, string> {
  const moved = fences
    .toSorted((a, b) => a.spec.epoch - b.spec.epoch)
    .flatMap(({ status: { workloads, report } }) => [
      ...(report?.earlyVms ?? []),
      ...workloads.filter(({ kind, state, outcome }) => kind !== 'Pod' && (state === 'running' || outcome?.state === 'running')),
    ])
  return new Map(moved.map((workload) => [fullName(workload), roomOfNode(site, workload.node)]))
}

/** A node may vote while it still resyncs. During its quarantine, a VM that migrated there would be paused. */
export function whyNotBack({
  node,
  standing,
  isInMaintenance,
  mayBeInQuarantine,
  unsound: [replica] = [],
}: MemberStatus): string | undefined {
  if (isInMaintenance) return `${node} is in maintenance`
  if (standing === 'fenced') return `${node} is fenced`
  if (standing !== 'voting') return `${node} does not vote yet, so its replicas may not be in sync`
  if (replica) return unsoundText(replica)
  return mayBeInQuarantine === true ? `${node} may still be in quarantine` : undefined
}

/** The scheduler may choose any node of the room that is not tainted, so all of those must be back. */
function whyClosed(room: string, members: readonly MemberStatus[]): string | undefined {
  const inRoom = members.filter((member) => member.room === room)
  const untainted = inRoom.filter(({ standing }) => standing !== 'fenced')
  if (inRoom.length === 0) return `there is no room ${room}`
  return (untainted.length === 0 ? inRoom : untainted).map(whyNotBack).find((why) => why !== undefined)
}

const isBack = (host: NodeView, members: readonly MemberStatus[]): boolean =>
  members.every((member) => member.node !== host.name || whyNotBack(member) === undefined)

export interface ReturnPlan extends Homecoming {
  /** Nodes that `evacuate` cordoned, and that are in service again. */
  readonly uncordon: readonly NodeView[]
  /** Why to wait for each node that this plan needs, and that is on its way back. */
  readonly awaited: readonly string[]
  /** VMs that are at home and no longer need their annotation. */
  readonly settled: readonly Guest[]
}

export function planHomecoming(input: HomeInput): ReturnPlan {
  const { site, members } = input
  const fenced = fencedFrom(input)
  const homeOf = (guest: Guest): string => preferredRoom(guest, site) ?? (guest.notedHome || (fenced.get(fullName(guest)) ?? ''))
  const running = site.guests.filter(({ phase }) => phase === 'Running')
  const away = Map.groupBy(
    running.filter((guest) => !['', roomOfNode(site, guest.nodeName)].includes(homeOf(guest))),
    homeOf,
  )
  const vms = [...away].flatMap(([home, guests]) => {
    const targets = site.nodes.filter((host) => host.labels[site.roomLabel] === home && host.cordon !== 'other' && isBack(host, members))
    const [closed, obstacles] = [whyClosed(home, members), obstaclesOf(site, guests, targets, { [site.roomLabel]: home })]
    return guests.map(({ namespace, name, nodeName, uid }) => ({
      namespace,
      name,
      runsOn: nodeName,
      home,
      waitsFor: closed ?? obstacles.get(uid) ?? '',
    }))
  })
  const cordoned = site.nodes.filter(({ cordon }) => cordon === 'evacuate')
  const isNeeded = ({ node, room }: MemberStatus): boolean => away.has(room) || cordoned.some(({ name }) => name === node)
  // virt-handler restarts after an un-fence.
  const isStarting = ({ labels }: NodeView): boolean =>
    labels['kubevirt.io/schedulable'] === 'false' && vms.some(({ home, waitsFor }) => home === labels[site.roomLabel] && waitsFor !== '')
  const whyAwaited = (member: MemberStatus): string | undefined =>
    whyNotBack(member) ??
    (site.nodes.some((host) => host.name === member.node && isStarting(host)) ? `virt-handler on ${member.node} is not ready` : undefined)
  // Without its annotation, an old fence could name another home.
  const isSettled = (guest: Guest): boolean =>
    guest.notedHome !== '' &&
    [roomOfNode(site, guest.nodeName), fenced.get(fullName(guest)) ?? guest.notedHome].every((room) => room === guest.notedHome)
  return {
    roomLabel: site.roomLabel,
    vms,
    uncordon: cordoned.filter((host) => isBack(host, members)),
    awaited: members.filter((member) => !member.isInMaintenance && isNeeded(member)).flatMap((member) => whyAwaited(member) ?? []),
    settled: running.filter(isSettled),
  }
}
