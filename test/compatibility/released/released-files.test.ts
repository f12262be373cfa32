/** This version reads everything that a release shipped or stored. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { parse, stringify } from 'yaml'
import { openState } from '../../../src/app/agent/state/store.ts'
import { storedStateAsJson } from '../../../src/app/agent/state/durable.ts'
import { parseConfiguration, parseWitnessConfiguration } from '../../../src/domain/config/load.ts'
import { configurationSchema } from '../../../src/domain/config/schema.ts'
import { leavesOf } from '../../../src/domain/config/shape.ts'
import { version } from '../../../src/domain/config/version.ts'
import { createMetrics } from '../../../src/lib/observe/metrics.ts'
import { bootId } from '../../../src/consensus/protocol/ids.ts'
import { parseScenario } from '../../../src/testbed/scenario/file.ts'
import { replicasAsJson } from '../../../src/domain/drbd/volume/state-file.ts'
import { RegisterStore } from '../../../src/consensus/witness/register-store.ts'
import { FIRST_RELEASE, releasedLines, releasedPath, releasedText, releases, shippedConfiguration, versionOf } from './releases.ts'

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-released-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

const storedIn = (file: string) => JSON.parse(readFileSync(file, 'utf8').split('\n')[1] ?? '') as { readonly bootId?: string }
const asJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value))

describe.each(releases)('release %s', (release) => {
  const copyOf = (name: string): string => {
    const folder = temporaryFolder()
    cpSync(releasedPath(release, `state/${name}`), folder, { recursive: true })
    return folder
  }

  test('has another version than this program, so that kubelets pull the new image', () => {
    expect(versionOf(release)).toMatch(/^\d+\.\d+\.\d+$/)
    expect(version()).not.toBe(versionOf(release))
  })

  test('its configurations keep their values', () => {
    const shipped = shippedConfiguration(release).replaceAll('${NODE_NAME}', 'a1').replaceAll('${NODE_IP}', '192.0.2.1')
    for (const text of [shipped, releasedText(release, 'agent.yaml')]) expect(parseConfiguration(text)).toMatchObject(parse(text) as object)
    const witness = releasedText(release, 'deploy/witness/witness.yaml')
    expect(parseWitnessConfiguration(witness)).toMatchObject(parse(witness) as object)
  })

  test('every configuration key still exists', () => {
    const keys = leavesOf(configurationSchema).map(({ path }) => path.join('.'))
    expect(releasedLines(release, 'configuration-keys.txt').filter((key) => !keys.includes(key))).toEqual([])
  })

  test.each(['a1', 'b1'])('the state directory of %s opens without loss', async (node) => {
    const folder = copyOf(node)
    const [protocol, replicas] = [storedIn(join(folder, 'protocol/protocol.state')), storedIn(join(folder, 'replicas/replicas.state'))]
    const boot = { id: bootId(replicas.bootId ?? 'unknown'), zeroMs: 0 }
    const { own, durable, kept, forgotten, store, replicaStore } = await openState(folder, boot)
    await Promise.all([store.close(), replicaStore.close()])
    expect(forgotten).toBeUndefined()
    expect(asJson(storedStateAsJson({ incarnation: own, durable }))).toMatchObject(protocol)
    // An empty list of peers means the same as none.
    const withoutEmptyLists = JSON.parse(JSON.stringify(replicas), (_, value) =>
      Array.isArray(value) && !value.length ? undefined : value,
    )
    expect(asJson(replicasAsJson(kept, boot))).toMatchObject(withoutEmptyLists)
  })

  test('the register of the witness opens without loss', async () => {
    const folder = copyOf('witness')
    const stored = storedIn(join(folder, 'register.state'))
    const register = await RegisterStore.open(folder, () => 0)
    await register.close()
    expect(asJson(register.current())).toMatchObject(stored)
  })

  test.each(readdirSync(releasedPath(release, 'scenarios')))('scenario %s loads', (name) => {
    const text = releasedText(release, `scenarios/${name}`)
    const { freezeMode, steps } = parseScenario(text, name)
    expect(freezeMode?.isOn === true).toBe(/^freezeMode: ['"]?(?:true|yes)/m.test(text))
    expect(steps.some(({ fault }) => fault.kind === 'suspension')).toBe(/kind: (?:brake|suspension)/.test(text))
  })

  test('every metric keeps its name, type and labels', () => {
    const { registry } = createMetrics()
    const changed = releasedLines(release, 'metrics.txt').filter((line) => {
      const [, name = '', type] = /^(?:# TYPE )?(\w+)(?: ([a-z]+)$)?/.exec(line) ?? []
      const metric = (registry.getSingleMetric(name) ?? registry.getSingleMetric(name.replace(/_(?:bucket|sum|count)$/, ''))) as
        | { readonly type?: string; readonly labelNames?: readonly string[] }
        | undefined
      const known = ['le', 'agent_node', 'agent_room', ...(metric?.labelNames ?? [])]
      return (
        !metric ||
        (type !== undefined && type !== metric.type) ||
        [...line.matchAll(/(\w+)="/g)].some(([, label = '']) => !known.includes(label))
      )
    })
    expect(changed).toEqual([])
  })

  test('its alert rules fire on the metrics of this version', async ({ skip }) => {
    const metrics = createMetrics()
    metrics.fencingSuspended.set(1)
    metrics.blockedWorkloads.set(2)
    metrics.coordinator.set(1)
    const samples = [...(await metrics.registry.metrics()).matchAll(/^(roomfence_\S+) (\S+)$/gm)]
    const names = release === FIRST_RELEASE ? 'FencingPaused|WorkloadsHeld' : 'FencingSuspended|WorkloadsBlocked'
    const firing = {
      expr: `count(ALERTS{alertstate="firing",alertname=~"Roomfence(${names})"})`,
      eval_time: '5h',
      exp_samples: [{ value: 2 }],
    }
    const series = samples.map(([, name, value]) => ({ series: name, values: `${value}x300` }))
    const file = join(temporaryFolder(), 'test.yaml')
    const rules = releasedPath(release, 'deploy/alerts/roomfence.rules.yaml')
    writeFileSync(
      file,
      stringify({
        rule_files: [rules],
        evaluation_interval: '10m',
        tests: [{ interval: '1m', input_series: series, promql_expr_test: [firing] }],
      }),
    )
    const { error, status, stdout, stderr } = spawnSync(process.env['PROMTOOL'] || 'promtool', ['test', 'rules', file], {
      encoding: 'utf8',
    })
    skip(error !== undefined && process.env['PROMTOOL'] === undefined, 'no promtool: apt-get install prometheus, or PROMTOOL=FILE')
    expect(status, stdout + stderr).toBe(0)
  })
})
