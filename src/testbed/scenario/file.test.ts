/** Scenario files: all of the repository's can be read, and a wrong one is refused with its field. */
import { describe, expect, it } from 'vitest'
import { nodesOf, parseScenario, readScenario, scenarioNames } from './file.ts'

const GOOD = `
rooms: [2, 2]
steps:
  - { atMs: 1000, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 9000, fenced: [b], run: [a] }
untilMs: 9000
demo: yes
`

describe('a scenario file', () => {
  it.each(scenarioNames())('%s has a final expectation, and states whether the demo can run it', (name) => {
    const { title, expect: expectations, untilMs, demo } = readScenario(name)
    expect(title).not.toBe('')
    expect(expectations.at(-1)?.atMs).toBe(untilMs)
    expect(typeof demo === 'string' ? demo.length : demo.scale).toBeGreaterThan(0)
  })

  it.each([1, 2, 3, 4])('can start its agents with format %i', (format) => {
    expect(parseScenario(`${GOOD}newestFormat: ${format}\n`, 'test').newestFormat).toBe(format)
  })

  it('expands rooms to their nodes', () => {
    expect(nodesOf({ rooms: [2, 1] }, ['a', 'b1'])).toEqual(['a1', 'a2', 'b1'])
    expect(nodesOf({ rooms: [2, 1] }, ['a2', 'witness'])).toEqual(['a2'])
    expect(nodesOf({ rooms: [2, 1] }, [])).toEqual([])
  })

  it('has a time scale for the demo, or a reason why the demo cannot run it', () => {
    expect(parseScenario(GOOD, 'x').demo).toMatchObject({ scale: 0.4 })
    expect(parseScenario(GOOD.replace('yes', '{ scale: 0.2 }'), 'x').demo).toMatchObject({ scale: 0.2, isFeatured: false })
    expect(parseScenario(GOOD.replace('yes', 'no, because there is no such thing'), 'x').demo).toBe('there is no such thing')
  })

  it.each([
    ['target: b', 'target: b3', 'saw b3; allowed: a, a1, a2, b, b1, b2, witness, api'],
    ['run: [a]', 'run: [c]', 'expect[0].run'],
    ['untilMs: 9000', 'untilMs: 9500', 'the last one must be at untilMs, 9500'],
    ['kind: power-off', 'kind: power', 'steps[0].fault.kind'],
    ['fenced: [b], ', '', 'expect[0].fenced'],
    ['demo: yes', 'demo: no', 'demo'],
    ['  - { atMs: 9000,', '  - { atMs: 9000, fenced: [], run: [] }\n  - { atMs: 9000,', 'must be after 9000'],
  ])('is rejected if %j is replaced by %j', (from, to, reason) => {
    expect(GOOD).toContain(from)
    expect(() => parseScenario(GOOD.replace(from, to), 'test/scenarios/x/scenario.yaml')).toThrow(reason)
    expect(() => parseScenario(GOOD.replace(from, to), 'test/scenarios/x/scenario.yaml')).toThrow(/^test\/scenarios\/x\/scenario\.yaml: /)
  })
})
