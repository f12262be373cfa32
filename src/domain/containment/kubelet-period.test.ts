import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { kubeletStatusMs } from './kubelet-period.ts'

test.each([
  [undefined, undefined],
  ['nodeStatusReportFrequency: 5m', 10_000],
  ['nodeStatusUpdateFrequency: 0s', 10_000],
  ['kind: KubeletConfiguration\nnodeStatusUpdateFrequency: "2s"', 2_000],
  ['{\n  "nodeStatusUpdateFrequency": "1m0.5s",\n}', 60_500],
])('the status period of a kubelet with the configuration %j is %s ms', (text, ms) => {
  const folder = mkdtempSync(join(tmpdir(), 'kubelet-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  if (text !== undefined) writeFileSync(join(folder, 'config.yaml'), text)
  expect(kubeletStatusMs(folder)).toBe(ms)
})
