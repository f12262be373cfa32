/** `npm run simulate` as it is called: on one core and on two, stopped and gone on with, and with its branches counted. */
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { readParts } from '../../src/testbed/sim/sweep/parts.ts'

const folder = mkdtempSync(join(tmpdir(), 'roomfence-sweep-'))
afterAll(() => {
  rmSync(folder, { recursive: true })
})

const program = new URL('../../src/app/cli/main.ts', import.meta.url).pathname

interface Ended {
  readonly status: unknown
  readonly stdout: string
  readonly stderr: string
}

const simulate = (...words: string[]): Promise<Ended> =>
  new Promise((resolve) => {
    execFile(process.execPath, [program, 'simulate', ...words], (error, stdout, stderr) =>
      resolve({ status: error?.code ?? 0, stdout, stderr }),
    )
  })
const partsIn = (name: string) => readParts(readFileSync(join(folder, name), 'utf8'))

describe('npm run simulate', () => {
  it('gives the same result on one core, on two, and when resumed', async () => {
    const inTwoGoes = async (): Promise<void> => {
      await simulate('--seeds', '4', '--seed', '1', '--resume', join(folder, 'goes'))
      await simulate('--seeds', '12', '--workers', '2', '--resume', join(folder, 'goes'))
    }
    await Promise.all([
      simulate('--seeds', '12', '--seed', '1', '--resume', join(folder, 'one')),
      simulate('--seeds', '12', '--seed', '1', '--workers', '2', '--resume', join(folder, 'two')),
      inTwoGoes(),
    ])
    const [one] = partsIn('one')
    expect(one?.total.seeds).toBe(12)
    expect(partsIn('two')).toEqual([one])
    expect(partsIn('goes')).toEqual([one])
    const second = await simulate('--seeds', '12', '--resume', join(folder, 'goes'))
    expect(second.stdout).toContain('has 12 schedules of this part already')
    expect(second.stdout).toMatch(/an exception applied.*\n +\d+ {2}P\d: /)
    expect((await simulate('--report', join(folder, 'goes'))).stdout).toMatch(/\| 12 hostile from seed 1 \|/)
  })

  it('counts the branches of the protocol that its schedules ran', async () => {
    const { stdout } = await simulate('--seeds', '10', '--seed', '1', '--coverage', '--resume', join(folder, 'counted'))
    const [part] = partsIn('counted')
    expect(part?.measuredSeeds).toBe(10)
    expect(Object.keys(part?.coverage ?? {})).toContain('src/consensus/protocol/proposer.ts')
    const [, covered, all] = /coverage of protocol branches: (\d+) of (\d+)/.exec(stdout) ?? []
    expect(Number(covered)).toBeGreaterThan(500)
    expect(Number(all)).toBeGreaterThan(Number(covered))
    expect(stdout).toMatch(/ src\/consensus\/protocol\/[a-z-]+\.ts:\d+(?:-\d+)? {2}\S/)
  })

  it.each([
    [['--workers', '0'], "option '--workers <number>' argument '0' is invalid. Allowed: a whole number from 1 to 64."],
    [['--seeds', 'many'], "option '--seeds <number>' argument 'many' is invalid."],
    [['--profile', 'mild'], "argument 'mild' is invalid. Allowed choices are hostile, "],
    [['--report', '/nonexistent'], '--report /nonexistent: ENOENT'],
    [['--scenario', 'nobody'], '--scenario: saw "nobody"; allowed: '],
  ])('rejects %j', async (words, reason) => {
    const { status, stderr } = await simulate(...words)
    expect({ status, stderr }).toEqual({ status: 2, stderr: expect.stringContaining(reason) as string })
  })
})
