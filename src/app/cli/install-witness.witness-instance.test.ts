import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { choosePort, witnessInstance } from './install-witness.ts'

const shipped = ['roomfence-witness.service', 'witness.yaml']
  .map((name) => readFileSync(new URL(`../../../deploy/witness/${name}`, import.meta.url), 'utf8'))
  .join('')

test('a witness without a name keeps the shipped files', () => {
  expect(witnessInstance(undefined).adapt(shipped)).toBe(shipped)
})

test('a named witness shares no path and no user with another one', () => {
  const { adapt, user, directory, program } = witnessInstance('plant-2')
  const adapted = adapt(shipped)
  expect(adapted.match(/\/(?:etc|opt|var)\/\S+/g)?.filter((path) => !path.includes('-plant-2'))).toEqual([])
  for (const line of [`User=${user}\n`, `StateDirectory=${user}\n`, `ExecStart=${program}/node`, `--config ${directory}/witness.yaml`])
    expect(adapted).toContain(line)
})

test.each(['', '../x', 'East', 'a b', '-a', 'a-', 'fourteen-chars'])('the name "%s" is refused', (name) => {
  expect(() => witnessInstance(name)).toThrow('--name must have')
})

test('each witness gets a port of its own', () => {
  const taken = new Map([[9821, '/etc/roomfence-east/witness.yaml']])
  expect([choosePort(false, undefined, taken), choosePort(true, undefined, taken), choosePort(true, 7000, taken)]).toEqual([
    9811, 9822, 7000,
  ])
  expect(() => choosePort(true, 9821, taken)).toThrow('/etc/roomfence-east/witness.yaml already uses port 9821')
})
