import { expect, test } from 'vitest'
import { runProgram } from './exec.ts'

test.each([
  [{}, 'check that it is installed, and that its path is right'],
  [{ whenMissing: 'set drbd.program' }, 'set drbd.program'],
])('a missing program gets the advice of its caller: %j', async (limits, advice) => {
  await expect(runProgram('/nonexistent/hook', [], { timeoutMs: 5_000, outputLimitBytes: 100, ...limits })).rejects.toThrow(
    `cannot run /nonexistent/hook (ENOENT): ${advice}`,
  )
})
