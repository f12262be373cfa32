import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { SECTOR_BYTES } from './disks.ts'
import { openRecords } from './records.ts'

test.each([
  ['a restart on another node', ['b1', 'b1', 'a1'], []],
  ['an overwritten record', ['b1', 'a1'], ['block: record 2 was overwritten by a1']],
  ['a lost record', ['b1'], ['block: record 2 is lost']],
  ['two writers that take turns', ['b1', 'b1', 'a1', 'b1'], ['block: b1 wrote again after another copy had started']],
])('judges %s', (_, later, damage) => {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-records-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'disk')
  const write = (nodes: readonly string[]): void => {
    const disk = Buffer.alloc(8 * SECTOR_BYTES, 0xff)
    for (const [index, node] of nodes.entries()) disk.write(node, disk.writeUInt16LE(index + 1, (index + 1) * SECTOR_BYTES), 'hex')
    writeFileSync(file, disk)
  }
  write(['b1', 'b1'])
  const records = openRecords({ vm: 'block', file, offsetBytes: 0 })
  onTestFinished(records.close)
  records.poll(0)
  write(later)
  records.poll(1)
  expect(records.takeDamage()).toEqual(damage)
})
