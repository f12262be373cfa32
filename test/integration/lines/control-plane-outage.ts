/** An API server out of reach, dropped in the middle, slow, silent, or back with words from before an outage. */
import { expect } from 'vitest'
import type { FailoverEvent } from '../../../src/domain/failover/executor/step-events.ts'
import type { UnfenceResult } from '../../../src/domain/unfence/unfence.ts'
import { epoch } from '../../../src/consensus/protocol/ids.ts'
import { sleep } from '../../support/timing.ts'
import type { Bed, ObservedFailover } from './bed.ts'
import { addDeadPods, countPods } from './dead-pods.ts'
import type { Line } from './lines.ts'
import { createPod } from './line-objects.ts'
import type { ProxiedRequest } from '../../support/proxy.ts'
import type { Write } from './recording.ts'
import { LIVING_ROOM } from './world.ts'

interface NodeObject {
  readonly spec: { readonly taints?: readonly { readonly key: string }[] }
  readonly status: { readonly conditions: readonly { readonly type: string; readonly status: string }[] }
}

interface StaleUnfence {
  readonly result: UnfenceResult
  /** Of the API server, after it. */
  readonly ready: readonly (string | undefined)[]
}

/** Where reads can be frozen: the embedded API server. */
interface StaleReads {
  readonly outcome: string
  readonly events: readonly FailoverEvent[]
  /** Uid of the pod that took another's name behind the frozen reads, and of the pod of that name in the end. */
  readonly replacement: string
  readonly found: string
  readonly left: number
}

export interface OutageObserved {
  readonly stale: StaleUnfence
  readonly away: {
    readonly reported: readonly FailoverEvent[]
    readonly left: number
    readonly outcome: string
    readonly again: ObservedFailover
  }
  readonly dropped: { readonly events: readonly FailoverEvent[]; readonly left: number; readonly outcome: string }
  readonly slow: { readonly deletes: readonly ProxiedRequest[]; readonly left: number; readonly outcome: string }
  readonly silent: {
    readonly events: readonly FailoverEvent[]
    readonly writes: readonly Write[]
    readonly left: number
    readonly outcome: string
    readonly hung: readonly string[]
  }
  readonly frozen: StaleReads | undefined
}

const nodePath = (name: string): string => `/api/v1/nodes/${name}`

export async function runStaleUnfence(bed: Bed): Promise<StaleUnfence> {
  const dead = bed.nodesOf()
  // Its stand-in is so quick that the nodes would be found dead meanwhile.
  bed.world.embedded?.testbed.cluster.stopController('node-lifecycle')
  await bed.powerOff()
  const before = bed.failover({ committed: { isDryRun: true } })
  before.failover.stop()
  await before.done
  const result = await bed.unfence(before.committed, {
    agentReport: () => ({ killedUnderEpoch: epoch(before.committed.epoch), resources: [] }),
    // Longer than a kubelet of this world takes to renew its Lease, shorter than the API server takes to miss it.
    freshnessMs: bed.world.name === 'real' ? 4_000 : 150,
  })
  const nodes = await Promise.all(dead.map(async (name) => bed.api.get<NodeObject>(nodePath(name))))
  bed.world.embedded?.testbed.cluster.startController('node-lifecycle')
  return { result, ready: nodes.map(({ status }) => status.conditions.find(({ type }) => type === 'Ready')?.status) }
}

export async function runOutage(bed: Bed): Promise<Omit<OutageObserved, 'stale'>> {
  const frozen = await runFrozen(bed)
  return { away: await runAway(bed), dropped: await runDropped(bed), slow: await runSlow(bed), silent: await runSilent(bed), frozen }
}

