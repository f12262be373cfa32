/** What roomfence is for, with the real agents as processes: a room without power, and a cut between two that live. All else is in other-scenarios.test.ts. */
import { describe, expect, test } from 'vitest'
import { runScenario } from './run-scenario.ts'

// One at a time: the start of two scenarios with ten agents can overload two cores.
describe('a room is lost', () => {
  test('without power: its VMs write in the other one, and it returns', async () => {
    const { wrongs, lines, story } = await runScenario({})
    expect(wrongs).toEqual([])
    expect(story.length, story.join('\n')).toBeLessThanOrEqual(25)
    expect(story.join('\n')).toMatch(/room-b loses its power[^]*Fenced: room-b[^]*Un-fenced: room-b[^]*From the loss on: fenced after/)
    expect(story.join('\n')).not.toMatch(/[{}]|…|WRONG/)
    expect(lines.some((line) => line.includes('(storage proof)'))).toBe(true)
    const times = story.flatMap((line) => /^ *(\d+\.\d) s /.exec(line)?.[1] ?? []).map(Number)
    expect(times).toEqual(times.toSorted((a, b) => a - b))
  })

  test('behind a cut: one room goes on, the other one stops', async () => {
    expect((await runScenario({ scenario: 'link-cut', small: true })).wrongs).toEqual([])
  })

  test('without freeze mode: the fence waits for the timed proof', async () => {
    const { wrongs, lines } = await runScenario({ freeze: false, small: true })
    expect(wrongs).toEqual([])
    expect(lines.some((line) => line.includes('(timed proof)'))).toBe(true)
    expect(lines.some((line) => line.includes('(storage proof)'))).toBe(false)
  })
})
