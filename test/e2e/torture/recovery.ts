/** Waits until a site has recovered from its faults, and collects the judge's verdict. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { readAll } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import { monotonicMs } from '../../../src/testbed/stand-ins/storage/replica.ts'
import { stretched } from '../../support/timing.ts'
import { judgeDisks, judgeHistory, lostWrites, type Violation } from './judge.ts'
import { type NodeName, NODES, type Volume, VOLUMES, wakeFileOf } from './layout.ts'
import { doubtedVolumes, endMigration, reconnect, restartVm, settleDoubt, unfence } from './operator.ts'
import { HISTORY_FILE, type Site } from './site.ts'

/** Counted from the last repair, or from the last start or end of a resync. */
const PATIENCE_MS = 75_000
/** Resyncs that repeat for ever are no recovery either. */
const LIMIT_MS = 600_000
const LOOK_MS = 2_000
/** Resyncs become fast this long after the last repair, and again after each such time, because an adjust undoes that. */
const SPEED_UP_MS = 10_000
/** The time that the operator gives `use-replica`, or the end of a migration. */
const CHOICE_MS = 15_000
/** A writer runs if a write was acknowledged within this time. */
const RUNNING_MS = 3_000

/** From `drbdsetup status --json`. */
interface DrbdResource {
  readonly name: string
  readonly role: string
  readonly suspended: boolean
  readonly devices: readonly { readonly 'disk-state': string }[]
  readonly connections: readonly {
    readonly name: string
    readonly 'connection-state': string
    readonly peer_devices: readonly { readonly 'replication-state': string; readonly 'peer-disk-state': string }[]
  }[]
}

type Reading = ReadonlyMap<string, DrbdResource>

/** Empty if the node does not answer. */
export async function readDrbd({ guests, nodes, signal }: Site, node: NodeName): Promise<Reading> {
  if (!nodes.some((one) => one.name === node && one.isPowered())) return new Map()
  const limit = AbortSignal.any([signal, AbortSignal.timeout(Math.round(stretched(5_000)))])
  const text = await guests.shell(node, 'drbdsetup status --json', limit).catch(() => '[]')
  return new Map((JSON.parse(text) as readonly DrbdResource[]).map((resource) => [resource.name, resource]))
}

function problemsOn(node: NodeName, { replicas }: Volume, resource: DrbdResource | undefined): readonly string[] {
  if (resource === undefined) return [`${node} does not show it`]
  const disk = resource.devices[0]?.['disk-state']
  const links = resource.connections.flatMap(({ name, 'connection-state': state, peer_devices: [peer] }) => {
    if (state !== 'Connected') return [`${node} to ${name} is ${state}`]
    if (peer?.['replication-state'] !== 'Established') return [`${node} to ${name} is ${peer?.['replication-state']}`]
    const isBehind = replicas.includes(name as NodeName) && peer['peer-disk-state'] !== 'UpToDate'
    return isBehind ? [`${node} sees ${name} as ${peer['peer-disk-state']}`] : []
  })
  return [
    ...(replicas.includes(node) && disk !== 'UpToDate' ? [`${node} is ${disk}`] : []),
    ...(resource.suspended ? [`${node} is suspended`] : []),
    ...links,
  ]
}

/** What keeps DRBD from being healthy, for each volume that is not. */
export async function drbdProblems(site: Site): Promise<ReadonlyMap<Volume, string>> {
  const readings = new Map(await Promise.all(NODES.map(async (node) => [node, await readDrbd(site, node)] as const)))
  const problemsOf = (volume: Volume): string =>
    site.linstor
      .nodesOf(volume)
      .flatMap((node) => problemsOn(node, volume, readings.get(node)?.get(volume.name)))
      .join(', ')
  return new Map(VOLUMES.map((volume) => [volume, problemsOf(volume)] as const).filter(([, problems]) => problems !== ''))
}

const fencedNodes = ({ store }: Site): readonly string[] =>
  readAll(store, 'nodes')
    .filter(({ spec }) => spec?.taints?.some(({ key }) => key === 'roomfence.io/fenced'))
    .map(({ metadata }) => metadata.name)

export type Failure = Violation & { readonly volume: string }

const wroteAtMs = ({ history }: Site, { name }: Volume): number =>
  history.of(name).findLast(({ type }) => type === 'acknowledged')?.atMs ?? 0
const isWriting = (site: Site, volume: Volume): boolean => monotonicMs() - wroteAtMs(site, volume) < stretched(RUNNING_MS)

/** What nothing can repair. */
function damageOf({ guests, history }: Site, volume: Volume): readonly Violation[] {
  const disks = guests.disksOf(volume)
  const events = history.of(volume.name)
  return [...judgeHistory(events), ...lostWrites(events, disks)]
}

/** What may still be repaired. */
function judgeVolume(site: Site, volume: Volume, problem: string | undefined): readonly Violation[] {
  const disks = site.guests.disksOf(volume)
  const events = site.history.of(volume.name)
  const isRunning = isWriting(site, volume)
  if (isRunning && problem === undefined) return lostWrites(events, disks).length > 0 ? [] : judgeDisks(events, disks)
  const text = `${isRunning ? 'the VM writes' : 'the VM does not write'}; ${problem ?? 'DRBD is healthy'}`
  return [{ kind: 'no recovery', atMs: isRunning ? disks.beganAtMs : wroteAtMs(site, volume), text }]
}

const wakeFile = ({ directory }: Site, { name }: Volume): string => wakeFileOf(join(directory, HISTORY_FILE), name)

