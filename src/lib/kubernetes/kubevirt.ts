/** The views of a VirtualMachine, its instance and a migration. Pure. */
import { at, listAt, numberAt, textAt, texts } from './reading.ts'
import { annotationsOf, controllerOf, findCondition, isTerminating, namespaced, namespaceOf, unschedulable } from './resources.ts'

const MAX_MESSAGE_LENGTH = 500

export type Condition = Readonly<NonNullable<ReturnType<typeof condition>>>

function condition(object: unknown, type: string, status: 'True' | 'False') {
  const found = findCondition(object, type, status)
  if (found === undefined) return undefined
  return { type, reason: textAt(found, 'reason'), message: textAt(found, 'message').slice(0, MAX_MESSAGE_LENGTH) }
}

export type VirtualMachineView = Readonly<ReturnType<typeof virtualMachineView>>

export function virtualMachineView(object: unknown) {
  const failure = at(object, 'status', 'startFailure')
  const manualRecovery = condition(object, 'ManualRecoveryRequired', 'True')
  return {
    ...namespaced(object),
    runStrategy: textAt(object, 'spec', 'runStrategy') || (at(object, 'spec', 'running') === true ? 'Always' : 'Halted'),
    annotations: annotationsOf(object),
    isTerminating: isTerminating(object),
    printableStatus: textAt(object, 'status', 'printableStatus'),
    /** Queued actions: `Start`, `Stop`. */
    stateChanges: listAt(object, 'status', 'stateChangeRequests').map((request) => textAt(request, 'action')),
    startFailure:
      failure === undefined || failure === null
        ? undefined
        : {
            count: numberAt(failure, 'consecutiveFailCount') ?? 0,
            vmiUid: textAt(failure, 'lastFailedVMIUID'),
            retryAfter: textAt(failure, 'retryAfterTimestamp'),
          },
    isManualRecoveryNeeded: manualRecovery !== undefined,
    failure: manualRecovery ?? condition(object, 'Failure', 'True'),
  }
}

export type VirtualMachineInstanceView = Readonly<ReturnType<typeof virtualMachineInstanceView>>

export function virtualMachineInstanceView(object: unknown) {
  const ready = findCondition(object, 'Ready', 'True')
  const running = listAt(object, 'status', 'phaseTransitionTimestamps').find((one) => textAt(one, 'phase') === 'Running')
  const migration = at(object, 'status', 'migrationState')
  // A post-copy that failed cannot return to its source.
  const isInPostCopy = textAt(migration, 'mode') === 'PostCopy' && textAt(migration, 'targetNode') !== textAt(object, 'status', 'nodeName')
  const disks = disksOf(object)
  const hotplugged = disks.filter(({ isHotplugged }) => isHotplugged).map(({ claim }) => claim)
  const pendingClaims = hotplugged.filter((claim) => disks.every((disk) => disk.claim !== claim || (disk.isHotplugged && disk.isPending)))
  return {
    ...namespaced(object),
    /** RFC 3339, whole seconds. */
    createdAt: textAt(object, 'metadata', 'creationTimestamp'),
    annotations: annotationsOf(object),
    owner: controllerOf(object),
    phase: textAt(object, 'status', 'phase'),
    nodeName: textAt(object, 'status', 'nodeName'),
    isTerminating: isTerminating(object),
    /** Includes hot-plugged volumes, memory dumps and utility volumes. */
    claims: disks.map(({ claim }) => claim),
    ...(hotplugged.length > 0 && { hotplug: { claims: hotplugged, pendingClaims } }),
    ...(isTerminating(object) && { finalizers: texts(listAt(object, 'metadata', 'finalizers')) }),
    /** The scheduler's message, if its pod finds no node. */
    unschedulable: unschedulable(object),
    // The guest runs on the target of a migration in post-copy, although `nodeName` still names the source.
    ...(isInPostCopy && { postCopyNode: textAt(migration, 'targetNode') }),
    // It runs, but its readiness probe has not succeeded.
    ...(textAt(object, 'status', 'phase') === 'Running' && ready === undefined && { isUnready: true }),
    /** Why KubeVirt cannot start it, for example a quota or a webhook that refuses its pod. */
    syncFailure: syncFailureOf(object),
    /** Its reason is `PausedByUser` or `PausedIOError`, for example. */
    pause: condition(object, 'Paused', 'True'),
    notReady: condition(object, 'Ready', 'False'),
    /** When it entered the phase Running, and when it became ready. Empty if it has not, or if KubeVirt does not report the time. */
    runningAt: textAt(running, 'phaseTransitionTimestamp'),
    readyAt: textAt(ready, 'lastTransitionTime'),
  }
}

/** virt-handler gives up its call after 20 s, and libvirt goes on starting the guest. So a timeout is no failure. */
function syncFailureOf(object: unknown): Condition | undefined {
  const failure = condition(object, 'Synchronized', 'False')
  return failure?.message.includes('DeadlineExceeded') === true ? undefined : failure
}

