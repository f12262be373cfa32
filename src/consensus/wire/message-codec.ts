/**
 * Encodes one message as a packet payload (docs/develop/wire-format.md, "Payloads"). Frequent and urgent messages are binary. Messages with a
 * membership are deflated JSON. Additions from later versions are ignored.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import * as z from 'zod/mini'
import { type BootId, type Epoch, epoch, incarnation, nodeId } from '../protocol/ids.ts'
import type { Ballot, DoorStatement, Message, Statement } from '../protocol/messages.ts'
import { ByteReader, ByteWriter, decodedUtf8, MalformedBytes } from './bytes.ts'
import { MAX_PIECES, type Piece } from './fragments.ts'
import { acceptedSchema, addressSchema, ballotSchema, check, count, membershipSchema, name, timesSchema } from './membership-schema.ts'
import type { Probe } from './probe.ts'
import { type Confirmations, type DatastoreStatement, MAX_NOTE_LENGTH, MAX_NOTES } from './statements.ts'
import { MAX_PAGES, type StorageEntry, type StorageMessage, type StorageReport } from './storage-report.ts'

// The schemas of the messages that travel as JSON. Pure.

const MAX_DEATHS = 2000
const MAX_ORDERS = 4000

const format = z.int().check(z.minimum(1), z.maximum(9_999))

/** A WAL position never resets, so it can exceed the range of a counter. */
const logPosition = z.number().check(z.nonnegative())

const jsonSchemas = {
  learn: z.looseObject({ kind: z.literal('learn'), membership: membershipSchema }),
  prepare: z.looseObject({ kind: z.literal('prepare'), ballot: ballotSchema, proposal: membershipSchema, isFinishing: z.boolean() }),
  promise: z.looseObject({ kind: z.literal('promise'), ballot: ballotSchema, epoch: count, accepted: z.nullable(acceptedSchema) }),
  accept: z.looseObject({ kind: z.literal('accept'), ballot: ballotSchema, membership: membershipSchema }),
  refusal: z.looseObject({
    kind: z.literal('refusal'),
    ballot: ballotSchema,
    epoch: z.int().check(z.minimum(-1)),
    reason: z.discriminatedUnion('code', [
      z.looseObject({ code: z.literal('ballot'), promised: ballotSchema }),
      z.looseObject({ code: z.literal('veto'), text: z.string().check(z.maxLength(2000)) }),
      z.looseObject({ code: z.literal('epoch'), epoch: z.int().check(z.minimum(-1)) }),
    ]),
  }),
  join: z.looseObject({
    kind: z.literal('join'),
    room: name,
    addresses: z.array(addressSchema).check(z.maxLength(8)),
  }),
  setup: z.looseObject({ kind: z.literal('setup'), formats: z.looseObject({ least: format, most: format }), times: timesSchema }),
  confirmations: z.looseObject({
    kind: z.literal('confirmations'),
    deaths: z.array(z.looseObject({ node: name, epoch: count, by: z.string().check(z.maxLength(253)) })).check(z.maxLength(MAX_DEATHS)),
  }),
  power: z.looseObject({
    kind: z.literal('power'),
    orders: z
      .array(z.looseObject({ node: name, fence: count, by: name, number: count, isOver: z.boolean() }))
      .check(z.maxLength(MAX_ORDERS)),
    off: z.array(z.looseObject({ node: name, fence: count })).check(z.maxLength(MAX_ORDERS)),
  }),
  datastore: z.looseObject({
    kind: z.literal('datastore'),
    sequence: count,
    epoch: z.int().check(z.minimum(-1)),
    role: z.enum(['primary', 'standby', 'unknown']),
    vouchesFor: z.nullable(name),
    position: logPosition,
    confirmed: logPosition,
    wentOnFor: z.nullable(count),
    isLast: z.boolean(),
    isOpen: z.boolean(),
    isSecured: z.boolean(),
    answers: count,
    limits: z.optional(z.array(count)),
    oldestPosition: z.optional(logPosition),
    unmet: z.optional(z.array(z.string())),
  }),
  'storage-notes': z.looseObject({
    kind: z.literal('storage-notes'),
    epoch: z.int().check(z.minimum(-1)),
    notes: z
      .array(z.looseObject({ resource: z.string().check(z.maxLength(253)), text: z.string().check(z.maxLength(MAX_NOTE_LENGTH)) }))
      .check(z.maxLength(MAX_NOTES)),
  }),
} as const

