/**
 * Suspicions and accusations in the state file. They are stored twice: as `repair`, and as the `gap` of a peer, which is what 0.3.0 reads.
 * That version drops `repair` when it writes the file, and its gaps then count.
 */
import { fieldsOf } from '../../../lib/disk/state-file.ts'
import { accusedInFull } from './accusations.ts'
import type { SavedVolume } from './saved-volume.ts'

type Fields = Readonly<Record<string, unknown>>

const listOf = (peers: Iterable<string> | undefined): readonly string[] | undefined => {
  const list = peers && [...peers]
  return list?.length === 0 ? undefined : list
}

const setOf = (value: unknown): ReadonlySet<string> | undefined =>
  Array.isArray(value) && value.length > 0 ? new Set(value.map(String)) : undefined

/** A new process cannot show that marks still cover a fault, so the need is not stored. */
export function repairAsJson(saved: SavedVolume): object | undefined {
  const { suspicion, rollbackSource, accused, keepers, staleMarks, mirrors } = saved
  const fields = {
    ...(suspicion && { suspicion: suspicion.kind, rollbackSource }),
    accused: listOf(accused?.keys()),
    chosenOver: accused && listOf([...accused].flatMap(([peer, { isChosen }]) => (isChosen ? [peer] : []))),
    keepers: keepers && Object.fromEntries(keepers),
    awaitingResync: listOf(saved.awaitingResync),
    differing: listOf(saved.differing),
    keptMarks: listOf(saved.keptMarks),
    hasVerifyMarks: saved.hasVerifyMarks,
    staleMarks: staleMarks && Object.fromEntries(staleMarks),
    unsavedMarks: listOf(saved.unsavedMarks),
    isOnlySource: saved.unsavedMarks && saved.isOnlySource,
    lostMarks: listOf(saved.lostMarks),
    mirrors: listOf(mirrors?.peers),
    skipped: listOf(mirrors?.skipped),
    ...(mirrors?.hasLostAll === true && { hasLostAll: true }),
    hadNoData: mirrors?.hadNoData,
    late: mirrors?.late && { peer: mirrors.late.peer, markedOn: mirrors.late.markedOn },
    overwritten: listOf(mirrors?.overwritten),
    unread: listOf(saved.unread),
    paused: listOf(saved.paused),
    prefersRemote: saved.prefersRemote,
    isPromoteOff: saved.isPromoteOff,
  }
  return Object.values(fields).some((value) => value !== undefined) ? fields : undefined
}

/**
 * Adds the gaps to the stored ends of a volume's connections.
 *
 * 0.3.0 distrusts a replica that has a `hidden` gap, and overwrites it from that peer, or else from any current one. So the gap is stored
 * under a peer that is not suspect. If there is none, it is stored under this node's own name, from which nothing can be copied.
 */
export function withGaps(
  { suspicion, rollbackSource, accused, awaitingResync }: SavedVolume,
  ends: Readonly<Record<string, object>> | undefined,
): Readonly<Record<string, object>> | undefined {
  if (!suspicion && !accused && !awaitingResync) return ends
  const marked = { ...ends }
  const unseen = { isVouched: false, lostAtMs: null, isUnseen: true }
  for (const peer of awaitingResync ?? []) marked[peer] = { ...(marked[peer] ?? unseen), gap: 'expected' }
  // An accused peer of 0.3.0 would overwrite itself from this replica.
  for (const peer of suspicion ? [] : (accused?.keys() ?? [])) marked[peer] = { ...(marked[peer] ?? unseen), gap: 'peer' }
  if (suspicion && rollbackSource !== undefined)
    marked[rollbackSource] = {
      ...(ends?.[rollbackSource] ?? { isVouched: false, lostAtMs: null, isClient: true }),
      gap: 'hidden',
      ...(!ends?.[rollbackSource] && { isPlaceholder: true }),
    }
  return marked
}

/**
 * @param file the whole state file
 * @param hasSameKernel also true after a hand-over between the host agent and the pod's agent
 */
