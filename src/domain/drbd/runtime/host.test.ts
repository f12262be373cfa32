/** DRBD in a pod's network namespace, and the firewall: with a real namespace, nsenter and nft. */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readlinkSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { keptAfter, planFactsOf, snapshotOf } from '../../../../test/support/drbd-node.ts'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { recordedStatus } from '../../../../test/support/survivor-views.ts'
import type { KnownDrbd } from '../adapter/drbdsetup.ts'
import type { PlanFacts } from '../plan/views.ts'
import { CommandRunner } from '../adapter/execute.ts'
import { Firewall } from '../adapter/firewall.ts'
import { Namespaces } from '../adapter/namespaces.ts'
import { DrbdHost, hasFirewall } from './host.ts'

const resource = recordedStatus('tie-breaker-1-healthy')
const snapshot = snapshotOf(resource)
const review = (host: DrbdHost, reading: KnownDrbd, facts: PlanFacts): void => host.review(reading, facts, () => facts)
const until = (check: () => void) => vi.waitFor(check, { timeout: 15_000 })

/** A namespace with the addresses of a1 (.10), b1 (.1) and b2 (.2), and a /proc that lists only its process. */
async function startPod() {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-host-'))
  const setUp = 'ip link set lo up; for i in 1 2 10; do ip address add 192.0.2.$i/32 dev lo; done; echo up; exec cat'
  const pod = spawn('unshare', ['--net', 'sh', '-ec', setUp])
  onTestFinished(() => {
    pod.kill()
    rmSync(folder, { recursive: true })
  })
  await once(pod.stdout, 'data')
  const hostProc = join(folder, 'proc')
  mkdirSync(hostProc)
  symlinkSync(`/proc/${pod.pid}`, join(hostProc, '7'))
  const script = (name: string, text: string): string => {
    writeFileSync(join(folder, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 })
    return join(folder, name)
  }
  return { folder, hostProc, script, namespace: `/proc/${pod.pid}/ns/net` }
}

const mayUnshare = spawnSync('unshare', ['--net', 'nft', 'list', 'ruleset']).status === 0

