/** The adapter against small shell programs that behave as drbdsetup was recorded to. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { runProgram } from '../../../lib/exec.ts'
import { LocalDrbd, type Drbd, type DrbdConfiguration, type KnownDrbd } from './drbdsetup.ts'

const fixtures = join(import.meta.dirname, '../fixtures')
const clock = { nowMs: () => performance.now() }
let folder = ''
let open: Drbd[] = []

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-drbd-'))
  writeFileSync(join(folder, 'proc'), 'version: 9.2.18')
  writeFileSync(join(folder, 'helper'), 'disabled\n')
})
afterEach(() => {
  for (const drbd of open) drbd.stop()
  open = []
  // A program that is being ended may still write there.
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 })
})

/** `$state` names the status fixture; events2 prints its dump and then whatever is put into `more`, until it is to end. */
const program = (special = '') => {
  const path = join(folder, 'drbdsetup')
  writeFileSync(
    path,
    `#!/bin/sh
echo "$*" >> ${folder}/calls
${special}
case "$1" in
  status) cat ${fixtures}/$(cat ${folder}/state).txt ;;
  show) cat ${fixtures}/show-defaults.txt ;;
  events2)
    sed -n 1,18p ${fixtures}/cut.events2-9.22.txt
    echo "2026-11-23T06:32:32.177792+00:00 exists -"
    echo $$ > ${folder}/events2.pid
    while [ ! -e ${folder}/end ]; do
      if [ -e ${folder}/more ]; then cat ${folder}/more; rm ${folder}/more; fi
      sleep 0.05
    done
    rm ${folder}/end
    exit 20 ;;
esac
exit 0
`,
    { mode: 0o755 },
  )
  put('state', 'healthy.status-9.22')
  return path
}
/** Whole at once: the program might find the file, read nothing and take it away. */
const put = (file: string, text: string) => {
  writeFileSync(join(folder, `${file}.new`), text)
  renameSync(join(folder, `${file}.new`), join(folder, file))
}
const calls = () => (existsSync(join(folder, 'calls')) ? readFileSync(join(folder, 'calls'), 'utf8').split('\n') : [])
const drbdWith = (change: Partial<DrbdConfiguration>): Drbd => {
  const drbd = new LocalDrbd(
    {
      program: join(folder, 'drbdsetup'),
      procDrbd: join(folder, 'proc'),
      usermodeHelperFile: join(folder, 'helper'),
      readEveryMs: 600_000,
      ...change,
    },
    clock,
  )
  open.push(drbd)
  return drbd
}
const until = (holds: () => void) => vi.waitFor(holds, { timeout: 30_000, interval: 20 })

