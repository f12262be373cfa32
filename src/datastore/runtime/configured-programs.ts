/** Runs `onPromotion` and `onOld`. Adapter. */
import { runProgram } from '../../exec/program.ts'
import type { Log } from '../../observe/log.ts'

const OUTPUT_LIMIT_BYTES = 64 * 1024
const LONGEST_COPY_MS = 3_600_000
const AGAIN_AFTER_MS = 60_000

/** Logs a failure, and never rejects. */
export async function runConfigured(field: string, [program, ...args]: readonly string[], timeoutMs: number, log: Log): Promise<void> {
  if (program === undefined) return
  try {
    const { exitCode, stderr } = await runProgram(program, args, { timeoutMs, outputLimitBytes: OUTPUT_LIMIT_BYTES })
    if (exitCode !== 0) log.error(`datastore: ${field} exited with code ${exitCode}: ${stderr.trim().slice(0, 500)}`)
  } catch (error) {
    log.error({ error }, `datastore: ${field}: ${error instanceof Error ? error.message : String(error)}`)
  }
}

/** Runs one rebuild at a time, with a pause between attempts. */
export function createMakingAnew(onOld: readonly string[], nowMs: () => number, log: Log): () => void {
  let notBeforeMs = -Infinity
  return () => {
    if (onOld.length === 0 || nowMs() < notBeforeMs) return
    notBeforeMs = Infinity
    log.warn('datastore: onOld rebuilds the local instance as a standby')
    void runConfigured('onOld', onOld, LONGEST_COPY_MS, log).finally(() => {
      notBeforeMs = nowMs() + AGAIN_AFTER_MS
    })
  }
}
