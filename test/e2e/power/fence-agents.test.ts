/** The real programs of Debian's fence-agents, against devices on loopback. */
import { execFile } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { parse, stringify } from 'yaml'
import type { FeedConfiguration } from '../../../src/domain/config/power-schema.ts'
import { createLog } from '../../../src/lib/observe/log.ts'
import { AgentFeed, fenceAgentPlugin, mappingDigest } from '../../../src/domain/power/fence-agent.ts'
import { nowMs } from '../../../src/lib/time/clock.ts'
import { hasPowerProof } from '../../integration/agent/nodes-with-bmc.ts'
import { started } from '../../integration/agent/started-agents.ts'
import { threeNodes } from '../../integration/agent/three-nodes.ts'
import { agent } from '../../support/protocol-states.ts'
import { until } from '../../support/timing.ts'
import { deviceDirectory, startIpmi, startPdu } from './loopback-devices.ts'

function switchOf(secretDirectory: string, feeds: readonly FeedConfiguration[], tested = mappingDigest('b1', feeds)) {
  const configuration = { power: { fenceAgents: { b1: { feeds, tested } }, secretDirectory } }
  const [made] =
    fenceAgentPlugin.power?.({ configuration, nowMs, state: () => agent('a1').state, log: createLog('fatal', 'a1') } as never) ?? []
  if (!made) throw new Error('no switch')
  return made
}

test('a node on two outlets is off only when both are, and a silent PDU proves nothing', async () => {
  const directory = deviceDirectory()
  const { outlet, stop } = await startPdu(directory)
  const both = switchOf(directory, [outlet(1), outlet(2)])
  expect(await both.verify()).toBe('on')
  expect((await both.read()).power).toBe('on')
  await expect(switchOf(directory, [outlet(1)], mappingDigest('b1', [outlet(2)])).read()).rejects.toThrow('roomfence power-test')
  await new AgentFeed(outlet(1), directory).switchTo('off', 20_000)
  expect(await both.verify()).toBe('off')
  const half = await both.read()
  expect(half.power).toBe('unknown')
  expect(await half.switchTo('off')).toEqual({ kind: 'accepted' })
  expect(await both.read()).toMatchObject({ power: 'off', isDoubtful: false })
  // An OFF that was never seen ON may be an error of the device.
  expect(await switchOf(directory, [outlet(1)]).read()).toMatchObject({ power: 'off', isDoubtful: true })
  await stop()
  await Promise.all([
    expect(both.read()).rejects.toThrow('fence_apc_snmp'),
    expect(half.switchTo('off')).resolves.toEqual({ kind: 'open' }),
  ])
})

test.each([
  ['fence_scsi', {}, 'cuts no power'],
  ['fence_mpath', {}, 'cuts no power'],
  ['fence_brocade', {}, 'cuts no power'],
  ['fence_dummy', {}, 'cuts no power'],
  ['fence_ipmilan', { action: 'reboot' }, 'remove the option action'],
  ['fence_virsh', { missing_as_off: true }, 'reports an error as OFF'],
  ['fence_apc_snmp', { outlet: 3 }, 'no option outlet'],
  ['fence_apc_snmp', { plug: '3\naction=reboot' }, 'line break'],
  ['fence_absent', {}, 'install fence-agents'],
])('%s with %j is refused', async (name, options, reason) => {
  await expect(new AgentFeed({ agent: name, options }, '').status()).rejects.toThrow(reason)
})

test('exit code 2 alone does not mean OFF, errors hide the password, and a timed-out command is killed with its children', async () => {
  const directory = deviceDirectory()
  const program = join(directory, 'fence_odd')
  const script = `#!/bin/sh
input=$(cat)
case $input in
  *metadata) exec fence_ipmilan -o metadata ;;
  *status) echo $# arguments, $input >&2; exit 2 ;;
  *) (sleep 1; touch "$0.late") & wait ;;
esac
`
  writeFileSync(program, script, { mode: 0o700 })
  const feed = new AgentFeed({ agent: program, options: {}, secret: 'bmc' }, directory)
  await expect(feed.status()).rejects.toThrow('code 2: 0 arguments, password=***')
  await expect(feed.switchTo('off', 200)).rejects.toThrow('took longer')
  await setTimeout(1_500)
  expect(existsSync(`${program}.late`)).toBe(false)
})

async function clusterWithIpmi(isTested: boolean) {
  const secretDirectory = deviceDirectory()
  const { feed, commands } = await startIpmi(secretDirectory)
  const { files, remove } = await threeNodes()
  onTestFinished(remove)
  const digest = mappingDigest('b1', [feed])
  const power = { secretDirectory, fenceAgents: { b1: { feeds: [feed], tested: isTested ? digest : '' } } }
  for (const file of files) writeFileSync(file, stringify({ ...(parse(readFileSync(file, 'utf8')) as object), power }))
  const [a1, , b1] = await Promise.all(files.map(started))
  if (!a1 || !b1) throw new Error('three agents')
  for (const one of [a1, b1]) await until('a permit', 30_000, async () => Number((await one.status())['permitRemainingSeconds']) > 0)
  return { a1, b1, files, commands, digest }
}

test('survivors power a fenced node off by IPMI, and that is its proof', async () => {
  const { a1, b1, commands } = await clusterWithIpmi(true)
  expect(commands()).toEqual([])
  await b1.end()
  await until('the power proof', 90_000, async () => hasPowerProof(a1))
  expect(new Set(commands())).toEqual(new Set(['power 0']))
})

test('power-test prints a record after the node has lost its power and booted', async () => {
  const { b1, files, commands, digest } = await clusterWithIpmi(false)
  const [first = '', , third = ''] = files
  const main = join(import.meta.dirname, '../../../src/app/cli/main.ts')
  const run = async (...words: string[]) =>
    promisify(execFile)(process.execPath, [main, ...words, '--config', first, '--node', 'b1', '--by', 'ada'])
  await expect(run('power-test', '--yes')).rejects.toThrow('roomfence maintenance --node b1')
  await run('maintenance')
  await expect(run('power-test')).rejects.toThrow('add --yes')
  expect(commands()).toEqual([])
  const testing = run('power-test', '--yes', '--wait', '60')
  await until('the power is cut', 30_000, () => commands().includes('power 0'))
  await b1.end()
  await until('the power is back', 60_000, () => commands().includes('power 1'))
  writeFileSync(join(dirname(third), 'boot_id'), 'boot-2')
  await started(third)
  expect((await testing).stdout).toContain(`tested: "${digest} on `)
})
