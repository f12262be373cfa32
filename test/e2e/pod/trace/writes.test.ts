import { expect, test } from 'vitest'
import { fileCallsIn } from './writes.ts'

test('of a trace, what was written and what a read-only file system refused', () => {
  const trace = `[pid  12] openat(AT_FDCWD, "/etc/hosts", O_RDONLY|O_CLOEXEC) = 3
[pid  12] openat(AT_FDCWD, "/var/lib/roomfence/a.new", O_WRONLY|O_CREAT|O_TRUNC|O_CLOEXEC, 0600) = 4
12 rename("/var/lib/roomfence/a.new", "/var/lib/roomfence/a") = 0
[pid  13] openat(AT_FDCWD, "/var/lock/drbd-147-0", O_RDWR|O_CREAT, 0600) = -1 EROFS (Read-only file system)
[pid  13] openat(AT_FDCWD, "/gone", O_RDWR) = -1 ENOENT (No such file or directory)
`
  expect(fileCallsIn(trace)).toEqual({
    written: ['/var/lib/roomfence/a.new'],
    refused: ['openat(AT_FDCWD, "/var/lock/drbd-147-0", O_RDWR|O_CREAT, 0600) = -1 EROFS (Read-only file system)'],
  })
})

test('a call in two lines, as another thread called meanwhile, has the outcome of the second one', () => {
  const trace = `[pid  12] mkdir("/app/cache", 0777 <unfinished ...>
[pid  13] mkdir("/run/made", 0777 <unfinished ...>
[pid  12] <... mkdir resumed>)         = -1 EEXIST (File exists)
[pid  13] <... mkdir resumed>)         = 0
`
  expect(fileCallsIn(trace)).toEqual({ written: ['/run/made'], refused: [] })
})