/** Reads show the cluster as it was before a pod made room for another of its name on a living node; writes go through. */
async function runFrozen(bed: Bed): Promise<StaleReads | undefined> {
  const faults = bed.world.embedded?.server.faults
  if (faults === undefined) return undefined
  const { api, namespace } = bed
  const [name = ''] = await addDeadPods(bed, 'frozen', 2)
  const path = `/api/v1/namespaces/${namespace}/pods/${name}`
  const old = await api.get(path)
  faults.freeze()
  await api.remove(path, { gracePeriodSeconds: 0, preconditions: { uid: old.metadata.uid } })
  const replacement = await createPod(api, namespace, { name, node: bed.nodesOf(LIVING_ROOM)[0] ?? '', labels: { app: 'frozen' } })
  const one = bed.failover()
  await bed.until('it has tried to do something about pods or taints', () =>
    one.events.some((event) => event.kind === 'step-failed' || (event.kind === 'step-done' && event.step === 'delete-pod')),
  )
  await sleep(2 * bed.world.config.lookEveryMs)
  faults.thaw()
  const { outcome } = await bed.ended(one)
  return {
    outcome,
    events: one.events,
    replacement: replacement.metadata.uid,
    found: await api.get(path).then(
      ({ metadata }) => metadata.uid,
      (error: unknown) => String(error),
    ),
    left: await countPods(bed, 'frozen'),
  }
}

async function runAway(bed: Bed): Promise<OutageObserved['away']> {
  await addDeadPods(bed, 'away', 3)
  const { client, proxy } = await bed.throughProxy()
  await proxy.refuse()
  const one = bed.failover({ client })
  const isAway = (event: FailoverEvent): boolean => event.kind === 'api-unavailable'
  await bed.until('it has tried four times', () => one.events.filter(isAway).length >= 4)
  const reported = one.events.filter(isAway)
  await proxy.accept()
  const { outcome } = await bed.ended(one)
  return { reported, outcome, left: await countPods(bed, 'away'), again: one }
}

async function runDropped(bed: Bed): Promise<OutageObserved['dropped']> {
  await addDeadPods(bed, 'dropped', 6)
  const { client, proxy } = await bed.throughProxy()
  let deletes = 0
  // The connection ends with the second delete, and nothing can be reached for a while.
  proxy.set({
    appliesTo: ({ method }) => {
      if (method !== 'DELETE' || ++deletes !== 2) return false
      void proxy.refuse()
      return true
    },
    isHanging: true,
  })
  const one = bed.failover({ client, config: { maxConcurrency: 2 } })
  await bed.until('it has reported the outage', () => one.events.some(({ kind }) => kind === 'api-unavailable'))
  await proxy.accept()
  const { outcome } = await bed.ended(one)
  return { events: one.events, outcome, left: await countPods(bed, 'dropped') }
}

/** Answered at once before the API server slows down: calls under way grow more. */
const UNTIL_SLOW = 24
const SLOW_PODS = 30

async function runSlow(bed: Bed): Promise<OutageObserved['slow']> {
  await addDeadPods(bed, 'slow', UNTIL_SLOW + SLOW_PODS)
  const { client, proxy } = await bed.throughProxy()
  let deletes = 0
  proxy.set({ appliesTo: ({ method }) => method === 'DELETE' && ++deletes > UNTIL_SLOW, latencyMs: 1_100 })
  const { result } = await bed.failedOver({ client })
  const all = proxy.requests.filter(({ method }) => method === 'DELETE')
  return { deletes: all.slice(UNTIL_SLOW), outcome: result.outcome, left: await countPods(bed, 'slow') }
}

async function runSilent(bed: Bed): Promise<OutageObserved['silent']> {
  await addDeadPods(bed, 'silent', 3)
  const { client, proxy } = await bed.throughProxy()
  const hung: string[] = []
  const isFirst = (what: string, isAsked: boolean): boolean => isAsked && !hung.includes(what) && hung.push(what) > 0
  proxy.set({
    appliesTo: ({ method, path }) =>
      isFirst('record', method === 'PATCH' && path.endsWith('/status')) ||
      isFirst('taint', method === 'PATCH' && path.includes('/nodes/')) ||
      isFirst('delete', method === 'DELETE'),
    isHanging: true,
  })
  const { result, events, writes } = await bed.failedOver({ client, config: { apiCallMs: 1_000 } })
  return { events, writes, outcome: result.outcome, left: await countPods(bed, 'silent'), hung }
}