/** The volumes of an instance that are claims. KubeVirt hot-plugs memory dumps and utility volumes too. */
function disksOf(instance: unknown) {
  const statuses = new Map(listAt(instance, 'status', 'volumeStatus').map((status) => [textAt(status, 'name'), status]))
  return [...listAt(instance, 'spec', 'volumes'), ...listAt(instance, 'spec', 'utilityVolumes')].flatMap((volume) => {
    const status = statuses.get(textAt(volume, 'name'))
    const auxiliary = textAt(volume, 'memoryDump', 'claimName') || textAt(volume, 'claimName')
    const claim = diskClaimOf(volume) || auxiliary
    const isHotplugged = auxiliary !== '' || isHotpluggable(volume) || at(status, 'hotplugVolume') !== undefined
    return claim === '' ? [] : [{ claim, isHotplugged, isPending: textAt(status, 'phase') === 'Pending' }]
  })
}

/** @param volume of an instance or a template. @returns empty if it is not a disk on a claim */
export const diskClaimOf = (volume: unknown): string =>
  textAt(volume, 'persistentVolumeClaim', 'claimName') || textAt(volume, 'dataVolume', 'name')

export const isHotpluggable = (volume: unknown): boolean =>
  ['persistentVolumeClaim', 'dataVolume'].some((source) => at(volume, source, 'hotpluggable') === true)

export type MigratableView = Readonly<ReturnType<typeof migratableView>>

/** The large view of an instance, with what a live migration depends on. Agents do not keep it. */
export function migratableView(object: unknown) {
  const unmigratable = findCondition(object, 'LiveMigratable', 'False')
  const migration = at(object, 'status', 'migrationState')
  return {
    ...virtualMachineInstanceView(object),
    /** Wall-clock time at which it entered its phase. Undefined unless it is starting. */
    startingSinceMs: startingSinceMs(object),
    /** The target of a migration in progress, or empty. */
    nextNode: at(migration, 'completed') === true || at(migration, 'failed') === true ? '' : textAt(migration, 'targetNode'),
    /** Why KubeVirt cannot migrate it, or empty. */
    refusal: unmigratable === undefined ? '' : textAt(unmigratable, 'message') || 'KubeVirt gives no reason',
    /** The reason is empty unless its last migration failed. */
    lastFailure: { migration: textAt(migration, 'migrationUid'), reason: textAt(migration, 'failureReason') },
    hasHostModel: ['', 'host-model'].includes(textAt(object, 'spec', 'domain', 'cpu', 'model')),
    /** The terms of its preferred node affinity. */
    preferences: listAt(object, 'spec', 'affinity', 'nodeAffinity', 'preferredDuringSchedulingIgnoredDuringExecution'),
    /** Its claims for TPM and EFI state that KubeVirt replaces by new ones in a migration, as `namespace/name`. */
    replacedClaims: replacedClaimsOf(object),
  }
}

function startingSinceMs(instance: unknown): number | undefined {
  if (['Running', 'Unknown'].includes(textAt(instance, 'status', 'phase'))) return undefined
  const transition = listAt(instance, 'status', 'phaseTransitionTimestamps').at(-1)
  return Date.parse(textAt(transition, 'phaseTransitionTimestamp') || textAt(instance, 'metadata', 'creationTimestamp')) || 0
}

/** Source and target share a state claim only if it is ReadWriteMany. */
const replacedClaimsOf = (instance: unknown): readonly string[] =>
  listAt(instance, 'status', 'volumeStatus').flatMap((volume) => {
    const claim = at(volume, 'persistentVolumeClaimInfo')
    const name = textAt(claim, 'claimName') || textAt(volume, 'name')
    const isReplaced = name.startsWith('persistent-state-for-') && !listAt(claim, 'accessModes').includes('ReadWriteMany')
    return isReplaced ? [`${namespaceOf(instance)}/${name}`] : []
  })

/** On a launcher that was created as the target of a live migration: the uid of that migration. */
export const MIGRATION_LABEL = 'kubevirt.io/migrationJobUID'

export type MigrationView = Readonly<ReturnType<typeof migrationView>>

export const migrationView = (object: unknown) => ({
  ...namespaced(object),
  /** The name of the instance. */
  name: textAt(object, 'spec', 'vmiName'),
  phase: textAt(object, 'status', 'phase') || 'Pending',
  /** Why it failed or does not advance, if KubeVirt says so. */
  problem:
    textAt(object, 'status', 'migrationState', 'failureReason') || listAt(object, 'status', 'conditions').flatMap(reasonOf).join('; '),
})

/** Every condition of a migration names something that holds it up. */
function reasonOf(entry: unknown): readonly string[] {
  const type = textAt(entry, 'type')
  if (textAt(entry, 'status') === 'False') return []
  if (type === 'migrationRejectedByResourceQuota') return ['a ResourceQuota has no room for its target pod']
  return [textAt(entry, 'message') || textAt(entry, 'reason') || type]
}
