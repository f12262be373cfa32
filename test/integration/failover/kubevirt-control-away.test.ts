/** virt-controller and virt-api are not in the lost room, but down while it is lost. */
import { describe, expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { kubevirtControl } from './harness/kubevirt-control.ts'
import { createStatefulSet, createVm, phaseOf, vmisOf } from './harness/objects.ts'

interface ControlAway extends ObservedFailover {
  readonly result: FailoverResult
  readonly uids: ReadonlyMap<string, string>
  readonly phasesWhileAway: readonly string[]
  readonly eventWhileAway: readonly { readonly kind: string; readonly subject?: string }[]
  readonly fenceWhileAway: string
}

/** A write that was more than a dry run, and succeeded. */
const isTouch = ({ verb, path, isDryRun, outcome }: ObservedFailover['writes'][number]): boolean =>
  verb === 'patch' && path.includes('/virtualmachineinstances/') && !isDryRun && outcome === 'ok'

async function setup(cluster: Cluster): Promise<ControlAway> {
  const { api, namespace } = cluster
  const control = await kubevirtControl(cluster)
  await createVm(api, namespace, { name: 'first', room: LOST_ROOM })
  await createVm(api, namespace, { name: 'second', room: LOST_ROOM, runStrategy: 'Manual' })
  await createStatefulSet(api, namespace, { name: 'db', room: LOST_ROOM, accessMode: 'ReadWriteOnce' })
  await cluster.startVm('second')
  for (const name of ['first', 'second']) await cluster.vmiRuns(name, LOST_ROOM)
  await cluster.podsRun('db', LOST_ROOM)
  const uids = new Map((await vmisOf(cluster)).map(({ metadata }) => [metadata.name, metadata.uid]))
  await control.killController()
  await control.killApi()
  await cluster.powerOff()
  const observed = cluster.failover()
  await cluster.podsRun('db', SURVIVING_ROOM)
  // More than one round of steps: what the first came to has been reported by then.
  const inVain = (): number =>
    observed.writes.filter(({ path, outcome }) => path.endsWith('/virtualmachineinstances/first') && outcome !== 'ok').length
  await cluster.until('KubeVirt was asked in vain, and again', () => inVain() > 2)
  const phasesWhileAway = (await vmisOf(cluster)).map(phaseOf)
  const fenceWhileAway = (await cluster.fence(observed.committed.id)).status?.phase ?? ''
  const eventWhileAway = [...observed.events]
  control.startApi()
  // A running virt-controller reconciles every instance, so none may be left to touch.
  await cluster.until('an instance was touched', () => observed.writes.some(isTouch))
  await cluster.log.settled()
  await control.startController()
  const result = await cluster.ended(observed)
  await cluster.log.settled()
  return { ...observed, result, uids, phasesWhileAway, eventWhileAway: eventWhileAway, fenceWhileAway }
}

describe('an outage of virt-controller and virt-api', () => {
  const test = sharedCluster('kubevirt-control-away', setup)

  test('kubevirt-away-others-served: other workloads move while KubeVirt is down, and the API server is not reported as down', async ({
    observed: { phasesWhileAway, eventWhileAway, fenceWhileAway },
  }) => {
    expect(phasesWhileAway).toEqual(['Running', 'Running'])
    // It depends on the machine whether KubeVirt has been away for long enough to call an operator.
    expect(['Acting', 'NeedsOperator']).toContain(fenceWhileAway)
    const reported = eventWhileAway.map(({ kind }) => kind)
    expect(reported).toContain('step-failed')
    expect(reported).not.toContain('api-unavailable')
  })

  test('kubevirt-away-touched: old instances are touched only after virt-api has accepted a dry run', async ({
    observed: { writes, uids },
    cluster,
  }) => {
    const touches = writes.filter(({ verb, path }) => verb === 'patch' && path.includes('/virtualmachineinstances/'))
    const failed = touches.filter(({ outcome }) => outcome !== 'ok')
    expect(failed.length).toBeGreaterThan(0)
    expect(touches.some(isTouch)).toBe(true)
    // A touch can still fail after its dry run, because virt-controller may delete the instance in between.
    for (const [index, { path, isDryRun }] of touches.entries())
      if (!isDryRun) expect(touches.slice(0, index).findLast((one) => one.path === path)).toMatchObject({ isDryRun: true, outcome: 'ok' })
    const touched = cluster.log
      .changes('virtualmachineinstances')
      .filter(({ object }) => object.metadata.annotations?.['roomfence.io/touched'] !== undefined)
    expect(touched.length).toBeGreaterThan(0)
    expect(touched.every(({ object }) => [...uids.values()].includes(object.metadata.uid))).toBe(true)
  })

  test('kubevirt-away-and-back: every VM restarts when KubeVirt returns, and the Manual VM gets one start request', async ({
    observed: { result, uids, events },
    cluster,
  }) => {
    expect(result).toMatchObject({ outcome: 'finished', failed: [], blocked: [] })
    for (const name of ['first', 'second']) expect((await cluster.vmiRuns(name, SURVIVING_ROOM)).metadata.uid).not.toBe(uids.get(name))
    expect(events.filter((event) => event.kind === 'step-done' && event.subject === `${cluster.namespace}/second start`)).toHaveLength(1)
  })
})
