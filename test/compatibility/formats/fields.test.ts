/**
 * What each format has, and that no field comes without a format of its own (docs/develop/wire-format.md, "Versions"). `fields.json` says of each field, and of the
 * bytes of each binary message, since which format it is so. UPDATE_FORMATS=1 enters what is new under the newest format.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { inflateRawSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { encodeMessage, type WireKind } from '../../../src/consensus/wire/message-codec.ts'
import { SPOKEN } from '../../../src/consensus/protocol/formats.ts'
import { genesis, type Membership, nextEpoch, withStanding } from '../../../src/consensus/protocol/membership.ts'
import { clusterId, incarnation, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { releasedPath, releasedText, releases } from '../released/releases.ts'
import { causes, files, membership, messages, refusals } from './examples.ts'
import { forcedEpoch } from '../../../src/consensus/protocol/forced.ts'

interface Known {
  /** Programs that speak it are installed somewhere: nothing is added to it, or to one before, any more. */
  readonly closed: number
  readonly since: Readonly<Record<string, number>>
}

const file = new URL('fields.json', import.meta.url)
const known = JSON.parse(readFileSync(file, 'utf8')) as Known

/** `membership.members[].node`; a name that is data, as of a resource, is `*`. */
function pathsOf(value: unknown, path: string): readonly string[] {
  if (Array.isArray(value)) return value.flatMap((one) => pathsOf(one, `${path}[]`))
  if (typeof value !== 'object' || value === null) return [path]
  return Object.entries(value).flatMap(([name, one]) => pathsOf(one, `${path}.${['pvc-1', 'b1', 'b2'].includes(name) ? '*' : name}`))
}

/** A membership is in many messages, and described once. */
const withoutMemberships = (value: unknown): unknown =>
  JSON.parse(JSON.stringify(value), (_, one: unknown) =>
    typeof one === 'object' && one !== null && 'votesBefore' in one ? 'a membership' : one,
  )

const isJson = (bytes: Buffer): boolean => {
  try {
    return inflateRawSync(bytes).toString().startsWith('{')
  } catch {
    return false
  }
}

function present(): readonly string[] {
  const ofMessages = (Object.keys(messages) as WireKind[]).flatMap((kind) => {
    const bytes = encodeMessage(messages[kind])
    return isJson(bytes)
      ? pathsOf(withoutMemberships(JSON.parse(inflateRawSync(bytes).toString())), `message ${kind}`)
      : [`message ${kind}: ${bytes.toString('hex')}`]
  })
  const ofFiles = Object.entries(files).flatMap(([name, value]) => pathsOf(withoutMemberships(value), `file ${name}`))
  const ofCauses = Object.values(causes).flatMap((cause) => pathsOf(cause, `cause ${cause.kind}`))
  const ofRefusals = Object.values(refusals).flatMap((reason) => pathsOf(reason, `refusal ${reason.code}`))
  return [
    ...new Set([...pathsOf({ ...membership, cause: 'a cause' }, 'membership'), ...ofCauses, ...ofRefusals, ...ofMessages, ...ofFiles]),
  ]
}

test('no field appears before the format that introduced it', () => {
  const written = present()
  // A binary message may grow at its end: the bytes of a closed format must stay its beginning.
  const isExtended = (path: string): boolean => path.includes(': ') && written.some((one) => one !== path && one.startsWith(path))
  const paths = [
    ...written,
    ...Object.entries(known.since).flatMap(([path, since]) => (since <= known.closed && isExtended(path) ? [path] : [])),
  ]
  const added = paths.filter((path) => known.since[path] === undefined)
  if (process.env['UPDATE_FORMATS'] === '1' && SPOKEN.most > known.closed) {
    const since = Object.fromEntries(paths.toSorted().map((path) => [path, known.since[path] ?? SPOKEN.most]))
    writeFileSync(file, `${JSON.stringify({ ...known, since }, undefined, 2)}\n`)
    return
  }
  const next =
    SPOKEN.most > known.closed ? 'UPDATE_FORMATS=1 enters it under the newest' : 'raise SPOKEN.most in src/consensus/protocol/formats.ts'
  expect(added, `format ${known.closed} is closed: ${next}`).toEqual([])
  const gone = Object.keys(known.since).filter((path) => !paths.includes(path))
  expect(gone, `format ${known.closed} is closed, and a field of it has gone: agents of the version before miss it`).toEqual([])
})

test.each(releases.filter((release) => existsSync(releasedPath(release, 'fields.json'))))(
  'the formats of release %s are closed, and have exactly the released fields',
  (release) => {
    const { since } = JSON.parse(releasedText(release, 'fields.json')) as Known
    const newest = Math.max(...Object.values(since))
    expect(known.closed).toBeGreaterThanOrEqual(newest)
    expect(Object.fromEntries(Object.entries(known.since).filter(([, format]) => format <= newest))).toEqual(since)
  },
)

test('a membership in format 1 keeps that format in later epochs', () => {
  const nodes = ['a1', 'b1'].map((name) => ({
    node: nodeId(name),
    room: room(name.slice(0, 1)),
    incarnation: incarnation(`${name}-1`),
    addresses: [{ path: 'node', host: '10.0.0.1', port: 9812 }],
  }))
  const first = genesis(clusterId('cluster'), nodes, room('a'), 'w0')
  const b1 = [nodeId('b1')]
  const after: readonly Membership[] = [
    first,
    forcedEpoch(first, b1, 'ada'),
    nextEpoch(first, {
      members: withStanding(first, b1, 'fenced'),
      consented: b1,
      confirmed: { by: 'ada', nodes: b1 },
      cause: causes.fence,
    }),
  ]
  for (const one of after) for (const path of pathsOf({ ...one, cause: 'a cause' }, 'membership')) expect(known.since[path], path).toBe(1)
})
