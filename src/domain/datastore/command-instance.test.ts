import { expect, test } from 'vitest'
import { createCommand, parseReading } from './command-instance.ts'

const shell = (script: string) => createCommand({ program: ['/bin/sh', '-c', script, 'datastore'], timeoutMs: 5_000 })

test('the program gets the verb as its last argument, and prints its reading', async () => {
  const instance = shell(`test "$1" = read && echo '{"role":"standby","position":7,"isFollowing":true,"later":1}'`)
  expect(await instance.read()).toMatchObject({ role: 'standby', position: 7, isFollowing: true, isLocked: false, otherTools: [] })
  await expect(instance.act('promote', () => true)).rejects.toThrow('promote" exited with code 1')
  // Not called at all.
  await instance.act('promote', () => false)
})

test('an invalid reading is rejected, and the error names the field', () => {
  expect(() => parseReading('{"role":"king","position":1}')).toThrow('role')
  expect(() => parseReading('{"role":"primary"}')).toThrow('position')
})