export const outageLines: readonly Line<OutageObserved>[] = [
  {
    id: 'control-plane-unreachable',
    claim:
      'an API server that cannot be reached is tried for ever, each time after twice as long up to 10 s; the fence is kept and executed when it is there',
    check: async ({ away }, bed) => {
      expect(away.reported.slice(0, 4).map((event) => (event.kind === 'api-unavailable' ? event.retryInMs : 0))).toEqual([
        250, 500, 1_000, 2_000,
      ])
      expect(away).toMatchObject({ outcome: 'finished', left: 0 })
      expect((await bed.fence(away.again.committed.id)).status?.phase).toBe('Finished')
    },
  },
  {
    id: 'control-plane-dropped-in-the-middle',
    claim: 'out of reach in the middle of the deletes, reported, and finished from there when it is back',
    check: ({ dropped }) => {
      expect(dropped).toMatchObject({ outcome: 'finished', left: 0 })
      expect(dropped.events).toContainEqual(expect.objectContaining({ kind: 'step-failed', code: 'unavailable' }))
    },
  },
  {
    id: 'control-plane-slow',
    claim: 'answers that take more than a second lower the number of calls under way, and the fence finishes',
    check: ({ slow }) => {
      expect(slow).toMatchObject({ outcome: 'finished', left: 0 })
      const [first] = slow.deletes
      const early = slow.deletes.filter(({ atMs }) => atMs < (first?.atMs ?? 0) + 900)
      const late = slow.deletes.filter(({ atMs }) => atMs >= (first?.atMs ?? 0) + 900)
      expect(late.length).toBeGreaterThan(0)
      expect(Math.max(...late.map(({ together }) => together))).toBeLessThan(Math.max(...early.map(({ together }) => together)))
    },
  },
  {
    id: 'control-plane-silent-calls',
    claim:
      'a call that gets no answer is given up after the time-out and made again: of the record, of a taint, and of a delete; no pod is deleted before the taint is there',
    check: ({ silent }, bed) => {
      expect(silent.hung).toEqual(['record', 'taint', 'delete'])
      expect(silent).toMatchObject({ outcome: 'finished', left: 0 })
      expect(silent.events).toContainEqual(
        expect.objectContaining({ kind: 'api-unavailable', reason: expect.stringContaining('no answer within') as string }),
      )
      const failed = silent.events.filter((event) => event.kind === 'step-failed')
      expect(failed.map(({ step, code }) => [step, code])).toEqual(
        expect.arrayContaining([
          ['taint', 'timeout'],
          ['delete-pod', 'timeout'],
        ]),
      )
      const firstDelete = silent.writes.findIndex(({ verb }) => verb === 'delete')
      for (const node of bed.nodesOf()) {
        const tainted = silent.writes.findIndex(({ path, outcome }) => path === nodePath(node) && outcome === 'ok')
        expect(tainted).toBeGreaterThan(-1)
        expect(tainted).toBeLessThan(firstDelete)
      }
    },
  },
  {
    id: 'control-plane-stale-reads',
    claim:
      'while reads show an older state than writes meet, every write carries the uid or version that was read: a pod that took a lost one’s name is left alone',
    // A single kube-apiserver on a single etcd never serves stale reads.
    onlyIn: 'embedded',
    check: ({ frozen }) => {
      expect(frozen).toMatchObject({ outcome: 'finished', left: 1 })
      expect(frozen?.found).toBe(frozen?.replacement)
    },
  },
  {
    id: 'control-plane-stale-ready',
    claim:
      'an API server that still says Ready of a dead node is not believed: an un-fence is rejected unless the kubelet renews its Lease while we look',
    check: ({ stale }, bed) => {
      expect(stale.ready).toEqual(bed.nodesOf().map(() => 'True'))
      expect(stale.result).toMatchObject({ outcome: 'rejected' })
      const checks = stale.result.outcome === 'rejected' ? stale.result.checks : []
      for (const node of bed.nodesOf())
        expect(checks).toContainEqual(
          expect.objectContaining({ node, check: 'ready', reason: expect.stringContaining('has not renewed its Lease') as string }),
        )
    },
  },
]
