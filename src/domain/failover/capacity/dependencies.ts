/** Finds what a failover may need and one room could take with it, by its properties instead of its name. */
import { firstNames } from '../../../consensus/protocol/reasons.ts'
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { readWebhooks, type Webhook } from '../../../lib/kubernetes/webhooks.ts'
import type { Advice } from '../../../lib/problem.ts'
import type { Capacity } from '../../scheduling/capacity.ts'
import { fullName } from '../fence/names.ts'
import type { SeenPod } from './read-cluster.ts'

export interface Dependency extends Advice {
  readonly code: 'Webhook' | 'TolerantController' | 'WebhooksNotRead'
  readonly name: string
}

/** Undefined without the right to read them, as with the RBAC rules of earlier releases. */
export async function readWebhooksIfAllowed(client: KubeClient, call: CallOptions = {}): Promise<readonly Webhook[] | undefined> {
  try {
    return await readWebhooks(client, call)
  } catch (error) {
    if (isKubeError(error, 'not-found')) return []
    if (isKubeError(error, 'forbidden')) return undefined
    throw error
  }
}

const SPREAD = 'run a replica in each room, with topologySpreadConstraints on the room label'

const notRead: Dependency = {
  code: 'WebhooksNotRead',
  name: '',
  reason: 'webhooks were not checked',
  next: 'grant the right to list webhook configurations and EndpointSlices, as deploy/10-rbac.yaml does',
}

const lostWith = (lost: ReadonlySet<string>, webhooks: readonly Webhook[] = []): readonly Webhook[] =>
  webhooks.filter((hook) => hook.pods.length > 0 && hook.pods.every(({ node }) => lost.has(node)))

/** The webhooks that would not return, because none of their pods would move or find a node. */
export function lastingWebhooks(
  lost: ReadonlySet<string>,
  webhooks: readonly Webhook[] | undefined,
  { fits }: Pick<Capacity, 'fits'>,
): readonly Advice[] {
  const mayReturn = (pod: Webhook['pods'][number]): boolean => (fits.get(fullName(pod))?.answer ?? 'does-not-fit') !== 'does-not-fit'
  const names = lostWith(lost, webhooks).flatMap(({ name, pods }) => (pods.some(mayReturn) ? [] : [name]))
  const reason = `webhook ${firstNames(names)} would block the failover, and none of its pods would start in another room`
  return names.length === 0 ? [] : [{ reason, next: SPREAD }]
}

export function dependenciesOn(
  lost: ReadonlySet<string>,
  pods: readonly SeenPod[],
  webhooks: readonly Webhook[] | undefined,
): readonly Dependency[] {
  const dead = lostWith(lost, webhooks)
  const controllers = Map.groupBy(
    pods.filter(({ ownerKind }) => ownerKind === 'ReplicaSet' || ownerKind === 'StatefulSet'),
    ({ namespace, ownerName }) => `${namespace}/${ownerName}`,
  )
  return [
    ...(webhooks === undefined ? [notRead] : []),
    ...[...Map.groupBy(dead, ({ configuration }) => configuration)].map(([name, hooks]): Dependency => {
      const resources = [...new Set(hooks.flatMap((hook) => hook.resources))].join(', ')
      const names = firstNames(
        hooks.map((hook) => hook.name),
        2,
      )
      const reason = `webhook ${names} fails closed on ${resources}, and all its pods are in this room, so the failover waits for it`
      return { code: 'Webhook', name, reason, next: `${SPREAD}; or set failurePolicy: Ignore in ${name}` }
    }),
    ...[...controllers].flatMap(([name, replicas]): readonly Dependency[] => {
      if (!replicas.every(({ nodeName, isToleratingFence }) => isToleratingFence && lost.has(nodeName))) return []
      const reason = `${name} tolerates the taints of a fence, and all its pods are in this room, so the failover does not move it`
      return [{ code: 'TolerantController', name, reason, next: `if VMs need it to start: ${SPREAD}` }]
    }),
  ]
}

// The controllers without which no VM starts, and what their loss adds to the downtime. Pure.

export const CONTROLLERS = /(?:^|-)(virt-api|virt-controller|linstor-controller|linstor-csi-controller|coredns)-/

const ANY_LOSS: Advice = {
  reason: 'without it, VMs wait until another one runs',
  next: 'more replicas, with topologySpreadConstraints on the room label',
}

/** Each waits for a Lease of 15 s, and then for its own start. Piraeus runs only one LINSTOR controller. */
const LOSSES: Readonly<Record<string, Advice>> = {
  'linstor-controller': {
    reason: 'if that room is lost, VMs wait 15 s for its Lease, and then for a new controller to start',
    next: 'Piraeus can run only one, so this is normal. To shorten the wait, see docs/integrations/linstor.md, "Speed"',
  },
  'linstor-csi-controller': {
    reason: 'if that room is lost, VMs wait at least 15 s for its Lease',
    next: 'run one in each room: roomfence piraeus prints the change',
  },
}

/** @param pods by their names without a namespace. A pod outside both rooms has no room, and survives the loss of either. */
export function controllersInOneRoom(
  pods: readonly { readonly name: string; readonly room: string | undefined }[],
): readonly (Advice & { readonly room: string })[] {
  return [...Map.groupBy(pods, ({ name }) => CONTROLLERS.exec(name)?.[1])].flatMap(([program, copies]) => {
    const room = copies[0]?.room
    if (program === undefined || room === undefined || copies.some((copy) => copy.room !== room)) return []
    const { reason, next } = LOSSES[program] ?? ANY_LOSS
    const which = copies.length === 1 ? 'the only copy' : `all ${copies.length} copies`
    return [{ room, reason: `${which} of ${program} in room ${room}: ${reason}`, next }]
  })
}
