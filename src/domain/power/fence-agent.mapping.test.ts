import { expect, test } from 'vitest'
import { mappingDigest, testMapping } from './fence-agent.ts'

/** A feed that silences these nodes while it is off. */
function rack(silenced: readonly string[], bootIdAfter = 'second', sleep = async (_ms: number): Promise<void> => undefined) {
  const commands: ('on' | 'off')[] = []
  const feed = { status: async () => commands.at(-1) ?? 'on', switchTo: async (power: 'on' | 'off') => void commands.push(power) }
  const heard = async () => {
    const nodes = ['b1', 'b2'].filter((node) => commands.at(-1) !== 'off' || !silenced.includes(node))
    return new Map(nodes.map((node) => [node, commands.length === 0 ? 'first' : bootIdAfter]))
  }
  return {
    commands,
    result: testMapping({ node: 'b1', feeds: [feed], heard, offTimeoutMs: 1_000, bootTimeoutMs: 60_000, sleep, print: () => undefined }),
  }
}

test('passes if exactly this node stops and boots again', async () => {
  const { commands, result } = rack(['b1'])
  await result
  expect(commands).toEqual(['off', 'on'])
})

test.each([
  ['b1 still runs', () => rack([])],
  ['b2 fell silent', () => rack(['b1', 'b2'])],
  ['did not reboot', () => rack(['b1'], 'first')],
  ['interrupted', () => rack(['b1'], 'second', async (ms) => (ms === 10_000 ? Promise.reject(new Error('interrupted')) : undefined))],
])('fails and restores the power: %s', async (reason, start) => {
  const { commands, result } = start()
  await expect(result).rejects.toThrow(reason)
  expect(commands).toEqual(['off', 'on'])
})

test('a recorded test is valid for one node and its outlets, regardless of their notation', () => {
  const digest = (node: string, options: Record<string, string | number>) => mappingDigest(node, [{ agent: 'fence_apc', options }])
  const tested = digest('b1', { ip: 'pdu', plug: 3 })
  expect(digest('b1', { plug: '3', ip: 'pdu' })).toBe(tested)
  expect([digest('b2', { ip: 'pdu', plug: 3 }), digest('b1', { ip: 'pdu', plug: 4 })]).not.toContain(tested)
})

test('an interrupt before the cut switches nothing', async () => {
  const { commands, result } = rack(['b1'], 'second', async () => Promise.reject(new Error('interrupted')))
  await expect(result).rejects.toThrow('interrupted')
  expect(commands).toEqual([])
})

test('a second feed that does not power the node fails the test', async () => {
  const outlets: ('on' | 'off')[] = ['on', 'on']
  const feeds = outlets.map((_, index) => ({
    status: async () => outlets[index] ?? 'on',
    switchTo: async (power: 'on' | 'off') => void (outlets[index] = power),
  }))
  const heard = async () => new Map(outlets[0] === 'on' ? [['b1', 'first']] : [])
  const result = testMapping({
    node: 'b1',
    feeds,
    heard,
    offTimeoutMs: 1,
    bootTimeoutMs: 1,
    sleep: async () => undefined,
    print: () => undefined,
  })
  await expect(result).rejects.toThrow('does not run on feed 2 alone')
  expect(outlets).toEqual(['on', 'on'])
})
