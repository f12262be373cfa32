import { Command } from 'commander'
import { expect, test } from 'vitest'
import { candidates } from './complete.ts'
import { outputOption } from './options.ts'

const program = new Command('roomfence')
program.command('status').addOption(outputOption()).option('-w, --watch')
program.command('simulate')

test('Tab offers commands, then the options of the command, then the choices of the option', () => {
  expect(candidates(program, [])).toEqual(['status', 'simulate'])
  expect(candidates(program, ['st'])).toEqual(['status'])
  expect(candidates(program, ['status', '--'])).toEqual(['--output', '--watch'])
  expect(candidates(program, ['status', '-o', 'j'])).toEqual(['json'])
  expect(candidates(program, ['nothing', ''])).toEqual([])
})
