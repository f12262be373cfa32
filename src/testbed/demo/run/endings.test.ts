import { expect, test } from 'vitest'
import { createEndings } from './endings.ts'

test('ends the newest first, once, and at once what is started after the end', async () => {
  const ended: string[] = []
  const endings = createEndings()
  const add = (name: string): void => endings.add(async () => void ended.push(name))
  add('server')
  add('nodes')
  await Promise.all([endings.run(), endings.run()])
  add('late')
  expect(ended).toEqual(['nodes', 'server', 'late'])
})
