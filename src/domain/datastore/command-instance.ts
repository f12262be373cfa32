/** Controls another kind of datastore through a program: `PROGRAM read` prints JSON, and `PROGRAM promote` and the like act. */
import * as z from 'zod/mini'
import { runProgram } from '../../lib/exec.ts'
import type { InstanceReading, Action, Instance } from './instance.ts'

const OUTPUT_LIMIT_BYTES = 64 * 1024

const bytes = z.number().check(z.nonnegative())
/** The defaults promise nothing. */
const readingSchema = z.object({
  role: z.enum(['primary', 'standby']),
  position: bytes,
  followedTo: z.optional(bytes),
  isLocked: z._default(z.boolean(), false),
  isFollowing: z._default(z.boolean(), false),
  weakness: z._default(z.string(), ''),
  isWaiting: z._default(z.boolean(), false),
  isReleased: z._default(z.boolean(), false),
  isClosed: z._default(z.boolean(), false),
  hasOldSessions: z._default(z.boolean(), false),
  newestAgoMs: z.optional(z.number()),
  otherTools: z._default(z.array(z.string()), []),
})

export interface CommandOptions {
  readonly program: readonly string[]
  readonly timeoutMs: number
}

export function createCommand({ program: [program = '', ...given], timeoutMs }: CommandOptions): Instance {
  const run = async (verb: Action | 'read'): Promise<string> => {
    const { exitCode, stdout, stderr } = await runProgram(program, [...given, verb], { timeoutMs, outputLimitBytes: OUTPUT_LIMIT_BYTES })
    if (exitCode !== 0) throw new Error(`"${program} ${verb}" exited with code ${exitCode}: ${stderr.trim().slice(0, 500)}`)
    return stdout
  }
  return {
    read: async () => parseReading(await run('read')),
    act: async (action, mayGoOn) => {
      if (mayGoOn()) await run(action)
    },
  }
}

/** @throws Error that names the wrong field. Pure. */
export function parseReading(text: string): InstanceReading {
  const { followedTo, newestAgoMs, ...rest } = readingSchema.parse(JSON.parse(text))
  return { ...rest, followedTo, newestAgoMs }
}
