import { expect, test } from 'vitest'
import { createEndings } from './endings.ts'

test('runs each cleanup once, newest first, and runs a late one at once', async () => {
  const ended: string[] = []
  const endings = createEndings()
  const add = (name: string): void => endings.add(async () => void ended.push(name))
  add('server')
  add('nodes')
  await Promise.all([endings.run(), endings.run()])
  add('late')
  expect(ended).toEqual(['nodes', 'server', 'late'])
})
