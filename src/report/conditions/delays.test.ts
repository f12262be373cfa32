import { expect, test } from 'vitest'
import { healthy } from '../../../test/support/known.ts'
import { checkText } from '../check.ts'
import { checkAll } from './catalogue.ts'
import { deadNodeDelay } from './delays.ts'

function textWith(watchdogMs: number, kubeletStatusMs: number): string {
  const { made, known } = healthy()
  made.state.process.watchdogMs = watchdogMs
  return checkText(checkAll({ ...known, configured: { ...known.configured, kubeletStatusMs: () => kubeletStatusMs } }))
}

test('check says what a long watchdog and the status period of the kubelet cost', () => {
  expect(textWith(5_000, 2_000)).not.toContain('could be faster')
  expect(textWith(60_000, 2_000)).toMatch(/could be faster: with a watchdog timeout of 60 s, .* after \d+ s instead of \d+ s; set /)
  expect(textWith(5_000, 10_000)).toMatch(/could be faster: the kubelet of a1 reports its status every 10 s.*nodeStatusUpdateFrequency/)
})

test('both costs of detectHostMs are given, whether it is set or not', () => {
  const { made, known } = healthy()
  const [slow, quick] = [/stalls .* for 22 s, .* over 20 s has its VMs restarted$/, /stalls .* for 8 s, .* over 6 s has its VMs restarted$/]
  expect(deadNodeDelay(known)).toEqual({ reason: expect.stringMatching(slow), next: expect.stringMatching(quick) })
  expect(deadNodeDelay(known).next).toContain('detectHostMs=6000')
  made.state.timings = { ...made.state.timings, detectHostMs: 6_000 }
  expect(deadNodeDelay(known)).toEqual({ reason: expect.stringMatching(quick), next: expect.stringMatching(slow) })
})
