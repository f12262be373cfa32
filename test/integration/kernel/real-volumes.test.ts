import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const hasLoopDevices = process.getuid?.() === 0 && existsSync('/dev/loop-control')
if (!hasLoopDevices) console.warn('SKIPPED: open volumes are tested on loop devices, which need root')

test.skipIf(!hasLoopDevices).each(['file-system', 'block-device'])(
  'a real %s is not handed over while the kernel can write to it',
  async (kind) => {
    const program = [process.execPath, join(import.meta.dirname, 'real-volumes.main.ts'), kind]
    const { stdout } = await promisify(execFile)('unshare', ['--mount', '--propagation', 'private', ...program], { timeout: 50_000 })
    const waiting = { isDeleted: false, isDetached: false, isOnStorage: false }
    expect(JSON.parse(stdout)).toEqual({
      paused: { isVerified: false, isUnmounting: true },
      killed: waiting,
      podRemoved: waiting,
      ...(kind === 'file-system' && { lazilyUnmounted: waiting }),
      closed: { isDeleted: true, isDetached: true, isOnStorage: true },
    })
  },
)