describe.runIf(mayUnshare)('in a pod network', () => {
  test('a command that DRBD refuses is repeated in the namespace of its connection', async () => {
    const { hostProc, script, namespace } = await startPod()
    const program = script(
      'drbdsetup',
      `[ "$(readlink /proc/self/ns/net)" = '${readlinkSync(namespace)}' ] && exec echo "$@"\necho 'connection assigned to a different network namespace' >&2; exit 10`,
    )
    const run = (proc: string) => {
      const runner = new CommandRunner(program, 10_000, new Namespaces(proc, () => 0))
      onTestFinished(() => runner.stop())
      return runner.run({ kind: 'disconnect-force', resource: 'vm-03', peer: 'b1', peerNodeId: 1 }, snapshot.shown[0])
    }
    expect(await run(hostProc)).toMatchObject({ exitCode: 0, stdout: 'disconnect vm-03 1 --force\n' })
    expect(await run(join(hostProc, 'missing'))).toMatchObject({ exitCode: 10, stderr: expect.stringContaining('drbd.hostProc') })
  })

  test('only the DRBD port of a fenced peer is blocked, in both directions, also after a reboot, until it may return', async () => {
    const { folder, hostProc, script, namespace } = await startPod()
    const inside = (...words: readonly string[]) => execFileSync('nsenter', [`--net=${namespace}`, ...words], { encoding: 'utf8' })
    // Nothing listens, so a connection that passes is refused at once.
    const probe = `for (const [from, to, port] of [[10, 1, 7000], [1, 10, 7000], [10, 2, 7000], [10, 1, 7001]])
      net.connect({ localAddress: '192.0.2.' + from, host: '192.0.2.' + to, port }).on('error', ({ code }) => code === 'ECONNREFUSED' && console.log([from, to, port].join()))
      setTimeout(() => setImmediate(process.exit), 300)`
    const passing = () => inside(process.execPath, '-e', probe).trim().split('\n').toSorted()
    const drbd = { hostProc, nft: script('nft', `exec nsenter --net=${namespace} nft "$@"`) }
    const start = () => new DrbdHost({ drbd, stateDirectory: folder, isDryRun: false })
    const fenced = planFactsOf(fencing(first, 'b1'), keptAfter(resource))
    review(start(), snapshot, fenced)
    await until(() => expect(passing()).toEqual(['10,1,7001', '10,2,7000']))

    // After a reboot the rules are back before DRBD shows anything, and stay until its status has their connections.
    await until(() => expect(existsSync(join(folder, 'drbd-blocked.json'))).toBe(true))
    inside('nft', 'flush', 'ruleset')
    const host = start()
    await until(() => expect(passing()).toEqual(['10,1,7001', '10,2,7000']))
    const other = JSON.parse(JSON.stringify(snapshot.shown).replaceAll('"port":7000', '"port":7001'))
    await until(() => {
      review(host, { ...snapshot, shown: [...other, ...snapshot.shown.map((one) => ({ ...one, name: 'coming-up' }))] }, fenced)
      expect(passing()).toEqual(['10,2,7000'])
    })

    // LINSTOR deletes the connection on port 7001, and may create it again.
    review(host, snapshot, fenced)
    await until(() => expect(readFileSync(join(folder, 'drbd-blocked.json'), 'utf8')).toMatch(/7000.*7001/))
    expect(passing()).toEqual(['10,2,7000'])

    // b1 returns while b2 is fenced, and LINSTOR pairs the two ports anew.
    for (const { paths } of other[0].connections) paths[0].local.port = 7000
    review(host, { ...snapshot, shown: other }, planFactsOf(fencing(first, 'b2'), keptAfter(resource)))
    await until(() => expect(passing()).toHaveLength(4))

    await until(() => {
      review(host, snapshot, planFactsOf(first, keptAfter(resource)))
      expect(inside('nft', 'list', 'ruleset')).toBe('')
      expect(host.facts()).toEqual({ network: 'pod' })
    })
    expect(passing()).toHaveLength(4)
    await until(() => expect(readFileSync(join(folder, 'drbd-blocked.json'), 'utf8')).toBe('[]'))
  })
})

test('reports a namespace that it cannot find, and a firewall that does not work', async () => {
  const drbd = { hostProc: '/nonexistent', nft: 'false' }
  const host = new DrbdHost({ drbd, stateDirectory: '/nonexistent', isDryRun: false })
  review(host, snapshot, planFactsOf(first, keptAfter(resource)))
  await until(() => expect(host.facts()).toEqual({ network: 'unreachable', firewallProblem: 'false exited with 1: ' }))
})

test('reports that nothing can be blocked if no connection has a known address', () => {
  const host = new DrbdHost({
    drbd: { hostProc: '/nonexistent', nft: 'true' },
    stateDirectory: '',
    isDryRun: true,
  })
  const shown = snapshot.shown.map((one) => ({ ...one, connections: one.connections.map((connection) => ({ ...connection, paths: [] })) }))
  review(host, { ...snapshot, shown }, planFactsOf(first, keptAfter(resource)))
  expect(host.facts().firewallProblem).toBe('drbdsetup shows no IP address for any connection')
})

test('a hold relies on the firewall only if that works, and DRBD is not in a pod network', () => {
  expect([{ network: 'host' }, { network: 'pod' }, { firewallProblem: 'drbd.nft is off' }].map(hasFirewall)).toEqual([true, false, false])
})

test('paths that change while nft runs are applied as soon as it ends', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-host-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'nft'), `#!/bin/sh\necho "$@" >'${folder}/rules'\n`, { mode: 0o755 })
  const firewall = new Firewall(join(folder, 'nft'), undefined)
  firewall.block([], 0)
  firewall.block(snapshot.shown[0].connections[0].paths, 0)
  await until(() => expect(readFileSync(join(folder, 'rules'), 'utf8')).toContain('192.0.2.10'))
})
