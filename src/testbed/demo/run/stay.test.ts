import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Controls } from './controls.ts'
import { createPace } from './pace.ts'
import { conclusion, EXIT_CODES } from './result.ts'
import { offerCommands, watchPace } from './stay.ts'

test('a slow machine is named at once, and a watchdog reset on it gives its exit code', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const [shown, wrongs]: [string[], string[]] = [[], []]
  let emit = (_event: object): void => {}
  const nodes = new Map([['a1', { onEvent: (listener: typeof emit) => void (emit = listener) }]])
  const controls = { demo: { rooms: { nodes } }, show: (text: string) => shown.push(text), wrong: (text: string) => wrongs.push(text) }
  const pace = createPace()
  const end = watchPace(controls as unknown as Controls, pace)
  const exitCodeAfter = (cause: string): number => {
    emit({ type: 'down', cause })
    vi.advanceTimersByTime(1_000)
    return conclusion({ wrongs, findings: [], slowness: pace.problem(), isInterrupted: false }).exitCode
  }
  expect([exitCodeAfter('power'), shown]).toEqual([EXIT_CODES.well, []])
  pace.add(5_000)
  expect([exitCodeAfter('power'), exitCodeAfter('watchdog')]).toEqual([EXIT_CODES.well, EXIT_CODES.tooSlow])
  expect(shown).toEqual([expect.stringContaining('too slow for the demo')])
  end()
})

test('roomfence piraeus, which check names as the next step, says how the demo continues', () => {
  const directory = mkdtempSync(join(tmpdir(), 'rf-stay-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const demo = { options: { program: ['true'], directory }, roomNames: ['room-a', 'room-b'] }
  offerCommands({ demo, progress: { statuses: () => new Map([['a1', {}]]) } } as unknown as Controls)()
  const { status, stderr } = spawnSync(join(directory, 'bin', 'roomfence'), ['piraeus'], { encoding: 'utf8' })
  expect([status, stderr]).toEqual([2, expect.stringMatching(/no Piraeus.*roomfence drill room-b/)])
})
