import { Readable } from 'node:stream'
import { Command } from 'commander'
import { afterEach, expect, test, vi } from 'vitest'
import * as agent from '../read-agent.ts'
import { addRequestCommands } from '../requests.ts'
import { addPlannedWork } from './commands.ts'

afterEach(() => vi.restoreAllMocks())

const placed = [
  { vm: 'shop/db', node: 'b1', room: 'b' },
  { vm: 'shop/web', node: 'a1', room: 'a' },
]

/** @param typed what is typed on a terminal; undefined if there is no terminal */
async function maintenance(typed: string | undefined, words: string, read = async (): Promise<unknown> => placed) {
  const seen = { warning: '', isAsked: false, isSent: false }
  const isTTY = typed !== undefined
  vi.spyOn(agent, 'askAgent').mockImplementation(read)
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(Object.assign(Readable.from([typed ?? '']), { isTTY }) as never)
  vi.spyOn(process, 'stdout', 'get').mockReturnValue({ isTTY, write: () => (seen.isAsked = true) } as never)
  vi.spyOn(process, 'stderr', 'get').mockReturnValue({ write: (text: string) => (seen.warning += text) } as never)
  const program = new Command().exitOverride()
  addRequestCommands(program, async () => void (seen.isSent = true))
  addPlannedWork(program, () => expect.fail('gave up'))
  await program.parseAsync(['maintenance', '--by', 'ada', ...words.split(' ')], { from: 'user' })
  return seen
}

test('a script gets a warning that names the VMs of these nodes, and continues', async () => {
  const { warning, ...rest } = await maintenance(undefined, '--room b')
  expect(rest).toEqual({ isAsked: false, isSent: true })
  expect(warning).toMatch(/shop\/db +on b1\n.*roomfence evacuate --room b\n$/)
  expect(warning).not.toContain('shop/web')
})

test('on a terminal, a maintenance that kills VMs needs a yes', async () => {
  await expect(maintenance('no\n', '--node b1')).rejects.toThrow('nothing was done')
  expect(await maintenance('yes\n', '--node b1')).toMatchObject({ isAsked: true, isSent: true })
  expect(await maintenance('', '--node b1 --yes')).toMatchObject({ isAsked: false, isSent: true })
  expect(await maintenance('', '--node b2')).toEqual({ warning: '', isAsked: false, isSent: true })
})

test('without an API server, it says that it cannot tell', async () => {
  const seen = await maintenance(undefined, '--node b1', async () => Promise.reject(new Error('no answer')))
  expect(seen).toMatchObject({ warning: expect.stringContaining('cannot tell whether VMs run') as string, isSent: true })
})
