/** Starts live migrations and follows them, for `evacuate` and `rebalance --apply`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { fullName } from '../../../domain/failover/fence/names.ts'
import { CORDONED_ANNOTATION, HOME_ANNOTATION, hostOf, readInstances, type VmInstance } from '../../../domain/migration/cluster.ts'
import {
  type MigrationAttempt,
  migrationManifest,
  migrationOf,
  type Move,
  type Progress,
  progressOf,
} from '../../../domain/migration/progress.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError, isTransient } from '../../../lib/kubernetes/errors.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { paths, unboundPodView } from '../../../lib/kubernetes/resources.ts'
import { inColumns } from '../../../report/conditions/columns.ts'

export interface MigrationRun {
  readonly client: KubeClient
  readonly roomLabel: string
  readonly print: (line: string) => void
  /** On the clock of `performance.now()`. */
  readonly untilMs: number
  readonly lookEveryMs: number
}

export interface Result {
  readonly vm: string
  readonly from: string
  readonly node: string
  /** `left` means that no migration was tried. */
  readonly kind: Progress['kind'] | 'left'
  readonly text: string
}

interface Followed {
  readonly move: Move
  attempt: MigrationAttempt
  result: Result
}

const REMIND_EVERY_MS = 30_000
const migrationsIn = (namespace?: string): string =>
  `/apis/kubevirt.io/v1/${namespace === undefined ? '' : `namespaces/${namespace}/`}virtualmachineinstancemigrations`
const isOpen = ({ kind }: Result): boolean => kind === 'start' || kind === 'waiting'

/** The scheduler's message for a target pod, by the uid of its migration. */
const unscheduledOf = (pod: unknown) =>
  [textAt(pod, 'metadata', 'labels', 'kubevirt.io/migrationJobUID'), unboundPodView(pod).unschedulable] as const

/** Migrations are read first, so that an instance is never older than a migration that has ended. */
async function look(client: KubeClient) {
  const { items: migrations } = await client.list(migrationsIn(), { project: migrationOf })
  const [instances, { items: targets }] = await Promise.all([
    readInstances(client),
    client.list(paths.pods, { project: unscheduledOf, labelSelector: 'kubevirt.io=virt-launcher', fieldSelector: 'spec.nodeName=' }),
  ])
  // KubeVirt copies the reason of a failure from the instance to the migration only after that has failed.
  const troubles = new Map([...targets, ...instances.map(({ lastFailure }) => [lastFailure.migration, lastFailure.reason] as const)])
  const explained = migrations.map((migration) => ({ ...migration, trouble: migration.trouble || (troubles.get(migration.uid) ?? '') }))
  return { instances: new Map(instances.map((one) => [fullName(one), one])), migrations: Map.groupBy(explained, fullName) }
}

async function start(client: KubeClient, { guest, nodeSelector }: Move): Promise<MigrationAttempt> {
  try {
    return { uid: textAt(await client.create(migrationsIn(guest.namespace), migrationManifest(guest, nodeSelector)), 'metadata', 'uid') }
  } catch (error) {
    if (!isKubeError(error) || isTransient(error)) throw error
    return { refusal: error.message.replace(/^POST \S+: /, '') }
  }
}

async function advance({ client, print }: MigrationRun, all: readonly Followed[]): Promise<void> {
  const { instances, migrations } = await look(client)
  for (const one of all.filter(({ result }) => isOpen(result))) {
    const { vm, text: before } = one.result
    const instance = instances.get(vm)
    const progress = progressOf(one.move, one.attempt, instance, migrations.get(vm) ?? [])
    if (progress.kind === 'start') {
      one.attempt = await start(client, one.move)
      continue
    }
    const trouble = progress.kind === 'waiting' ? progress.trouble : ''
    if (trouble !== '') one.attempt = { ...one.attempt, trouble }
    const text = trouble === '' ? progress.text : `${progress.text}: ${trouble}`
    one.result = { ...one.result, kind: progress.kind, node: instance?.node ?? '', text }
    if (text !== before) print(`[${all.filter(({ result }) => !isOpen(result)).length}/${all.length}] ${vm}: ${text}`)
  }
}

