/** What an operator reads of a pod that does not stand still, from cgroup files alone: an agent in a PID namespace sees no task of another pod. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { CgroupControl } from './cgroup.ts'

const root = mkdtempSync(join(tmpdir(), 'roomfence-cgroup-'))
afterEach(() => {
  rmSync(root, { recursive: true })
})

const make = (name: string, files: Readonly<Record<string, string>>) => {
  mkdirSync(join(root, name), { recursive: true })
  for (const [file, text] of Object.entries(files)) writeFileSync(join(root, name, file), text)
}

test('an unverified kill names the remaining containers, their process counts and their I/O wait', async () => {
  const pod = 'kubepods/podone'
  make(pod, { 'cgroup.events': 'populated 1\nfrozen 0\n', 'cgroup.procs': '' })
  make(`${pod}/calm`, { 'cgroup.events': 'populated 1\nfrozen 1\n', 'cgroup.procs': '0\n' })
  make(`${pod}/stuck`, {
    'cgroup.events': 'populated 1\nfrozen 0\n',
    'cgroup.procs': '0\n0\n',
    'io.pressure': 'some avg10=97.50 avg60=40.00 avg300=9.00 total=1\nfull avg10=90.00 avg60=1.00 avg300=1.00 total=1\n',
  })
  const control = new CgroupControl(root)
  await control.survey()
  const workload = { podUid: 'one', directory: '', volumePaths: [] }
  expect(await control.whyNotGone(workload)).toMatch(
    /does not say populated 0; in the way: calm \(1 processes\), stuck \(2 processes, 97\.50 % of the last 10 s waiting for I\/O\)$/,
  )
})

test('a pod is paused once its freeze is set, although a task still waits for I/O', async () => {
  make('kubepods/podone', { 'cgroup.events': 'populated 1\nfrozen 0\n', 'cgroup.freeze': '0\n' })
  const control = new CgroupControl(root)
  await control.survey()
  const workload = { podUid: 'one', directory: '', volumePaths: [] }
  expect(await control.whyNotPaused(workload)).toMatch(/cgroup.freeze is not set$/)
  await control.pause(workload)
  expect(await control.whyNotPaused(workload)).toBeUndefined()
})
