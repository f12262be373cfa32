import { expect, test } from 'vitest'
import type { Log } from '../../../lib/observe/log.ts'
import type { FreezeJudgement } from '../volume/freeze-mode.ts'
import { ProtectionLog } from './protection.ts'

const judged = (resource: string, ...reasons: readonly string[]): FreezeJudgement => ({
  resource,
  isOn: reasons.length === 0,
  isConfigured: reasons.length === 0,
  reasons,
  warnings: [],
})

test('a lasting lack of freeze mode is logged once for all volumes with the same reason', () => {
  const lines: string[] = []
  const write = (_: unknown, text: string) => lines.push(text)
  const protection = new ProtectionLog()
  const log = (judgements: readonly FreezeJudgement[], nowMs: number) =>
    protection.review(judgements, nowMs, { info: write, warn: write } as unknown as Log)
  const helper = 'usermode_helper is /sbin/drbdadm'
  log([judged('pvc-1', 'it has no volume here')], 0)
  for (const nowMs of [9_000, 19_000, 20_000]) log([judged('pvc-1', helper), judged('pvc-2', helper)], nowMs)
  expect(lines).toEqual([`freeze mode is off for 2 volumes: ${helper}`])
  log([judged('pvc-1'), judged('pvc-2')], 21_000)
  // A takeover unlocks a volume, and LINSTOR's adjust locks it again.
  log([judged('pvc-1')], 22_000)
  log([judged('pvc-1'), judged('pvc-2')], 23_000)
  expect(lines).toEqual([`freeze mode is off for 2 volumes: ${helper}`, 'freeze mode is on for 2 volumes'])
})
