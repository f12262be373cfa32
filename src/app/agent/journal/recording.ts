/**
 * A recording of the protocol's input before a verdict, for `roomfence replay`. It is JSON lines: a header, the initial state, and one line
 * per input. Pure.
 */
import { contactOf } from '../../../consensus/protocol/contact.ts'
import { fencedNodes, type Membership } from '../../../consensus/protocol/membership.ts'
import { type Input, type NoteCode, start, type State } from '../../../consensus/protocol/state.ts'
import { step } from '../../../consensus/protocol/step.ts'
import { defaultTimings } from '../../../consensus/protocol/timings.ts'
import { parseJson } from '../../../lib/kubernetes/reading.ts'

export interface RecordedVerdict {
  readonly epoch: number
  readonly cause: Membership['cause']
  readonly fenced: readonly string[]
}

export interface RecordingTitle {
  readonly recording: 1
  readonly version: string
  readonly node: string
  readonly fence: string
  readonly at: string
  readonly inputs: number
  readonly verdict: RecordedVerdict
}

export interface Replayed {
  readonly title: RecordingTitle
  /** How long the recording is. */
  readonly lengthMs: number
  /** The protocol's notes, each with its time before the verdict. */
  readonly notes: readonly { readonly beforeMs: number; readonly code: NoteCode; readonly text: string }[]
  /** Undefined if the replay reaches no verdict. */
  readonly verdict: RecordedVerdict | undefined
  readonly isSame: boolean
}

/** Marks values that JSON cannot represent. */
const TAG = '$'

/** JSON, extended by maps, sets and infinity. */
export const written = (value: unknown): string =>
  JSON.stringify(value, (_, inner: unknown) => {
    if (inner instanceof Map) return { [TAG]: 'map', of: [...inner] }
    if (inner instanceof Set) return { [TAG]: 'set', of: [...inner] }
    return inner === Infinity || inner === -Infinity ? { [TAG]: 'infinite', of: inner > 0 } : inner
  })

const read = (text: string): unknown =>
  JSON.parse(text, (_, inner: unknown) => {
    if (typeof inner !== 'object' || inner === null || !(TAG in inner)) return inner
    const { [TAG]: kind, of } = inner as { readonly [TAG]: unknown; readonly of: unknown }
    if (kind === 'infinite') return of === true ? Infinity : -Infinity
    return kind === 'map' ? new Map(of as readonly [unknown, unknown][]) : new Set(of as readonly unknown[])
  })

export const recordedVerdictOf = (membership: Membership): RecordedVerdict => ({
  epoch: membership.epoch,
  cause: membership.cause,
  fenced: fencedNodes(membership),
})

/** Lines before the inputs. */
const BEFORE = 2

/** @throws an error that names the first unreadable line */
export function replay(text: string): Replayed {
  const lines = text.split('\n')
  const title = titleOf(lines[0] ?? '')
  const expected = title.inputs + BEFORE
  // The last line also ends with a newline.
  if (lines.length <= expected)
    throw new Error(`the recording is cut off in line ${lines.length} of ${expected}: it cannot explain ${title.fence}`)
  let state = withNewFields(lineAt(lines, BEFORE) as State)
  const inputs = lines.slice(BEFORE, expected).map((_, index) => lineAt(lines, BEFORE + index + 1) as readonly [number, Input])
  const [firstMs, lastMs] = [inputs[0]?.[0] ?? 0, inputs.at(-1)?.[0] ?? 0]
  const notes: Replayed['notes'][number][] = []
  let verdict: RecordedVerdict | undefined
  for (const [atMs, input] of inputs) {
    const result = step(state, input, atMs)
    state = result.state
    for (const effect of result.effects) {
      if (effect.kind === 'note') notes.push({ beforeMs: lastMs - atMs, code: effect.code, text: effect.text })
      if (effect.kind === 'learned') verdict = recordedVerdictOf(effect.membership)
    }
  }
  return { title, lengthMs: lastMs - firstMs, notes, verdict, isSame: written(verdict) === written(title.verdict) }
}

/** A recording of an earlier version lacks the fields that were added since. They get their initial values. */
function withNewFields(recorded: State): State {
  const configured = { ...defaultTimings, ...recorded.configured }
  const initial = start({ ...recorded, timings: configured, durable: undefined, nowMs: recorded.process.startedAtMs, seed: 0 })
  const contacts = new Map([...recorded.process.contacts].map(([node, contact]) => [node, { ...contactOf(initial, node), ...contact }]))
  return {
    ...recorded,
    configured,
    timings: { ...configured, ...recorded.timings },
    durable: { ...initial.durable, ...recorded.durable },
    disk: { ...initial.disk, ...recorded.disk },
    epoch: { ...initial.epoch, ...recorded.epoch },
    process: { ...initial.process, ...recorded.process, contacts, power: { ...initial.process.power, ...recorded.process.power } },
  }
}

function titleOf(line: string): RecordingTitle {
  const title = parseJson(line) as Partial<RecordingTitle> | undefined
  if (title?.recording === 1 && Number.isInteger(title.inputs)) return title as RecordingTitle
  throw new Error('this file is not a recording: its first line must come from roomfence record')
}

/** @param number starts at 1 */
function lineAt(lines: readonly string[], number: number): unknown {
  try {
    return read(lines[number - 1] ?? '')
  } catch {
    throw new Error(`line ${number} of the recording cannot be read`)
  }
}
