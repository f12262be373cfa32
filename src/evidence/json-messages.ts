/** The schemas of the messages that travel as JSON. Pure. */
import * as z from 'zod/mini'
import { acceptedSchema, addressSchema, ballotSchema, membershipSchema, timesSchema } from './membership-schema.ts'
import { LONGEST_NOTE, MOST_NOTES } from './storage-notes.ts'

const MOST_DEATHS = 2000
const MOST_ORDERS = 4000
const nodeName = z.string().check(z.minLength(1), z.maxLength(253))
const count = z.int().check(z.nonnegative(), z.maximum(2 ** 47 - 1))

const format = z.int().check(z.minimum(1), z.maximum(9_999))

/** A WAL position never resets, so it can exceed the range of a counter. */
const logPosition = z.number().check(z.nonnegative())

export const jsonSchemas = {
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
    room: z.string().check(z.minLength(1), z.maxLength(253)),
    addresses: z.array(addressSchema).check(z.maxLength(8)),
  }),
  setup: z.looseObject({ kind: z.literal('setup'), formats: z.looseObject({ least: format, most: format }), times: timesSchema }),
  confirmations: z.looseObject({
    kind: z.literal('confirmations'),
    deaths: z
      .array(
        z.looseObject({ node: z.string().check(z.minLength(1), z.maxLength(253)), epoch: count, by: z.string().check(z.maxLength(253)) }),
      )
      .check(z.maxLength(MOST_DEATHS)),
  }),
  power: z.looseObject({
    kind: z.literal('power'),
    orders: z
      .array(z.looseObject({ node: nodeName, fence: count, by: nodeName, number: count, isOver: z.boolean() }))
      .check(z.maxLength(MOST_ORDERS)),
    off: z.array(z.looseObject({ node: nodeName, fence: count })).check(z.maxLength(MOST_ORDERS)),
  }),
  datastore: z.looseObject({
    kind: z.literal('datastore'),
    sequence: count,
    epoch: z.int().check(z.minimum(-1)),
    role: z.enum(['primary', 'standby', 'unknown']),
    vouchesFor: z.nullable(z.string().check(z.minLength(1), z.maxLength(253))),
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
      .array(z.looseObject({ resource: z.string().check(z.maxLength(253)), text: z.string().check(z.maxLength(LONGEST_NOTE)) }))
      .check(z.maxLength(MOST_NOTES)),
  }),
} as const