export function repairOf(saved: SavedVolume, file: Fields, name: string, isSameBoot: boolean, hasSameKernel: boolean): SavedVolume {
  const ends = Object.entries(fieldsOf(fieldsOf(file['ends'] ?? {}, 'ends')[name] ?? {}, `ends.${name}`))
  const peersWith = (holds: (end: Fields) => boolean): readonly string[] =>
    ends.flatMap(([peer, end]) => (holds(fieldsOf(end, 'ends')) ? [peer] : []))
  const placeholders = peersWith((end) => end['isPlaceholder'] === true)
  const memory = saved.memory && new Map([...saved.memory].filter(([peer]) => !placeholders.includes(peer)))
  const [source] = peersWith(({ gap, hasDiverged }) => gap === 'here' || gap === 'hidden' || hasDiverged === true)
  const stored: Fields = file['repair']
    ? fieldsOf(fieldsOf(file['repair'], 'repair')[name] ?? {}, `repair.${name}`)
    : {
        ...(source !== undefined && { suspicion: 'full', rollbackSource: source }),
        accused: peersWith(({ gap, hasDiverged }) => gap === 'peer' || hasDiverged === true),
        awaitingResync: peersWith(({ gap }) => gap === 'expected'),
      }
  const { suspicion, rollbackSource, hasLostAll } = stored
  const chosenOver = accusedInFull(undefined, setOf(stored['chosenOver']) ?? [], -Infinity, true)
  const mirrors = isSameBoot ? setOf(stored['mirrors']) : undefined
  const { peer: latePeer, markedOn } = fieldsOf(stored['late'] ?? {}, `repair.${name}.late`)
  const late = typeof latePeer === 'string' && typeof markedOn === 'string' ? { peer: latePeer, markedOn } : undefined
  const [skipped, overwritten] = [setOf(stored['skipped']), setOf(stored['overwritten'])]
  const unsavedMarks = setOf(stored['unsavedMarks'])
  const isOnlySource = stored['isOnlySource'] === true
  const erased = isSameBoot ? [] : [...(unsavedMarks ?? [])]
  const stale = Object.entries(fieldsOf((isSameBoot ? stored['staleMarks'] : undefined) ?? {}, `repair.${name}.staleMarks`))
  const keepers = Object.entries(fieldsOf(stored['keepers'] ?? {}, `repair.${name}.keepers`))
  const fields: Partial<SavedVolume> = {
    memory,
    suspicion:
      suspicion === 'copying' && isSameBoot
        ? { kind: 'copying', signal: 0, sinceMs: -Infinity }
        : suspicion === undefined
          ? undefined
          : { kind: 'full' },
    rollbackSource: typeof rollbackSource === 'string' ? rollbackSource : undefined,
    accused: accusedInFull(
      chosenOver,
      [...(setOf(stored['accused']) ?? []), ...(isOnlySource ? erased : [])].filter((peer) => !chosenOver?.has(peer)),
      -Infinity,
    ),
    keepers: keepers.length > 0 ? new Map(keepers.map(([peer, incarnation]) => [peer, String(incarnation)])) : undefined,
    awaitingResync: setOf(stored['awaitingResync']),
    differing: setOf(stored['differing']),
    keptMarks: setOf(stored['keptMarks']),
    hasVerifyMarks: stored['hasVerifyMarks'] === true ? true : undefined,
    staleMarks: stale.length > 0 ? new Map(stale.map(([peer, kib]) => [peer, Number(kib) || 0])) : undefined,
    unsavedMarks: isSameBoot ? unsavedMarks : undefined,
    isOnlySource: isSameBoot && isOnlySource ? true : undefined,
    lostMarks: setOf([...(setOf(stored['lostMarks']) ?? []), ...(isOnlySource ? [] : erased)]),
    mirrors: mirrors && {
      peers: [...mirrors],
      ...(skipped && { skipped: [...skipped] }),
      hasLostAll: hasLostAll === true,
      ...(stored['hadNoData'] === true && { hadNoData: true }),
      ...(late && { late }),
      ...(overwritten && { overwritten: [...overwritten] }),
    },
    // A reboot restores every option.
    unread: hasSameKernel ? setOf(stored['unread']) : undefined,
    prefersRemote: hasSameKernel && stored['prefersRemote'] === true ? true : undefined,
    isPromoteOff: hasSameKernel && stored['isPromoteOff'] === true ? true : undefined,
    paused: hasSameKernel ? setOf(stored['paused']) : undefined,
  }
  return { ...saved, ...Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) }
}
