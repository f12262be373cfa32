import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { hookPlugin } from './hook.ts'

test("a hook receives the volume's attributes and the fenced nodes", async () => {
  const directory = mkdtempSync(join(tmpdir(), 'rf-hook-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const hook = join(directory, 'hook')
  writeFileSync(hook, `#!/bin/sh\necho "$1" > "$0.question"\necho '{"data":"stale","reason":"behind"}'\n`, { mode: 0o755 })
  const csi = { driver: 'csi.example.com', volumeHandle: 'vol-7', volumeAttributes: { pool: 'gold' } }
  const client = {
    list: async (_: string, { project }: { project: (object: object) => unknown }) => ({ items: [project({ spec: { csi } })] }),
  }
  const configuration = { storageHooks: { byDriver: { [csi.driver]: hook }, timeoutMs: 20_000 } }
  const system = hookPlugin.storage?.({ configuration, client, nowMs: () => 0 } as never)
  const answers = system?.forFence({ nodes: ['b1'], rooms: ['b'] } as never, client as never, () => undefined)
  expect(await answers?.isDataCurrent?.('vol-7', csi.driver)).toEqual({ data: 'stale', reason: 'behind' })
  expect(JSON.parse(readFileSync(`${hook}.question`, 'utf8'))).toMatchObject({
    handle: 'vol-7',
    attributes: { pool: 'gold' },
    fenced: ['b1'],
    rooms: ['b'],
  })
})