/** Has no payload. Peers use it to exchange the nonces in the header. */
export interface Hello {
  readonly kind: 'hello'
}

export type WireMessage = Message | StorageMessage | Confirmations | DatastoreStatement | Hello | Piece | Probe
export type WireKind = WireMessage['kind']
/** Messages that are internal to the transport. */
export type OfTransport = Hello | Piece | Probe

/** The type byte of each message. Numbers are never used again for something else. */
export const TYPE_OF: { readonly [K in WireKind]: number } = {
  heartbeat: 1,
  ack: 2,
  want: 3,
  consent: 4,
  'ask-doors': 5,
  doors: 6,
  learn: 7,
  prepare: 8,
  promise: 9,
  accept: 10,
  accepted: 11,
  refusal: 12,
  join: 13,
  hello: 14,
  'storage-report': 15,
  'storage-notes': 16,
  piece: 17,
  setup: 18,
  confirmations: 19,
  datastore: 20,
  power: 21,
  probe: 22,
  'storage-changes': 23,
  'storage-request': 24,
}

const KIND_OF: ReadonlyMap<number, WireKind> = new Map(Object.entries(TYPE_OF).map(([kind, type]) => [type, kind as WireKind]))
export const kindOf = (type: number): WireKind | undefined => KIND_OF.get(type)

const NO_WATCHDOG = -1
const NO_GRACE = -1
const MAX_DOORS = 2000
/** Enough for two memberships of 2,000 nodes. Decompression stops at this size. */
const MAX_JSON_BYTES = 2_000_000

function flagsOf(...flags: readonly boolean[]): number {
  return flags.reduce((bits, flag, index) => bits | (flag ? 1 << index : 0), 0)
}

const flagsFrom =
  (bits: number) =>
  (index: number): boolean =>
    (bits & (1 << index)) !== 0

function atLeast(value: number, least: number): number {
  if (value < least) throw new MalformedBytes(`${value} is less than ${least}`)
  return value
}

function writeStatement(out: ByteWriter, statement: Statement, isFirstRelease: boolean): void {
  out.text(statement.bootId)
  out.count(statement.watchdogMs ?? NO_WATCHDOG)
  out.count(statement.killedEpoch)
  out.count(statement.witnessVersion)
  const { isInSync, isLeaving, isApiReachable, isDryRun, isInformed, isAcked, isRestarting, isInQuarantine = false } = statement
  if (isFirstRelease) return out.byte(flagsOf(isInSync, isLeaving, isApiReachable, isDryRun))
  out.byte(flagsOf(isInSync, isLeaving, isApiReachable, isDryRun, isInformed, isAcked, isRestarting, isInQuarantine))
  out.count(statement.graceMs ?? NO_GRACE)
}

/** Senders before format 3 end their message before this field. */
function readGrace(from: ByteReader): Pick<Statement, 'graceMs'> {
  const graceMs = from.isAtEnd() ? NO_GRACE : atLeast(from.count(), NO_GRACE)
  return graceMs === NO_GRACE ? {} : { graceMs }
}

function readStatement(from: ByteReader): Statement {
  const bootId = from.text() as BootId
  const watchdogMs = atLeast(from.count(), NO_WATCHDOG)
  const killedEpoch = atLeast(from.count(), -1)
  const witnessVersion = atLeast(from.count(), -1)
  const flag = flagsFrom(from.byte())
  return {
    bootId,
    watchdogMs: watchdogMs === NO_WATCHDOG ? undefined : watchdogMs,
    killedEpoch,
    isInSync: flag(0),
    witnessVersion,
    isLeaving: flag(1),
    isApiReachable: flag(2),
    isDryRun: flag(3),
    isInformed: flag(4),
    isAcked: flag(5),
    isRestarting: flag(6),
    ...(flag(7) && { isInQuarantine: true }),
    ...readGrace(from),
  }
}

