import { expect, test } from 'vitest'
import type { Log } from '../../../lib/observe/log.ts'
import { NO_REPLICAS } from '../replicas/stored-replicas.ts'
import { Memory } from './memory.ts'

const toPeer = { resource: 'pvc-1', peer: 'b1', peerNodeId: 1 }

test.each([
  { kind: 'unlock', ...toPeer },
  { kind: 'quorum-off', resource: 'pvc-1', former: 'majority' },
] as const)('$kind may run only once its record is on the disk', async (command) => {
  let isFull = true
  const errors: unknown[] = []
  const save = async () => {
    if (isFull) throw new Error('no space left on device')
  }
  const log = { error: (fields: unknown) => errors.push(fields) } as unknown as Log
  const memory = new Memory(NO_REPLICAS, { loaded: { kind: 'empty' }, save, close: save }, log)
  expect([await memory.beforeCommand(command), await memory.beforeCommand(command)]).toEqual([false, false])
  expect(await memory.beforeCommand({ kind: 'disconnect-force', ...toPeer })).toBe(true)
  expect(errors).toHaveLength(1)
  isFull = false
  expect(await memory.beforeCommand(command)).toBe(true)
  // LINSTOR's adjust undoes the command. Repeating it needs no new record.
  isFull = true
  expect(await memory.beforeCommand(command)).toBe(true)
})
