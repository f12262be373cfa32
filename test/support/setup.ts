/** Runs before each file of the unit and integration tests. */
import { configureGlobal } from 'fast-check'
import { aroundEach, vi } from 'vitest'

// Every run tries the same cases. Set ROOMFENCE_SEED to try others.
configureGlobal({ seed: Number(process.env['ROOMFENCE_SEED'] ?? 1) })

// The files of a worker share one process. A test that fails halfway must not leave its fakes to the next file.
vi.useRealTimers().restoreAllMocks()

// Agents inside the test process log to standard output. Their lines are shown only if the test fails.
aroundEach(async (runTest, { task }) => {
  const write = process.stdout.write.bind(process.stdout)
  const lines: string[] = []
  process.stdout.write = (text) => lines.push(String(text)) > 0
  try {
    await runTest()
  } finally {
    process.stdout.write = write
  }
  if (task.result?.state === 'fail') write(lines.join(''))
})