describe('DRBD on this node', () => {
  test('is reported with the start time of the reading, its options, the helper and the version', async () => {
    program()
    put('proc', 'version: 9.3.5 (api:2/proto:118-125)\n')
    const before = clock.nowMs()
    const snapshot = await drbdWith({}).refresh()
    expect(snapshot).toMatchObject({ kind: 'known', usermodeHelper: 'disabled', version: '9.3.5', problems: [] })
    if (snapshot.kind !== 'known') return
    expect(snapshot.readAtMs).toBeGreaterThanOrEqual(before)
    expect(snapshot.resources).toHaveLength(3)
    expect(snapshot.shown).toHaveLength(1)
  })

  test.each([
    [undefined, false],
    ['0\n', false],
    ['2\n', true],
  ])('with max_parallel_resyncs %j, has a limit of resyncs: %s', async (text, hasResyncLimit) => {
    program()
    if (text !== undefined) put('max_parallel_resyncs', text)
    expect(await drbdWith({}).refresh()).toMatchObject({ hasResyncLimit, problems: [] })
  })

  test('is not polled while it is healthy and events2 runs, until its options are due or the agent has stalled', async () => {
    program()
    let nowMs = 0
    vi.useFakeTimers({ toFake: ['setInterval'] })
    const files = { program: join(folder, 'drbdsetup'), procDrbd: join(folder, 'proc'), usermodeHelperFile: join(folder, 'helper') }
    const drbd = new LocalDrbd({ ...files, readEveryMs: 600_000 }, { nowMs: () => nowMs })
    open.push(drbd)
    const readings = () => calls().filter((call) => call.startsWith('status')).length
    /** Whether the tick ran drbdsetup. A confirmation takes effect at once. */
    const isPolledAfter = async (intervals: number): Promise<boolean> => {
      nowMs += intervals * 600_000
      vi.advanceTimersToNextTimer()
      const isRead = () => (drbd.snapshot() as KnownDrbd).readAtMs === nowMs
      if (isRead()) return false
      await drbd.refresh()
      return true
    }
    try {
      // The second reading follows the dump of events2.
      await until(() => expect(readings()).toBe(2))
      await drbd.refresh()
      const polls: boolean[] = []
      for (const intervals of [1, 1, 1, 1, 1, 1, 2]) polls.push(await isPolledAfter(intervals))
      expect(polls).toEqual([false, false, false, false, true, false, true])
    } finally {
      vi.useRealTimers()
    }
  })

  test('runs the commands of many volumes at the same time, and shares the readings after them', async () => {
    const awaitTen = (word: string) => `until [ $(grep -c ^${word} ${folder}/calls) = 10 ]; do sleep 0.05; done`
    // A reading that ended between two commands would have nothing to share.
    program(`case $1 in secondary) ${awaitTen('secondary')}; echo ended >> ${folder}/calls ;; status) ${awaitTen('ended')} ;; esac`)
    const drbd = drbdWith({ timeoutMs: 30_000 })
    const all = await Promise.all(Array.from({ length: 10 }, (_, index) => drbd.execute({ kind: 'release', resource: `r${index}` })))
    expect(all.map(({ exitCode }) => exitCode)).toEqual(Array(10).fill(0))
    expect(new Set(all.map(({ snapshot }) => snapshot)).size).toBeLessThan(10)
  })

  test('starts one command in each turn of the event loop, so that heartbeats are sent in between', async () => {
    program()
    const drbd = drbdWith({ timeoutMs: 30_000 })
    let starts = 0
    let most = 0
    const count = () => {
      most = Math.max(most, ++starts)
      setImmediate(() => (starts = 0))
    }
    await drbd.refresh()
    subscribe('child_process', count)
    await Promise.all(Array.from({ length: 30 }, (_, index) => drbd.execute({ kind: 'release', resource: `r${index}` })))
    unsubscribe('child_process', count)
    // Readings start processes too.
    expect(most).toBeGreaterThan(0)
    expect(most).toBeLessThanOrEqual(4)
  })

  test('names peers by their Nodes', async () => {
    program()
    const snapshot = await drbdWith({ peerNames: { 'node-b1': 'b1' } }).refresh()
    if (snapshot.kind !== 'known') throw new Error(snapshot.kind)
    const peersOf = (resources: readonly { readonly connections: readonly { readonly peer: string }[] }[]) =>
      resources.flatMap(({ connections }) => connections.map(({ peer }) => peer))
    expect(peersOf(snapshot.resources)).toContain('b1')
    expect([...peersOf(snapshot.resources), ...peersOf(snapshot.shown)]).not.toContain('node-b1')
  })

  test('is absent without the module, and drbdsetup is not run', async () => {
    program()
    const drbd = drbdWith({ procDrbd: join(folder, 'no-such') })
    expect(await drbd.refresh()).toMatchObject({ kind: 'absent' })
    const executed = await drbd.execute({ kind: 'secondary-force', resource: 'r' })
    expect(executed).toMatchObject({ exitCode: undefined, message: expect.stringMatching(/not loaded/), snapshot: { kind: 'absent' } })
    expect(calls()).toEqual([])
  })

  test('is unknown if the module is loaded but drbdsetup is missing, fails, hangs or prints garbage', async () => {
    expect(await drbdWith({ program: join(folder, 'no-such') }).refresh()).toMatchObject({
      kind: 'unknown',
      reason: expect.stringMatching(/installed/),
    })
    program('echo "Failed to modprobe drbd" >&2; exit 20')
    expect(await drbdWith({}).refresh()).toMatchObject({
      kind: 'unknown',
      reason: expect.stringMatching(/exited with code 20: Failed to modprobe/),
    })
    program('exec sleep 30')
    expect(await drbdWith({ timeoutMs: 100 }).refresh()).toMatchObject({
      kind: 'unknown',
      reason: expect.stringMatching(/longer than 100 ms/),
    })
    program('echo "{"; exit 0')
    expect(await drbdWith({}).refresh()).toMatchObject({ kind: 'unknown', reason: expect.stringMatching(/array|JSON/) })
  })

  test('is read again at once if events2 reports a change, skips a line or exits', async () => {
    program()
    const drbd = drbdWith({})
    const seen: string[] = []
    drbd.onChange((snapshot) => seen.push(snapshot.kind === 'known' ? (snapshot.resources[0]?.role ?? 'none') : snapshot.kind))
    await until(() => expect(existsSync(join(folder, 'events2.pid'))).toBe(true))
    await until(() => expect(seen).toEqual(['Secondary']))

    put('state', 'frozen-primary.status-9.22')
    put(
      'more',
      '2026-11-23T06:32:40.1+00:00 change resource name:pvc-0f1c5a52-7a0e-4b7e-9c53-2f9d1c6a7b01 role:Primary suspended:fencing\n',
    )
    await until(() => expect(seen).toEqual(['Secondary', 'Primary']))

    put('state', 'demoted-loser.status-9.22')
    put('more', '2026-11-23T06:32:41.1+00:00 - skipped -2\n')
    await until(() => expect(seen).toEqual(['Secondary', 'Primary', 'Secondary']))

    const pid = readFileSync(join(folder, 'events2.pid'), 'utf8')
    put('state', 'frozen-primary.status-9.22')
    put('end', '')
    await until(() => expect(seen).toEqual(['Secondary', 'Primary', 'Secondary', 'Primary']))
    await until(() => expect(readFileSync(join(folder, 'events2.pid'), 'utf8')).not.toBe(pid))
  })

  test('reports a connection that was down between two readings that both show it up', async () => {
    program()
    const drbd = drbdWith({})
    const losses = () => {
      const snapshot = drbd.snapshot()
      return snapshot.kind === 'known' ? snapshot.resources[0]?.connections.map((one) => [one.connectionState, one.losses ?? 0]) : undefined
    }
    await until(() => expect(existsSync(join(folder, 'events2.pid'))).toBe(true))
    await until(() => expect(losses()?.[0]).toEqual(['Connected', 0]))
    const flap = (state: string) =>
      `2026-11-23T06:32:40.1+00:00 change connection name:pvc-0f1c5a52-7a0e-4b7e-9c53-2f9d1c6a7b01 peer-node-id:1 conn-name:node-b1 connection:${state} role:Secondary\n`
    put('more', flap('NetworkFailure') + flap('Connected'))
    await until(() => expect(losses()?.[0]).toEqual(['Connected', 1]))
    await until(() => expect(JSON.stringify(drbd.snapshot())).toContain('"lossesAtConnect":1'))
  })

  test('does not count a connection that is lost during a reading as a flap', async () => {
    const [slow, answer] = [join(folder, 'slow'), join(folder, 'answer')]
    program(
      `if [ "$1" = status ] && [ -e ${slow} ]; then
  cat ${fixtures}/healthy.status-9.22.txt > ${answer}
  while [ -e ${slow} ]; do sleep 0.05; done
  exec cat ${answer}
fi`,
    )
    const drbd = drbdWith({ timeoutMs: 60_000 })
    const seen: unknown[] = []
    drbd.onChange((snapshot) => {
      const [own] = snapshot.kind === 'known' ? (snapshot.resources[0]?.connections ?? []) : []
      seen.push(`${own?.connectionState} ${own?.losses ?? 0}`)
    })
    await until(() => expect(seen).toEqual(['Connected 0']))
    await until(() => expect(existsSync(join(folder, 'events2.pid'))).toBe(true))
    const pid = readFileSync(join(folder, 'events2.pid'), 'utf8')
    put('slow', '')
    void drbd.refresh()
    await until(() => expect(existsSync(answer)).toBe(true))
    put(
      'more',
      '2026-11-23T06:32:40.1+00:00 change connection name:pvc-0f1c5a52-7a0e-4b7e-9c53-2f9d1c6a7b01 peer-node-id:1 conn-name:node-b1 connection:NetworkFailure role:Unknown\n',
    )
    await until(() => expect(existsSync(join(folder, 'more'))).toBe(false))
    // Once another one runs, all that this one said was heard.
    put('end', '')
    await until(() => expect(readFileSync(join(folder, 'events2.pid'), 'utf8')).not.toBe(pid))
    put('state', 'demoted-loser.status-9.22')
    rmSync(slow)
    await until(() => expect(seen.at(-1)).toBe('Connecting 1'))
    expect(seen).not.toContain('Connected 1')
  })

  test.each([
    ['thaws no writer', { kind: 'resume-io', minor: 1000 }, 'resume-io'],
    ['turns off no reads of a writer', { kind: 'reads-off', peer: 'node-b2', peerNodeId: 2 }, 'net-options'],
  ])('%s if a replica has closed its connection since the last reading', async (_, details, verb) => {
    const [slow, resource] = [join(folder, 'slow'), 'pvc-0f1c5a52-7a0e-4b7e-9c53-2f9d1c6a7b01']
    program(`[ "$1" = status ] && [ -e ${slow} ] && { echo held >> ${folder}/calls; while [ -e ${slow} ]; do sleep 0.05; done; }
      [ "$1" = status ] && exec sed '0,/Secondary/s//Primary/' ${fixtures}/healthy.status-9.22.txt`)
    const drbd = drbdWith({ timeoutMs: 60_000 })
    await until(() => expect(calls().filter((call) => call.startsWith('status')).length).toBeGreaterThan(1))
    await drbd.refresh()
    put('slow', '')
    put('more', `2026-11-23T06:32:40.1+00:00 change connection name:${resource} peer-node-id:1 connection:BrokenPipe role:Unknown\n`)
    await until(() => expect(calls()).toContain('held'))
    const command = { resource, ...details }
    const early = drbd.execute(command)
    rmSync(slow)
    expect(await early).toMatchObject({ exitCode: undefined, message: 'not run: a replica was lost after the last reading' })
    expect(await drbd.execute(command)).toMatchObject({ exitCode: 0 })
    expect(calls().filter((call) => call.startsWith(verb))).toHaveLength(1)
  })

  test('is read again even if events2 is silent', async () => {
    program()
    const drbd = drbdWith({ readEveryMs: 50 })
    await drbd.refresh()
    // More changes than the one reading that the start of events2 brings.
    for (const state of ['frozen-primary', 'healthy', 'frozen-primary', 'healthy']) {
      put('state', `${state}.status-9.22`)
      await until(() =>
        expect(drbd.snapshot()).toMatchObject({ resources: [{ suspended: { fencing: state === 'frozen-primary' } }, {}, {}] }),
      )
    }
  })

  test('answers a command with a reading that was taken after it', async () => {
    program(`if [ "$1" = secondary ]; then printf demoted-loser.status-9.22 > ${folder}/state; echo "State change failed" >&2; exit 11; fi`)
    const drbd = drbdWith({})
    put('state', 'frozen-primary.status-9.22')
    await drbd.refresh()
    const executed = await drbd.execute({ kind: 'secondary-force', resource: 'pvc' })
    expect(executed).toMatchObject({
      exitCode: 11,
      message: 'State change failed',
      snapshot: { resources: [{ role: 'Secondary' }, {}, {}] },
    })
    expect(calls()).toContain('secondary --force pvc')
  })

  test('takes resume-sync as done if nothing was paused', async () => {
    program('[ "$1" = resume-sync ] && { echo "pvc: Failure: (135) Sync-pause flag is already cleared" >&2; exit 10; }')
    const drbd = drbdWith({})
    await drbd.refresh()
    const { exitCode } = await drbd.execute({ kind: 'resume-resync', resource: 'pvc', peer: 'b1', peerNodeId: 1, volumes: [0, 1] })
    expect([exitCode, calls().includes('resume-sync pvc 1 1')]).toEqual([0, true])
  })

  test('kills a program that prints without end', async () => {
    const flood = runProgram('/bin/sh', ['-c', 'while :; do echo xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx; done'], {
      timeoutMs: 30_000,
      outputLimitBytes: 10_000,
    })
    await expect(flood).rejects.toMatchObject({ code: 'output-limit' })
  })
})
