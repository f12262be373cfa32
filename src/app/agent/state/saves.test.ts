import { setImmediate as settled } from 'node:timers/promises'
import { expect, test, vi } from 'vitest'
import { agent } from '../../../../test/support/protocol-states.ts'
import { createMetrics } from '../../../lib/observe/metrics.ts'
import { Saves } from './saves.ts'

test('an idle agent finds a full disk, its repair and a hanging disk within a minute each', async () => {
  const { state } = agent('a1')
  const metrics = createMetrics()
  const write = vi
    .fn<() => Promise<void>>()
    .mockRejectedValueOnce(new Error('ENOSPC'))
    .mockResolvedValueOnce()
    .mockReturnValue(new Promise(() => {}))
  let nowMs = 0
  const saves = new Saves({ nowMs: () => nowMs, log: { error: () => {} } as never, metrics }, write)
  const probeAt = async (atMs: number) => {
    nowMs = atMs
    saves.probe(state)
    await settled()
    return saves.last()
  }
  await probeAt(59_000)
  expect(write).not.toHaveBeenCalled()
  expect(await probeAt(60_000)).toMatchObject({ failure: 'ENOSPC' })
  expect(await metrics.registry.metrics()).toContain('roomfence_persist_failures_total 1')
  expect(await probeAt(120_000)).toEqual({ failure: undefined, tookMs: 0 })
  await probeAt(180_000)
  expect(await probeAt(300_000)).toMatchObject({ tookMs: 120_000 })
  expect(write).toHaveBeenCalledTimes(3)
})
