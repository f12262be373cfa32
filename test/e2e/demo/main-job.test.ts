/** The main job, with the real agents as processes: a room loses its power. */
import { describe, expect, test } from 'vitest'
import { runScenario } from './run-scenario.ts'

describe('a room that loses power', () => {
  test('has its VMs restarted in the other room, and then returns', async () => {
    const { wrongs, lines, story } = await runScenario({})
    expect(wrongs).toEqual([])
    expect(story.length, story.join('\n')).toBeLessThanOrEqual(25)
    expect(story.join('\n')).toMatch(/room-b loses its power[^]*Fenced: room-b[^]*Un-fenced: room-b[^]*From the loss on: fenced after/)
    expect(story.join('\n')).not.toMatch(/[{}]|…|WRONG/)
    expect(lines.some((line) => line.includes('(storage proof)'))).toBe(true)
    const times = story.flatMap((line) => /^ *(\d+\.\d) s /.exec(line)?.[1] ?? []).map(Number)
    expect(times).toEqual(times.toSorted((a, b) => a - b))
  })
})
