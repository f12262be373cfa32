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

test('an invalid file is not called valid', async () => {
  expect((await check(`${VALID}isDryRn: true`))?.claim).toMatch(/is not valid$/)
})

test('a file over the limit is refused, even an endless one', async () => {
  await expect(check(`${VALID}#${' '.repeat(1024 * 1024)}`)).rejects.toThrow('at most 1 MiB')
  await expect(checkFile('/dev/zero')).rejects.toThrow('at most 1 MiB')
})

test('the CPU time of a check grows linearly with the number of keys', async () => {
  const cpuFor = async (count: number) => {
    const names = Array.from({ length: count }, (_, index) => `    host${index}: node${index}\n`).join('')
    const before = process.cpuUsage()
    expect(await check(`${VALID}drbd:\n  peerNames:\n${names}`)).toMatchObject({ outcome: 'pass' })
    return process.cpuUsage(before).user
  }
  const small = await cpuFor(2_000)
  // Quadratic growth would give a ratio of 256.
  expect((await cpuFor(32_000)) / small).toBeLessThan(50)
})

test('a file with thousands of problems reports the first fifty', async () => {
  const unknown = Array.from({ length: 5_000 }, (_, index) => `key${index}: 1\n`).join('')
  expect((await check(`${VALID}${unknown}`))?.findings).toHaveLength(50)
})

const configMap = (content: string): string => JSON.stringify({ kind: 'ConfigMap', data: { 'roomfence.yaml': content } })

test.each([
  ['an unclosed bracket', 'kind: [Service'],
  ['a repeated key', 'kind: Service\nkind: Pod'],
  ['an unknown alias', 'kind: *service'],
  ['a broken ConfigMap', 'kind: ConfigMap\ndata:\n  roomfence.yaml: "node: a1'],
])('manifests with %s in one document fail, with its line', async (_, broken) => {
  expect(await check(`${configMap(VALID)}\n---\n${broken}\n`)).toMatchObject({
    outcome: 'fail',
    findings: [{ reason: expect.stringMatching(/^line [3-6], /) as string }],
  })
})

test('every configuration in the manifests is checked', async () => {
  expect(await check(`${configMap(VALID)}\n---\n${configMap(`${VALID}isDryRn: true`)}`)).toMatchObject({ outcome: 'fail' })
})

test('excessive aliases are refused before the file is parsed, and stars in text do not count', async () => {
  const aliases = Array.from({ length: 40_000 }, (_, index) => `- &a${index} 1\n- *a${index}\n`).join('')
  expect((await check(`${VALID}y:\n${aliases}[`))?.findings).toMatchObject([{ reason: 'the file: saw too many aliases (*name)' }])
  expect(await check(`${configMap(VALID)}\n---\nverbs:\n${"- '*'\n- |\n *\n".repeat(1_100)}`)).toMatchObject({ outcome: 'pass' })
})