export const resultFor = (guest: Pick<VmInstance, 'namespace' | 'name' | 'node'>, kind: Result['kind'], text: string): Result => ({
  vm: fullName(guest),
  from: guest.node,
  node: guest.node,
  kind,
  text,
})

/** All migrations are created at once. KubeVirt queues them by its own limits, and finishes them even if this command is interrupted. */
export async function migrateAll(run: MigrationRun, moves: readonly Move[]): Promise<readonly Result[]> {
  const { print, untilMs, lookEveryMs } = run
  const all = moves.map((move): Followed => ({ move, attempt: {}, result: resultFor(move.guest, 'start', 'migration requested') }))
  const openCount = (): number => all.filter(({ result }) => isOpen(result)).length
  let remindAtMs = performance.now() + REMIND_EVERY_MS
  while (openCount() > 0) {
    await advance(run, all).catch((error: unknown) => {
      // The API server or KubeVirt's webhook may be moving too.
      if (!isKubeError(error) || !isTransient(error)) throw error
      print(`${error.message}; trying again`)
    })
    if (openCount() === 0 || performance.now() >= untilMs) break
    if (performance.now() >= remindAtMs) {
      remindAtMs += REMIND_EVERY_MS
      print(`waiting for ${openCount()} of ${all.length} migrations`)
    }
    await sleep(lookEveryMs)
  }
  return all.map(({ result }) => result)
}

/** Writes or removes a VM's home room. It goes on the VirtualMachine if there is one, because that outlives a restart. */
export async function noteHome(client: KubeClient, { namespace, name, hasVm }: VmInstance, room: string | undefined): Promise<void> {
  const path = (hasVm ? paths.virtualMachine : paths.virtualMachineInstance)(namespace, name)
  await client.patchMerge(path, { metadata: { annotations: { [HOME_ANNOTATION]: room ?? null } } }).catch((error: unknown) => {
    if (!isKubeError(error, 'not-found')) throw error
  })
}

export function resultTable(results: readonly Result[]): readonly string[] {
  if (results.length === 0) return []
  const rows = results.map(({ vm, from, node, text }) => [vm, from, node || '-', text])
  const gone = results.filter(({ kind }) => kind === 'gone').map(({ vm }) => vm)
  const warning = `warning: these VMs stopped or restarted before they had moved: ${gone.join(', ')}. See kubectl get vmis -A`
  return ['', ...inColumns([['VM', 'FROM', 'RUNS ON', 'RESULT'], ...rows]), '', ...(gone.length === 0 ? [] : [warning])]
}

/** The exit code for these results (docs/operations.md, "Exit codes"). */
export const migrationExitCode = (results: readonly Result[]): 0 | 1 | 3 =>
  results.some(({ kind }) => kind === 'failed') ? 1 : results.some(isOpen) ? 3 : 0

// Cordons and uncordons nodes. An annotation records which ones `evacuate` cordoned.

const MAX_CONFLICTS = 5

/** Leaves a cordon of somebody else alone. The write is conditional, because that cordon could come between the read and the write. */
export async function setCordon(run: MigrationRun, node: string, isOn: boolean, conflicts = 0): Promise<void> {
  const { client, roomLabel, print } = run
  const { cordon, resourceVersion } = hostOf(await client.get(paths.node(node)), roomLabel)
  if (cordon !== (isOn ? 'none' : 'evacuate')) return
  const metadata = { resourceVersion, annotations: { [CORDONED_ANNOTATION]: isOn ? 'evacuate' : null } }
  try {
    await client.patchMerge(paths.node(node), { metadata, spec: { unschedulable: isOn ? true : null } })
    print(`node ${node} ${isOn ? 'cordoned' : 'uncordoned'}`)
  } catch (error) {
    if (!isKubeError(error, 'conflict') || conflicts >= MAX_CONFLICTS) throw error
    await setCordon(run, node, isOn, conflicts + 1)
  }
}
