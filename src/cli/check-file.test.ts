import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { checkFile } from './check-file.ts'

const VALID = 'node: ${NODE_NAME}\nkeys: { file: /key }\npaths: [{ name: node, listenPort: 9812, advertiseHost: $(NODE_IP) }]\n'

async function check(content: string | Buffer) {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-check-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'file'), content)
  return (await checkFile(join(folder, 'file')))[0]
}

test.each([
  ['an agent file', 'pass', VALID],
  ['UTF-16', 'pass', Buffer.from(`\ufeff${VALID}`, 'utf16le')],
  ['a witness file', 'pass', 'tlsCertFile: /c\ntlsKeyFile: /k\ntokenFile: /t\n'],
  ['a retired key', 'warn', `${VALID}failover: { maxFencedShare: 0.5 }`],
  ['a typo', 'fail', `${VALID}isDryRn: true`],
  ['manifests', 'pass', `kind: Namespace\n---\n${JSON.stringify({ kind: 'ConfigMap', data: { 'roomfence.yaml': VALID } })}`],
])('%s: %s', async (_, outcome, content) => {
  expect(await check(content)).toMatchObject({ outcome })
})

test('Helm values get the command that checks them', async () => {
  await expect(check('config: { isDryRun: true }')).rejects.toThrow('helm template')
  await expect(check('')).rejects.toThrow('is empty')
})
