/** Types the setup page and the rebuild into two hosts. Each host is a set of namespaces with Debian's packages and a stand-in for systemd. */
import { execFile, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { kineProgram } from '../cluster/build/programs.ts'
import { keepProcesses, type ProcessKeeper } from '../cluster/processes.ts'
import { allBlocks } from '../../support/page-blocks.ts'
import { until } from '../../support/timing.ts'

const root = join(import.meta.dirname, '../../..')
const run = promisify(execFile)

const PAGE = 'docs/integrations/datastore.md'

/** The blocks of commands under a second-level heading, without YAML. */
function commandsOf(heading: string): readonly string[] {
  const sections = readFileSync(join(root, PAGE), 'utf8').split(/^## /m)
  const section = sections.find((text) => text.startsWith(`${heading}\n`)) ?? ''
  return allBlocks(PAGE, section).flatMap(({ text, notRun }) => (notRun || /^\w+: /.test(text) ? [] : [text]))
}

async function startHost(keeper: ProcessKeeper, name: string) {
  const args = ['--mount', '--net', '--pid', '--kill-child', join(import.meta.dirname, 'debian-host.sh'), await kineProgram()]
  const host = keeper.start({ name, command: 'unshare', args })
  await expect.poll(() => host.logTail(), { timeout: 60_000 }).toContain('the host is ready')
  const enter = [`--target=${host.pid}`, '--mount', '--net', `--pid=/proc/${host.pid}/ns/pid_for_children`]
  /** Variables last from one block to the next, as in one shell. */
  const type = async (block = 'false'): Promise<string> => {
    const script = `set -a; touch /run/variables; . /run/variables; cd "$0"\n${block}\nexport -p > /run/variables`
    const env = { PATH: '/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin' }
    return (await run('nsenter', [...enter, 'bash', '--norc', '-ec', script, join(root, 'deploy/datastore')], { env })).stdout.trim()
  }
  const asAgent = (sql: string): Promise<string> => type(`psql -Atc "${sql}" "$(cat /var/lib/roomfence/datastore.connection)"`)
  return { pid: host.pid, type, asAgent }
}

test.runIf(spawnSync('unshare', ['--mount', 'true']).status === 0)(
  'the documented commands set up two instances, and rebuild the old primary',
  async () => {
    const keeper = keepProcesses('setup-page')
    onTestFinished(async () => keeper.stop())
    const [a, b] = await Promise.all([startHost(keeper, 'a'), startHost(keeper, 'b')])
    await run('nsenter', `--target ${a.pid} --net ip link add rooms type veth peer name rooms netns ${b.pid}`.split(' '))
    for (const [index, host] of [a, b].entries()) await host.type(`ip addr add 10.0.${index + 1}.1/16 dev rooms; ip link set rooms up`)

    const blocks = commandsOf('Set up')
    const hostsOfBlocks = [[a], [b], [a, b], [a], [b], [a, b], [a, b]]
    expect(blocks).toHaveLength(hostsOfBlocks.length + 1)
    for (const [index, hosts] of hostsOfBlocks.entries()) for (const host of hosts) await host.type(blocks[index])
    for (const host of [a, b]) {
      await host.type(blocks.at(-1))
      await until('kine serves', 60_000, () => host.type('grep "Kine available" /run/kine.log'), 500)
      expect(await host.type('systemctl start check-datastore; cat /var/lib/roomfence/datastore.host')).toBe('')
    }
    const standbys = 'select application_name, sync_state from pg_stat_replication'
    expect(await a.asAgent(standbys)).toBe('roomb|sync')

    await a.type('systemctl stop postgresql@$VERSION-main')
    expect(await b.asAgent('select pg_promote()')).toBe('t')
    expect(await a.type('systemctl start postgresql@$VERSION-main')).toContain('starting closed')
    const [rebuild, newest, open] = commandsOf('Rebuild an instance')
    expect(await a.type(newest)).toBe(await b.type(newest))
    // Tab completion adds a slash.
    await a.type("sed -i '/^DATA=/s|$|/|' /etc/roomfence-datastore.env")
    await expect(b.type(rebuild)).rejects.toThrow('takes no writes')
    await a.type(rebuild)
    await b.type(open)
    await expect.poll(() => b.asAgent(standbys), { timeout: 30_000, interval: 500 }).toBe('rooma|sync')

    await expect(a.type('make-anew.sh unit /etc/haproxy host=10.0.2.1 roomb')).rejects.toThrow('not a PostgreSQL data directory')
    expect(await a.type('rm /etc/systemd/system/*/hold-datastore.conf; systemctl start check-datastore')).toMatch(/^hold /)
  },
)
