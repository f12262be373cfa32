/**
 * JSON logs on stdout. Lines are written immediately, because the agent may be about to reset its host. A stalled reader never blocks the
 * agent: lines are dropped and counted.
 */
import { type Logger, pino, stdSerializers } from 'pino'

export type Log = Logger

/** Lines beyond this backlog are dropped. */
const MAX_WAITING_BYTES = 1_048_576

let dropped = 0

export const droppedLines = (): number => dropped

const destinationWith = (keep: (line: string) => void) => ({
  write(line: string): void {
    keep(line)
    // Node buffers writes to a pipe or socket without a limit.
    if (process.stdout.writableLength + line.length > MAX_WAITING_BYTES) dropped += 1
    else process.stdout.write(line)
  },
})

/** @param keep gets each line, too */
export function createLog(level: string, node: string, keep: (line: string) => void = ignore): Log {
  // A reader that has gone must not end the agent.
  if (!process.stdout.listeners('error').includes(ignore)) process.stdout.on('error', ignore)
  const options = {
    level,
    // As in the metrics, `node` is reserved for the subject of a line.
    base: { agent_node: node },
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (label: string) => ({ level: label }) },
    // JSON.stringify omits an Error's message and stack.
    serializers: { error: stdSerializers.err },
  }
  return pino(options, destinationWith(keep))
}

const ignore = (): void => undefined