/** @returns what is still wrong when the patience ends */
async function untilRecovered(site: Site, print: (line: string) => void): Promise<readonly Failure[]> {
  const startedAtMs = monotonicMs()
  let [activeAtMs, printedAtMs, spedUpAtMs] = [startedAtMs, startedAtMs, startedAtMs]
  let lastResyncs = ''
  for (;;) {
    await sleep(stretched(LOOK_MS), undefined, { signal: site.signal })
    const [problems, doubted] = await Promise.all([drbdProblems(site), doubtedVolumes(site)])
    const nowMs = monotonicMs()
    const resyncs = [...problems].flatMap(([{ name }, problem]) => (/is (?:Sync|Verify)/.test(problem) ? `${name} ${problem}` : [])).join()
    // A resync takes less than the patience, unless it hangs.
    if (resyncs !== lastResyncs && nowMs - startedAtMs < stretched(LIMIT_MS)) activeAtMs = nowMs
    lastResyncs = resyncs
    if (resyncs !== '' && nowMs - spedUpAtMs >= stretched(SPEED_UP_MS)) {
      spedUpAtMs = nowMs
      await site.linstor.setResyncSpeed('fast')
    }
    const leftMs = activeAtMs + stretched(PATIENCE_MS) - nowMs
    // A write can make DRBD repair what it would otherwise miss, so idle writers sleep for as long as possible.
    for (const volume of VOLUMES) if (!problems.has(volume) || leftMs < stretched(4 * RUNNING_MS)) writeFileSync(wakeFile(site, volume), '')
    const failures: readonly Failure[] = [
      ...VOLUMES.flatMap((volume) => judgeVolume(site, volume, problems.get(volume)).map((one) => ({ ...one, volume: volume.name }))),
      ...[...doubted.keys()].map((volume) => ({ kind: 'lasting alarm' as const, atMs: nowMs, text: 'an agent doubts a replica', volume })),
      ...fencedNodes(site).map((node) => ({ kind: 'no recovery' as const, atMs: nowMs, text: 'it is still fenced', volume: node })),
    ]
    if (failures.length === 0 || leftMs < 0) {
      for (const volume of VOLUMES) rmSync(wakeFile(site, volume), { force: true })
      return failures
    }
    if (nowMs - printedAtMs < 30_000) continue
    printedAtMs = nowMs
    print(`  still waiting for ${[...new Set(failures.map(({ volume }) => volume))].join(' ')}`)
  }
}

async function intervene(site: Site, { volume: name, kind }: Failure): Promise<void> {
  const volume = VOLUMES.find((one) => one.name === name)
  if (volume === undefined) return unfence(site, name)
  if (kind === 'lasting alarm') return settleDoubt(site, volume)
  if (site.linstor.isMigrating(name)) {
    await endMigration(site, volume)
    await sleep(stretched(CHOICE_MS), undefined, { signal: site.signal })
    if (isWriting(site, volume) && !(await drbdProblems(site)).has(volume)) return undefined
  }
  if (!isWriting(site, volume)) await restartVm(site, volume)
  if (!(await reconnect(site, volume, isWriting(site, volume)))) return undefined
  await sleep(stretched(CHOICE_MS), undefined, { signal: site.signal })
  // `use-replica` refuses an Outdated replica, so it can follow only now.
  return (await doubtedVolumes(site)).get(name)?.length === volume.replicas.length ? settleDoubt(site, volume) : undefined
}

/** An alarm's advice comes first. A VM that writes after that needs no reconnect, which could make a stale replica UpToDate. */
async function operate(site: Site, failures: readonly Failure[], print: (line: string) => void): Promise<void> {
  const act = async (failure: Failure): Promise<void> => {
    print(`  OPERATOR for ${failure.volume}: ${failure.text}`)
    await intervene(site, failure)
  }
  // An idle VM would look frozen.
  for (const volume of VOLUMES) if (failures.some((one) => one.volume === volume.name)) writeFileSync(wakeFile(site, volume), '')
  const alarms = failures.filter(({ kind }) => kind === 'lasting alarm')
  const others = failures.filter((one) => !alarms.includes(one))
  const wasChosen = ({ volume }: Failure): boolean => alarms.some((alarm) => alarm.volume === volume)
  for (const alarm of alarms) await act(alarm)
  if (others.some(wasChosen)) await sleep(stretched(CHOICE_MS), undefined, { signal: site.signal })
  for (const failure of others)
    if (!wasChosen(failure) || !VOLUMES.some((volume) => volume.name === failure.volume && isWriting(site, volume))) await act(failure)
}

export interface Verdict {
  readonly failures: readonly Failure[]
  /** What an operator had to un-fence, reconnect, restart or decide. */
  readonly interventions: readonly Failure[]
}

/** Call it after the last repair. @param beforeOperator keeps the state that the operator found */
export async function judgeSite(site: Site, print: (line: string) => void, beforeOperator: () => Promise<void>): Promise<Verdict> {
  // An overwrite hides a lost write, so this is judged before the wait too.
  const damage = (): readonly Failure[] =>
    VOLUMES.flatMap((volume) => damageOf(site, volume).map((one) => ({ ...one, volume: volume.name })))
  const early = damage()
  const first = await untilRecovered(site, print)
  const interventions = first.filter(({ kind }) => kind === 'no recovery' || kind === 'lasting alarm')
  if (interventions.length > 0) await beforeOperator()
  await operate(site, interventions, print)
  const last = interventions.length > 0 ? await untilRecovered(site, print) : []
  const all = [...early, ...damage(), ...first.filter((one) => !interventions.includes(one)), ...last]
  return { failures: [...new Map(all.map((one) => [`${one.volume} ${one.kind}`, one])).values()], interventions }
}
