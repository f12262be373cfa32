/** For which volumes a node that loses its permit is reset: a pause does not stop what is mounted (docs/protocol/containment.md, "When it fails"). Pure. */
import type { Workload } from '../../containment/workloads.ts'
import type { VolumeStatus } from '../../storage/drbd/runtime/storage-status.ts'

/** Their names, as things are now, or the pod's where it has none. Freeze mode stops a mounted volume, and nothing else does. */
export function notPausable(
  workloads: readonly Pick<Workload, 'podUid' | 'isMounted' | 'persistentVolumes'>[],
  volumes: readonly Pick<VolumeStatus, 'resource' | 'hasFreezeMode'>[],
): readonly string[] {
  const freezing = new Set(volumes.flatMap(({ resource, hasFreezeMode }) => (hasFreezeMode ? [resource] : [])))
  return workloads.flatMap(({ podUid, isMounted, persistentVolumes }) => {
    if (!isMounted) return []
    return persistentVolumes.length === 0 ? [`pod ${podUid}`] : persistentVolumes.filter((name) => !freezing.has(name))
  })
}