const readEpoch = (from: ByteReader): Epoch => epoch(atLeast(from.count(), -1))

function writeBallot(out: ByteWriter, ballot: Ballot): void {
  out.count(ballot.round)
  out.text(ballot.node)
  out.text(ballot.incarnation)
}

const readBallot = (from: ByteReader): Ballot => ({
  round: atLeast(from.count(), 0),
  node: nodeId(from.text()),
  incarnation: incarnation(from.text()),
})

function writeDoors(out: ByteWriter, doors: readonly DoorStatement[], isFirstRelease: boolean): void {
  if (doors.length > MAX_DOORS) throw new MalformedBytes(`${doors.length} doors`)
  out.short(doors.length)
  for (const door of doors) {
    out.text(door.node)
    // A negative value can only come from rounding.
    out.real(Math.max(0, door.ackedAgoMs))
    out.real(Math.max(0, door.installedAgoMs))
    // The first release would count a conditional watchdog unconditionally.
    out.count(isFirstRelease && door.isOfFormerVotes ? NO_WATCHDOG : (door.watchdogMs ?? NO_WATCHDOG))
    if (!isFirstRelease) out.byte(flagsOf(door.isOfFormerVotes))
  }
  if (!isFirstRelease) for (const door of doors) out.count(door.graceMs ?? NO_GRACE)
}

function readDoors(from: ByteReader, isFirstRelease: boolean): readonly DoorStatement[] {
  const doors = Array.from({ length: from.short() }, () => {
    const node = nodeId(from.text())
    const ackedAgoMs = atLeast(from.real(), 0)
    const installedAgoMs = atLeast(from.real(), 0)
    const watchdogMs = atLeast(from.count(), NO_WATCHDOG)
    const isOfFormerVotes = !isFirstRelease && flagsFrom(from.byte())(0)
    return { node, ackedAgoMs, installedAgoMs, watchdogMs: watchdogMs === NO_WATCHDOG ? undefined : watchdogMs, isOfFormerVotes }
  })
  if (isFirstRelease && !from.isAtEnd()) throw new MalformedBytes('bytes left over')
  return doors.map((door) => ({ ...door, ...readGrace(from) }))
}

function writeEntry(out: ByteWriter, entry: StorageEntry): void {
  out.text(entry.resource)
  out.text(entry.peer)
  const first = [entry.isOwnUpToDate, entry.isPrimary, entry.isFrozen, entry.isConnected, entry.isPeerUpToDate, entry.hasFreezeMode]
  const rest = [entry.isUnlocked, entry.isCutByForce, entry.isClient, entry.isPeerSkipped === true, entry.isDetached === true]
  const { verdict } = entry
  const judged = verdict ? [true, verdict.isCurrent, verdict.survivesLoss, verdict.isPeerClient, verdict.isPeerRemoved === true] : []
  out.short(flagsOf(...first, ...rest, ...judged))
}

function readEntry(from: ByteReader): StorageEntry {
  const resource = from.text()
  const peer = from.text()
  const flag = flagsFrom(from.short())
  return {
    resource,
    peer,
    isOwnUpToDate: flag(0),
    isPrimary: flag(1),
    isFrozen: flag(2),
    isConnected: flag(3),
    isPeerUpToDate: flag(4),
    hasFreezeMode: flag(5),
    isUnlocked: flag(6),
    isCutByForce: flag(7),
    isClient: flag(8),
    ...(flag(9) && { isPeerSkipped: true }),
    ...(flag(10) && { isDetached: true }),
    ...(flag(11) && {
      verdict: { isCurrent: flag(12), survivesLoss: flag(13), isPeerClient: flag(14), ...(flag(15) && { isPeerRemoved: true }) },
    }),
  }
}

function readReport(from: ByteReader): StorageReport {
  const reportEpoch = readEpoch(from)
  const sequence = atLeast(from.count(), 0)
  const page = from.short()
  const pages = from.short()
  if (pages < 1 || pages > MAX_PAGES || page >= pages) throw new MalformedBytes(`page ${page} of ${pages}`)
  return { kind: 'storage-report', epoch: reportEpoch, sequence, page, pages, entries: readEntries(from) }
}

