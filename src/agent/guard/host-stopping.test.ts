import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { hostStoppingFile, isHostStopping } from './host-stopping.ts'

it('is what the host wrote for this boot, not for an earlier one', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'roomfence-stopping-'))
  try {
    expect(isHostStopping(directory, 'boot2')).toBe(false)
    await writeFile(hostStoppingFile(directory), 'boot1\n')
    expect(isHostStopping(directory, 'boot2')).toBe(false)
    await writeFile(hostStoppingFile(directory), 'boot2\n')
    expect(isHostStopping(directory, 'boot2')).toBe(true)
  } finally {
    await rm(directory, { recursive: true })
  }
})
