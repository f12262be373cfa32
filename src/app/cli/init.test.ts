import { expect, test, vi } from 'vitest'
import { whileAgentsStart } from './init.ts'

const failingOnce = (code: string) =>
  vi
    .fn<() => Promise<string>>()
    .mockRejectedValueOnce(Object.assign(new Error(code), { code }))
    .mockResolvedValue('done')

test('init --wait waits for missing agents and says so, but fails at once for other reasons', async () => {
  const print = vi.fn<(line: string) => void>()
  expect(await whileAgentsStart(failingOnce('nodes'), 60_000, print)).toBe('done')
  await expect(whileAgentsStart(failingOnce('rooms'), 60_000, print)).rejects.toThrow('rooms')
  await expect(whileAgentsStart(failingOnce('nodes'), 0, print)).rejects.toThrow('nodes')
  expect(print.mock.calls).toEqual([['nodes']])
})