function writeEntries(out: ByteWriter, entries: readonly StorageEntry[]): void {
  out.short(entries.length)
  for (const entry of entries) writeEntry(out, entry)
  const hasRepair = entries.some(({ repair }) => repair !== undefined)
  if (hasRepair || entries.some(({ losses }) => losses !== undefined)) for (const { losses = -1 } of entries) out.count(losses)
  if (hasRepair) for (const entry of entries) writeRepair(out, entry)
}

function readEntries(from: ByteReader): readonly StorageEntry[] {
  const entries = Array.from({ length: from.short() }, () => readEntry(from))
  // Reports before format 4 end here.
  for (const entry of from.isAtEnd() ? [] : entries) {
    const losses = atLeast(from.count(), -1)
    if (losses >= 0) Object.assign(entry, { losses })
  }
  // Those of 0.3.0 end here.
  for (const entry of from.isAtEnd() ? [] : entries) Object.assign(entry, readRepair(from))
  return entries
}

function writeRepair(out: ByteWriter, { repair = {}, resync }: StorageEntry): void {
  const { suspicion, accusation, isChosen = false, hasMarks = false, hasMissedNothing = false, isIncomplete = false, priority } = repair
  const states = [suspicion === 'marks' || suspicion === 'copying', suspicion === 'full' || suspicion === 'copying']
  out.short(
    flagsOf(
      ...states,
      accusation === 'marks',
      accusation === 'full',
      isChosen,
      hasMarks,
      hasMissedNothing,
      resync !== undefined,
      isIncomplete,
      priority !== undefined,
      repair.isPaused === true,
      repair.isUnready === true,
      repair.isDiffering === true,
      repair.hasCut === true,
      repair.isPeerPrimary === true,
      repair.hasFrozenRequests === true,
    ),
  )
  if (priority !== undefined) out.real(priority)
  if (resync === undefined) return
  out.real(resync.leftKib)
  out.count(resync.kibPerSecond ?? -1)
}

function readRepair(from: ByteReader): Pick<StorageEntry, 'repair' | 'resync'> {
  const flag = flagsFrom(from.short())
  const repair: StorageEntry['repair'] = {
    ...((flag(0) || flag(1)) && { suspicion: flag(1) ? (flag(0) ? 'copying' : 'full') : 'marks' }),
    ...((flag(2) || flag(3)) && { accusation: flag(3) ? 'full' : 'marks' }),
    ...(flag(4) && { isChosen: true }),
    ...(flag(5) && { hasMarks: true }),
    ...(flag(6) && { hasMissedNothing: true }),
    ...(flag(8) && { isIncomplete: true }),
    ...(flag(10) && { isPaused: true }),
    ...(flag(11) && { isUnready: true }),
    ...(flag(12) && { isDiffering: true }),
    ...(flag(13) && { hasCut: true }),
    ...(flag(14) && { isPeerPrimary: true }),
    ...(flag(15) && { hasFrozenRequests: true }),
    ...(flag(9) && { priority: from.real() }),
  }
  if (!flag(7)) return { repair }
  const [leftKib, kibPerSecond] = [atLeast(from.real(), 0), atLeast(from.count(), -1)]
  return { repair, resync: { leftKib, ...(kibPerSecond >= 0 && { kibPerSecond }) } }
}

type JsonKind = keyof typeof jsonSchemas

const isJson = (kind: WireKind): kind is JsonKind => Object.hasOwn(jsonSchemas, kind)

