/** One power feed of a node, switched by a program of the fence-agents package. Options and credentials go to its stdin. Adapter. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { type FeedConfiguration, isCredential } from '../../config/power-schema.ts'
import { type ProgramResult, runProgram } from '../../exec/program.ts'
import { createTurns } from '../../kubernetes/turns.ts'
import { nowMs } from '../../time/clock.ts'
import { whyUnsuitable } from './suitability.ts'
import { readSmallFile } from '../../disk/limited-read.ts'

/** Both calls reject unless the agent gives a clear answer. */
export interface Feed {
  readonly status: () => Promise<'on' | 'off'>
  /** No process of the call is left after `withinMs`. */
  readonly switchTo: (power: 'on' | 'off', withinMs: number) => Promise<void>
}

type Options = Readonly<Record<string, string | number | boolean>>

const STATUS_WITHIN_MS = 15_000
const OUTPUT_LIMIT_BYTES = 256_000
/** Each call starts a Python interpreter inside the agent's memory limit. */
const readInTurn = createTurns(3)
/** Commands must not wait behind reads of a dead device. */
const switchInTurn = createTurns(2)

/** Each file `SECRET.OPTION` is one option. The files are read for every call, so a new password applies at once. */
function readSecret(directory: string, secret: string | undefined): Readonly<Record<string, string>> {
  if (secret === undefined) return {}
  const files = readdirSync(directory).filter((file) => file.replace(/\.[^.]+$/, '.') === `${secret}.`)
  if (files.length === 0) throw new Error(`${directory} has no file such as ${secret}.password`)
  return Object.fromEntries(files.map((file) => [file.slice(secret.length + 1), readSmallFile(join(directory, file)).toString().trim()]))
}

function inputOf(options: Options): string {
  const lines = Object.entries(options).map(([name, value]) => {
    const text = String(value)
    if (/[\r\n]/.test(text)) throw new Error(`the option ${name} has a line break`)
    // The agents remove one pair of enclosing quotes.
    return /^".*"$/.test(text) ? `${name}="${text}"\n` : `${name}=${text}\n`
  })
  return lines.join('')
}

async function run(agent: string, options: Options, untilMs: number): Promise<ProgramResult> {
  const inTurn = options['action'] === 'off' || options['action'] === 'on' ? switchInTurn : readInTurn
  return inTurn(async () => {
    const timeoutMs = Math.floor(untilMs - nowMs())
    if (timeoutMs <= 0) throw new Error(`${agent} could not start in time`)
    const whenMissing = 'install fence-agents in the image, as docs/power.md describes'
    return runProgram(agent, [], { timeoutMs, outputLimitBytes: OUTPUT_LIMIT_BYTES, input: inputOf(options), isGroup: true, whenMissing })
  })
}

export function createFeed({ agent, options, secret }: FeedConfiguration, secretDirectory: string): Feed {
  let metadata: string | undefined
  const call = async (action: 'status' | 'on' | 'off', withinMs: number): Promise<ProgramResult & { readonly failure: string }> => {
    const untilMs = nowMs() + withinMs
    const credentials = readSecret(secretDirectory, secret)
    // The recorded test covers only the configuration, so the Secret must not select a device or an outlet.
    const stray = Object.keys(credentials).find((name) => !isCredential(name) && name !== 'username' && name !== 'login')
    if (stray !== undefined) throw new Error(`${stray} is not a credential: move it from the Secret to the feed's options`)
    metadata ||= (await run(agent, { action: 'metadata' }, untilMs)).stdout
    const refusal = whyUnsuitable(agent, Object.keys({ ...options, ...credentials }), metadata)
    if (refusal !== undefined) throw new Error(`${agent} is refused: ${refusal}`)
    const result = await run(agent, { ...credentials, ...options, action }, untilMs)
    const line = /ERROR: (.+)/.exec(result.stderr)?.[1] ?? result.stderr.trim().split('\n').at(-1) ?? ''
    const redacted = Object.values(credentials).reduce((text, value) => (value === '' ? text : text.replaceAll(value, '***')), line)
    return { ...result, failure: `${agent} ${action} exited with code ${result.exitCode}: ${redacted.slice(0, 200)}` }
  }
  return {
    status: async () => {
      const { exitCode, stdout, failure } = await call('status', STATUS_WITHIN_MS)
      if (exitCode === 0 && /^Status: ON$/m.test(stdout)) return 'on'
      // Code 2 alone is not enough: it also means a usage error.
      if (exitCode === 2 && /^Status: OFF$/m.test(stdout)) return 'off'
      throw new Error(failure)
    },
    switchTo: async (power, withinMs) => {
      const { exitCode, failure } = await call(power, withinMs)
      if (exitCode !== 0) throw new Error(failure)
    },
  }
}

/** Tries every feed, and waits for all of them even if one fails. @returns the errors. */
export async function switchAll(feeds: readonly Feed[], power: 'on' | 'off', withinMs: number): Promise<readonly string[]> {
  const results = await Promise.allSettled(feeds.map(async (feed) => feed.switchTo(power, withinMs)))
  return results.flatMap((result) => (result.status === 'rejected' ? [String(result.reason)] : []))
}

export async function statusOfAll(feeds: readonly Feed[]): Promise<readonly ('on' | 'off')[]> {
  const calls = feeds.map(async (feed) => feed.status())
  // An early rejection would let the next poll start beside calls that still hang.
  await Promise.allSettled(calls)
  return Promise.all(calls)
}
