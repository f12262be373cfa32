import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { encodeStateFile } from '../../lib/disk/state-file.ts'
import { agentDirectory, configurationInForce } from './last-valid.ts'

const POD = { NODE_NAME: 'a1', NODE_IP: '10.0.0.1', ROOMFENCE_CONTAINMENT_POD_UID: 'old', ROOMFENCE_TIMINGS_KILL_MS: '2500' }

/** Saves a valid file for this cluster id, on a node that belongs to cluster "ours", and then appends the line. */
async function spoiledBy(line: string, savedFor: string): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-last-valid-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  mkdirSync(join(folder, 'protocol'))
  writeFileSync(join(folder, 'protocol/protocol.state'), encodeStateFile(1, { durable: { membership: { clusterId: 'ours' } } }))
  const file = join(folder, 'agent.yaml')
  const text = `node: $(NODE_NAME)\nstateDirectory: ${folder}\nkeys: { file: /key }\npaths: [{ name: a, listenPort: 1, listenHost: $(NODE_IP) }]\n`
  writeFileSync(file, text)
  await configurationInForce(file, POD).save?.(savedFor)
  writeFileSync(file, text + line)
  return file
}

test.each(['typo: 1', 'log: [', ''])('the copy is used with the address and uid of the new pod (%j)', async (line) => {
  const pod = { ...POD, NODE_IP: '10.0.0.2', ROOMFENCE_CONTAINMENT_POD_UID: 'new', ROOMFENCE_TIMINGS_KILL_MS: 'soon' }
  const { configuration, rejection, save } = configurationInForce(await spoiledBy(line, 'ours'), pod)
  expect(configuration).toMatchObject({ paths: [{ listenHost: '10.0.0.2' }], containment: { podUid: 'new' }, timings: { killMs: 2500 } })
  expect([rejection?.name, save]).toEqual(['ConfigurationError', undefined])
})

test.each([
  ['node', 'b1', 'ours'],
  ['cluster', 'a1', 'theirs'],
])('the copy of another %s is not used', async (_, node, savedFor) => {
  const file = await spoiledBy('typo: 1', savedFor)
  expect(() => configurationInForce(file, { ...POD, NODE_NAME: node })).toThrow('typo: saw an unknown field')
})

test('on a workstation, a command that needs an agent points to the kubectl plugin', () => {
  expect(() => agentDirectory('/nonexistent', {})).toThrow('kubectl roomfence')
})

test('the copy replaces its own file if that is gone, but no other path', async () => {
  const file = await spoiledBy('', 'ours')
  const pod = { ...POD, ROOMFENCE_STATE_DIRECTORY: join(file, '..') }
  rmSync(file)
  expect(configurationInForce(file, pod).rejection?.message).toContain('ENOENT')
  expect(() => configurationInForce(`${file}.other`, pod)).toThrow('ENOENT')
})
