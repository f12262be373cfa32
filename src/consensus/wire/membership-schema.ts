/**
 * Schemas for memberships and other JSON from peers, the witness and the disk. Missing fields are refused. Fields from later versions are
 * preserved (docs/develop/wire-format.md, "Versions").
 */
import * as z from 'zod/mini'
import { isKnownCause } from '../protocol/formats.ts'
import type { Member, Membership } from '../protocol/membership.ts'
import type { Accepted, Register } from '../protocol/messages.ts'
import type { AgreedTimes } from '../protocol/timings.ts'

const MAX_TEXT_LENGTH = 2000
const MAX_MEMBERS = 2000

export const name = z.string().check(z.minLength(1), z.maxLength(253))
const text = z.string().check(z.maxLength(MAX_TEXT_LENGTH))
export const count = z.int().check(z.nonnegative(), z.maximum(2 ** 47 - 1))
const names = z.array(name).check(z.maxLength(MAX_MEMBERS))

export const addressSchema = z.looseObject({
  path: z.string().check(z.minLength(1), z.maxLength(32)),
  host: name,
  port: z.int().check(z.minimum(1), z.maximum(65_535)),
})

/** Makes it a compile error if the schema and the type have different fields. */
type ShapeOf<T> = { readonly [K in keyof T]-?: z.ZodMiniType }

const memberSchema = z.looseObject({
  node: name,
  room: name,
  incarnation: name,
  addresses: z.array(addressSchema).check(z.maxLength(8)),
  // Accepts standings from later versions. See `isUnderstood`.
  standing: z.string().check(z.minLength(1), z.maxLength(32)),
  lastFence: count,
  isInMaintenance: z.boolean(),
} satisfies ShapeOf<Member>)

const causeSchema = z.discriminatedUnion('kind', [
  z.looseObject({ kind: z.literal('genesis') }),
  z.looseObject({ kind: z.literal('fence'), nodes: names, by: name, reason: text }),
  z.looseObject({ kind: z.literal('unfence'), nodes: names, by: text }),
  z.looseObject({ kind: z.literal('votes-back'), nodes: names }),
  z.looseObject({ kind: z.literal('vote-shift'), witness: z.enum(['in', 'out']) }),
  z.looseObject({ kind: z.literal('join'), nodes: names }),
  z.looseObject({ kind: z.literal('no-op') }),
  z.looseObject({ kind: z.enum(['pause-fencing', 'resume-fencing']), by: text }),
  z.looseObject({ kind: z.literal('maintenance'), nodes: names, isOn: z.boolean(), by: text }),
  z.looseObject({ kind: z.literal('forced'), nodes: names, by: text, overrules: z.optional(count) }),
  z.looseObject({ kind: z.enum(['format', 'times']), by: text }),
])
const laterCause = z.looseObject({
  kind: z.string().check(
    z.maxLength(32),
    z.refine((kind) => !isKnownCause(kind)),
  ),
})

const membersSchema = z.array(memberSchema).check(
  z.maxLength(MAX_MEMBERS),
  z.refine(
    (members) => members.every(({ node }, index) => index === 0 || (members[index - 1]?.node ?? '') < node),
    'sorted by node, each once',
  ),
)

const votes = z.array(z.tuple([z.string().check(z.minLength(1), z.maxLength(520)), count])).check(z.maxLength(MAX_MEMBERS))

const time = z.number().check(z.nonnegative(), z.maximum(2 ** 47 - 1))
export const timesSchema = z.looseObject({
  permitMs: time,
  killMs: time,
  ioResidueMs: time,
  clockRateError: z.number().check(z.nonnegative(), z.maximum(0.5)),
  apiCallMs: time,
} satisfies ShapeOf<AgreedTimes>)

const confirmed = z.looseObject({ by: text, nodes: names, hasMajority: z.optional(z.literal(true)) })

const membershipShape = {
  clusterId: name,
  epoch: count,
  members: membersSchema,
  witness: z.nullable(z.looseObject({ incarnation: name, isVoting: z.boolean() })),
  preferredRoom: name,
  fencingPausedBy: z.nullable(text),
  votesBefore: votes,
  fenceVotes: z
    .array(
      z.looseObject({
        epoch: count,
        votes,
        confirmed: z.optional(confirmed),
        consented: z.optional(names),
        times: z.optional(timesSchema),
        format: z.optional(count),
      }),
    )
    .check(z.maxLength(MAX_MEMBERS)),
  cause: z.union([causeSchema, laterCause]),
  times: z.optional(timesSchema),
  proofTimes: z.optional(timesSchema),
  format: z.optional(z.int().check(z.minimum(1), z.maximum(9_999))),
} satisfies ShapeOf<Membership>

export const membershipSchema = z.looseObject(membershipShape)

export const ballotSchema = z.looseObject({ round: count, node: name, incarnation: name })
export const acceptedSchema = z.looseObject({ ballot: ballotSchema, membership: membershipSchema })

export const registerSchema = z.looseObject({
  incarnation: name,
  version: count,
  membership: membershipSchema,
  accepted: z.nullable(acceptedSchema),
})

/**
 * Validates `value`. Callers must use the value itself, not the schema's copy, because a membership's digest depends on the sender's order
 * of fields.
 *
 * @throws Error with the first wrong field's path.
 */
export function check(schema: z.ZodMiniType, value: unknown, what: string): void {
  const result = schema.safeParse(value)
  if (result.success) return
  const [issue] = result.error.issues
  throw new Error(`${what}: ${issue?.path.join('.') ?? ''}: ${issue?.code ?? 'wrong'}`)
}

/** A parser that checks a value, and returns it unchanged. */
export const parserOf =
  <Parsed>(schema: z.ZodMiniType, what: string): ((value: unknown) => Parsed) =>
  (value) => {
    check(schema, value, what)
    return value as Parsed
  }

export const parseMembership = parserOf<Membership>(membershipSchema, 'membership')
export const parseAccepted = parserOf<Accepted>(acceptedSchema, 'accepted value')
export const parseRegister = parserOf<Register>(registerSchema, 'register')
