/** Reads this node's membership from its state file. Adapter. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod/mini'
import { decodeStateFile } from '../disk/state-file.ts'

/** Minimal, because an older guard must read a newer agent's state. */
const schema = z.object({ durable: z.nullish(z.object({ membership: z.nullish(z.looseObject({})) })) })

export type KnownMembership = 'none' | 'known' | 'damaged'

/** A damaged state also holds the pods, as the inert agent will. */
export function membershipOf(stateDirectory: string): KnownMembership {
  const at = (ending: string): string => join(stateDirectory, 'protocol', `protocol.${ending}`)
  let bytes: Buffer
  try {
    bytes = readFileSync(at('state'))
  } catch (error) {
    const isGone = (error as NodeJS.ErrnoException).code === 'ENOENT'
    return isGone && !existsSync(at('exists')) && !existsSync(at('previous')) ? 'none' : 'damaged'
  }
  const decoded = decodeStateFile(bytes)
  if (!decoded.isSound) return 'damaged'
  const read = schema.safeParse(decoded.value)
  if (!read.success) return 'damaged'
  return read.data.durable?.membership ? 'known' : 'none'
}

const address = z.object({ host: z.string(), port: z.int() })
export type PeerAddress = z.output<typeof address>

const membersSchema = z.object({
  incarnation: z.string(),
  durable: z.object({
    killedEpoch: z.int(),
    freedEpoch: z.int(),
    membership: z.object({
      epoch: z.int(),
      members: z.array(z.object({ incarnation: z.string(), standing: z.string(), lastFence: z.int(), addresses: z.array(address) })),
    }),
  }),
})

/** The heartbeat addresses of all members. Empty if they cannot be read, or if this node is fenced, has consented or is in quarantine. */
export function memberAddresses(stateDirectory: string): readonly PeerAddress[] {
  try {
    const decoded = decodeStateFile(readFileSync(join(stateDirectory, 'protocol', 'protocol.state')))
    const { incarnation, durable } = membersSchema.parse(decoded.isSound ? decoded.value : undefined)
    const { members, epoch } = durable.membership
    const own = members.find((member) => member.incarnation === incarnation && member.standing !== 'fenced')
    const isFree = own !== undefined && own.lastFence <= Math.max(0, durable.freedEpoch) && durable.killedEpoch <= epoch
    return isFree ? members.flatMap(({ addresses }) => addresses) : []
  } catch {
    return []
  }
}
