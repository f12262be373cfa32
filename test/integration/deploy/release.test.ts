/** The base image of a release is named by its digest. `echo` stands in for the builder. */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const program = fileURLToPath(new URL('../../../deploy/release.ts', import.meta.url))
const release = (base: string) =>
  spawnSync(process.execPath, [program, '--image-only', '--builder', 'echo', '--image', 'registry.example/roomfence', '--base', base], {
    encoding: 'utf8',
  })

test.each(['debian:bookworm-slim', 'debian', 'debian@sha256:12ab'])('a release is not built on %s', (base) => {
  const { status, stdout, stderr } = release(base)
  expect([status, stdout]).toEqual([2, ''])
  expect(stderr).toContain('an image with its digest')
})

test('a release is built on the base that is named', () => {
  const base = `debian@sha256:${'0123456789abcdef'.repeat(4)}`
  const { status, stdout } = release(base)
  expect(status).toBe(0)
  expect(stdout).toMatch(new RegExp(`^build --build-arg BASE_IMAGE=${base} .* --tag registry.example/roomfence:\\d`))
})