/** @throws MalformedBytes when the message holds what the wire cannot carry. */
export function encodeMessage(message: WireMessage, isFirstRelease = false): Buffer {
  const out = new ByteWriter()
  switch (message.kind) {
    case 'heartbeat':
      out.count(message.sequence)
      out.count(message.epoch)
      out.text(message.digest)
      writeStatement(out, message.statement, isFirstRelease)
      break
    case 'ack':
      out.count(message.sequence)
      out.count(message.epoch)
      out.text(message.digest)
      break
    case 'want':
    case 'ask-doors':
      out.count(message.epoch)
      break
    case 'consent':
      writeStatement(out, message.statement, isFirstRelease)
      break
    case 'doors':
      out.count(message.epoch)
      writeDoors(out, message.doors, isFirstRelease)
      break
    case 'accepted':
      writeBallot(out, message.ballot)
      out.count(message.epoch)
      break
    case 'storage-report':
      out.count(message.epoch)
      out.count(message.sequence)
      out.short(message.page)
      out.short(message.pages)
      writeEntries(out, message.entries)
      break
    case 'storage-changes':
      out.count(message.epoch)
      out.count(message.sequence)
      out.count(message.base)
      writeEntries(out, message.entries)
      break
    case 'piece':
      out.byte(message.type)
      out.count(message.id)
      out.short(message.index)
      out.short(message.count)
      out.raw(message.bytes)
      break
    case 'probe':
      out.byte(flagsOf(message.isEcho))
      out.real(message.atMs)
      out.real(message.askedAtMs)
      out.raw(Buffer.alloc(message.padding))
      break
    case 'hello':
    case 'storage-request':
      break
    case 'learn':
    case 'prepare':
    case 'promise':
    case 'accept':
    case 'refusal':
    case 'join':
    case 'setup':
    case 'confirmations':
    case 'power':
    case 'datastore':
    case 'storage-notes':
      out.raw(deflateRawSync(JSON.stringify(message)))
      break
  }
  return out.bytes()
}

function decodeBinary(kind: Exclude<WireKind, JsonKind>, from: ByteReader, isFirstRelease: boolean): WireMessage {
  switch (kind) {
    case 'heartbeat':
      return { kind, sequence: atLeast(from.count(), 0), epoch: readEpoch(from), digest: from.text(), statement: readStatement(from) }
    case 'ack':
      return { kind, sequence: atLeast(from.count(), 0), epoch: readEpoch(from), digest: from.text() }
    case 'want':
    case 'ask-doors':
      return { kind, epoch: readEpoch(from) }
    case 'consent':
      return { kind, statement: readStatement(from) }
    case 'doors':
      return { kind, epoch: readEpoch(from), doors: readDoors(from, isFirstRelease) }
    case 'accepted':
      return { kind, ballot: readBallot(from), epoch: readEpoch(from) }
    case 'storage-report':
      return readReport(from)
    case 'storage-changes':
      return {
        kind,
        epoch: readEpoch(from),
        sequence: atLeast(from.count(), 0),
        base: atLeast(from.count(), 0),
        entries: readEntries(from),
      }
    case 'piece':
      return readPiece(from)
    case 'probe':
      return { kind, isEcho: flagsFrom(from.byte())(0), atMs: from.real(), askedAtMs: from.real(), padding: from.rest().length }
    case 'hello':
    case 'storage-request':
      break
  }
  return { kind }
}

function readPiece(from: ByteReader): Piece {
  const type = from.byte()
  const id = atLeast(from.count(), 0)
  const index = from.short()
  const pieces = from.short()
  if (type === TYPE_OF.piece || pieces > MAX_PIECES || index >= pieces) throw new MalformedBytes('no piece of a message')
  // Copied, so that a stored piece does not retain the socket's whole buffer.
  return { kind: 'piece', type, id, index, count: pieces, bytes: Buffer.from(from.rest()) }
}

/** @throws MalformedBytes, or an Error that names the wrong field. */
export function decodeMessage(kind: WireKind, payload: Buffer, isFirstRelease = false): WireMessage {
  if (isJson(kind)) {
    const text = decodedUtf8(inflateRawSync(payload, { maxOutputLength: MAX_JSON_BYTES }))
    // No version may use this field name.
    if (/"__proto__"\s*:/.test(text)) throw new MalformedBytes('__proto__')
    const value: unknown = JSON.parse(text)
    check(jsonSchemas[kind], value, kind)
    return value as WireMessage
  }
  // Trailing bytes from a later version are ignored.
  return decodeBinary(kind, new ByteReader(payload), isFirstRelease)
}
