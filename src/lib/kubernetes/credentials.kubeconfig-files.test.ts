import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { kubeconfigCredentials } from './credentials.ts'

test('a list of kubeconfig files is merged as kubectl does it', async () => {
  const folder = mkdtempSync(`${process.env['TMPDIR'] ?? '/tmp'}/roomfence-kubeconfig-`)
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const config = (name: string, server: string) => ({
    clusters: ['east', name].map((one) => ({ name: one, cluster: { server } })),
    contexts: [{ name, context: { cluster: name, user: 'me' } }],
    'current-context': name,
  })
  mkdirSync(`${folder}/more`)
  writeFileSync(`${folder}/a`, JSON.stringify(config('east', 'https://127.0.0.1:1')))
  writeFileSync(`${folder}/empty`, '')
  writeFileSync(
    `${folder}/more/b`,
    JSON.stringify({ ...config('west', 'https://127.0.0.1:2'), users: [{ name: 'me', user: { tokenFile: 'token' } }] }),
  )
  writeFileSync(`${folder}/more/token`, 'secret')
  const list = `${folder}/missing:${folder}/a::${folder}/empty:${folder}/more/b`
  expect([kubeconfigCredentials(list).server, kubeconfigCredentials(list, 'west').server]).toEqual([
    'https://127.0.0.1:1',
    'https://127.0.0.1:2',
  ])
  expect(await kubeconfigCredentials(list).authorization(false)).toBe('Bearer secret')
})

test('an endless kubeconfig is refused', () => {
  expect(() => kubeconfigCredentials('/dev/zero')).toThrow('larger than the limit of 16 MiB')
})
