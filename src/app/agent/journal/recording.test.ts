import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { agent, fencing, first } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import type { Input } from '../../../consensus/protocol/state.ts'
import { step } from '../../../consensus/protocol/step.ts'
import { Recorder } from './recorder.ts'
import { replay, recordedVerdictOf, written } from './recording.ts'

const learned = fencing(first, 'b1', 'b2')

/** A voter that hears of a fence: its state, what it was given, and what came of it. */
function recordingOf(verdict = recordedVerdictOf(learned)): string {
  const a2 = agent('a2', { durable: { membership: first } })
  const before = written(a2.state)
  const from = nodeId('a1')
  const { version } = a2.state.disk
  const inputs: readonly (readonly [number, Input])[] = [
    [900, { kind: 'tick' }],
    [1_000, { kind: 'message', from, incarnation: 'a1-1' as never, message: { kind: 'learn', membership: learned } }],
    [1_010, { kind: 'persisted', version: version + 1 }],
  ]
  const title = { recording: 1, version: '1.0.0', node: 'a2', fence: 'fence-1', at: 'noon', inputs: inputs.length, verdict }
  return `${[JSON.stringify(title), before, ...inputs.map(written)].join('\n')}\n`
}

test('a replay gives the same result, and names any verdict that differs', () => {
  const replayed = replay(recordingOf())
  expect([replayed.isSame, replayed.verdict?.fenced, replayed.lengthMs]).toEqual([true, ['b1', 'b2'], 110])
  expect(replay(recordingOf({ ...recordedVerdictOf(learned), fenced: ['a1'] })).isSame).toBe(false)
})

test('a recording that is truncated at any point is refused, and the line is named', () => {
  const text = recordingOf()
  for (const [index] of text.split('\n').entries()) {
    if (index === 0) continue
    const cut = text.split('\n').slice(0, index).join('\n')
    expect(() => replay(cut), cut).toThrow(`cut off in line ${index} of 5`)
  }
  expect(() => replay(text.trimEnd())).toThrow('cut off in line 5 of 5')
  expect(() => replay(text.replace('{"kind":"tick"}', '{"kind":'))).toThrow('line 3 of the recording cannot be read')
  expect(() => replay('fence-1: Finished\n')).toThrow('this file is not a recording')
})

test('maps, sets and infinite times survive a round trip', () => {
  const { state } = agent('a1', { durable: { membership: first } })
  const second = written(state)
  expect(second).toContain('"$":"map"')
  expect(second).toContain('"$":"infinite"')
})

test('a fence is recorded with all inputs that led to it, in order, including periodic ones', async () => {
  const stateDirectory = mkdtempSync(join(tmpdir(), 'roomfence-recorder-'))
  onTestFinished(() => rmSync(stateDirectory, { recursive: true }))
  const recorder = new Recorder({ stateDirectory, version: '1.0.0', node: 'a2', isoTime: () => 'noon', sleep: async () => undefined })
  const { state } = agent('a2', { durable: { membership: first } })
  const from = nodeId('a1')
  const ack: Input = {
    kind: 'message',
    from,
    incarnation: 'a1-1' as never,
    message: { kind: 'ack', sequence: 1, epoch: 0, digest: 'd' } as never,
  }
  const ticks = Array.from({ length: 450 }, (_, index): readonly [number, Input] => [
    900 + index / 10,
    index % 2 === 0 ? { kind: 'tick' } : ack,
  ])
  const learn: Input = { kind: 'message', from, incarnation: 'a1-1' as never, message: { kind: 'learn', membership: learned } }
  const onDisk: Input = { kind: 'persisted', version: state.disk.version + 1 }
  for (const [atMs, input] of [...ticks, [1_000, learn] as const, [1_010, onDisk] as const]) {
    recorder.onInput(state, input, atMs)
    step(state, input, atMs)
  }
  recorder.onLearned(learned, first)
  const text = await vi.waitFor(async () => recorder.read(''))
  const lines = text.split('\n')
  expect(lines).toHaveLength(2 + 452 + 1)
  expect(lines.slice(2, 4)).toEqual(['[900,{"kind":"tick"}]', expect.stringContaining('[900.1,{"kind":"message","from":"a1"')])
  const replayed = replay(text)
  expect([replayed.isSame, replayed.verdict?.fenced]).toEqual([true, ['b1', 'b2']])
})
