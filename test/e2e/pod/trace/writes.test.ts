import { expect, test } from 'vitest'
import { fileCallsIn } from './writes.ts'

test('a trace gives the written paths and those that a read-only file system rejected', () => {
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

test('a call that another thread split into two lines takes its result from the second', () => {
  const trace = `[pid  12] mkdir("/app/cache", 0777 <unfinished ...>
[pid  13] mkdir("/run/made", 0777 <unfinished ...>
[pid  12] <... mkdir resumed>)         = -1 EEXIST (File exists)
[pid  13] <... mkdir resumed>)         = 0
`
  expect(fileCallsIn(trace)).toEqual({ written: ['/run/made'], refused: [] })
})
