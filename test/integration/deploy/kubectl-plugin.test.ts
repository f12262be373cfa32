/** `kubectl roomfence` with a kubectl that says what it is asked to run. */
import { spawnSync } from 'node:child_process'
import { chmodSync, copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, expect, test } from 'vitest'

const plugin = fileURLToPath(new URL('../../../deploy/kubectl-roomfence', import.meta.url))
let folder = ''
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-plugin-'))
  const kubectl = join(folder, 'kubectl')
  writeFileSync(
    kubectl,
    `#!/bin/sh
echo "$*" >> ${folder}/calls
case $* in
  *whoami*) echo ada@example.com ;;
  *' get '*) printf 'b1 False agent-1\\na1 True agent-2\\n' ;;
  *port-forward*) echo "$*" > ${folder}/forwarded; exec sleep 60 ;;
  *) [ "$8" != ui ] || until [ -s ${folder}/forwarded ]; do sleep 0.05; done; printf '%s\\n' "$*" ;;
esac
`,
  )
  chmodSync(kubectl, 0o755)
})
afterEach(() => rmSync(folder, { recursive: true }))

const run = (words: readonly string[], more: NodeJS.ProcessEnv = {}, file = plugin) =>
  spawnSync(file, words, { encoding: 'utf8', env: { ...process.env, ...more, PATH: `${folder}:${process.env['PATH']}` } })

test('queries a ready agent, or the named one', () => {
  expect(run(['drill', 'room b']).stdout).toBe('-n roomfence exec agent-2 -- roomfence drill room b\n')
  expect(run(['status'], { ROOMFENCE_NODE: 'b1', ROOMFENCE_NAMESPACE: 'other' }).stdout).toBe('-n other exec agent-1 -- roomfence status\n')
  const none = run(['status'], { ROOMFENCE_NODE: 'c1' })
  expect([none.status, none.stdout]).toEqual([2, ''])
  expect(none.stderr).toContain('no agent on c1')
})

test('warns if it chooses the node for a command that acts on one node', () => {
  expect(run(['use-replica', '--all'])).toMatchObject({ status: 0, stderr: expect.stringContaining('ROOMFENCE_NODE') as string })
  expect(run(['use-replica', '--all'], { ROOMFENCE_NODE: 'b1' }).stderr).toBe('')
})

test('opens an agent’s page through a port-forward that ends with the command', () => {
  const { status, stdout } = run(['ui'], { ROOMFENCE_UI_PORT: '9000' })
  expect([status, stdout]).toEqual([0, '-n roomfence exec -i agent-2 -- roomfence ui --port 9000\n'])
  expect(readFileSync(join(folder, 'forwarded'), 'utf8')).toBe('-n roomfence port-forward agent-2 9000:9000\n')
})

test('provides completion under the name that kubectl looks for', () => {
  const file = join(folder, 'kubectl_complete-roomfence')
  copyFileSync(plugin, file)
  expect(run(['st'], {}, file).stdout).toBe('-n roomfence exec agent-2 -- roomfence complete -- st\n')
})

test('passes the connection flags to every call of kubectl, and not to the agent', () => {
  const { stdout } = run(['--context', 'west', 'status', '--kubeconfig=/my config', '-n', 'fencing', '-o', 'json'])
  const flags = '-n fencing --context=west --kubeconfig=/my config'
  expect(stdout).toBe(`${flags} exec agent-2 -- roomfence status -o json\n`)
  expect(readFileSync(join(folder, 'calls'), 'utf8')).toContain(`${flags} get pods`)
})

test('records the Kubernetes user for a request, unless --by is given', () => {
  expect(run(['unfence', '--room', 'b']).stdout).toContain('roomfence unfence --room b --by ada@example.com\n')
  expect(run(['suspend', '--by', 'bob']).stdout).toContain('roomfence suspend --by bob\n')
})

test('without an API server, help and local checks work, and other commands point to the nodes', () => {
  writeFileSync(join(folder, 'kubectl'), '#!/bin/sh\nexit 1\n')
  writeFileSync(join(folder, 'roomfence'), '#!/bin/sh\necho "$*"\n', { mode: 0o755 })
  expect(run(['--help'])).toMatchObject({ status: 0, stdout: expect.stringContaining('Usage:') as string })
  expect(run(['--context', 'west', 'check', '--pre']).stdout).toBe('check --pre --context=west\n')
  expect(run(['--context', 'west', 'piraeus', '-o', 'yaml']).stdout).toBe('piraeus -o yaml --context=west\n')
  expect(run(['replay', 'file']).stdout).toBe('replay file\n')
  expect(run(['evacuate', '--room', 'b']).stdout).toBe('evacuate --room b\n')
  expect(run(['--context', 'west', 'rebalance', '--apply']).stdout).toBe('rebalance --apply --context=west\n')
  expect(run(['--as', 'bob', 'evacuate', '--room', 'b'])).toMatchObject({ status: 2, stdout: '' })
  expect(run(['status'])).toMatchObject({ status: 2, stderr: expect.stringContaining('/var/lib/roomfence/roomfence') as string })
})

test.each([
  ['a1=NoSchedule b1= ', 'agent-2'],
  ['a1=NoSchedule b1=NoSchedule ', 'agent-2'],
  ['a1= b1=NoSchedule ', 'agent-1'],
])('prefers an agent whose node is not fenced (%s)', (taints, agent) => {
  const answers = `*'get nodes'*) printf '${taints}' ;; *'get pods'*) printf 'a1 True agent-1\\nb1 True agent-2\\n' ;; *) echo "$*" ;;`
  writeFileSync(join(folder, 'kubectl'), `#!/bin/sh\ncase $* in ${answers} esac\n`)
  expect(run(['status']).stdout).toContain(`exec ${agent} `)
})

test('a viewer gets the published status with its age, and enters no pod', () => {
  const answers = `*can-i*) echo no; exit 1 ;; *publishedAt*) echo $(($(date +%s) - 300)) ;; *txt*) echo 'all is well' ;; *) exit 1 ;;`
  writeFileSync(join(folder, 'kubectl'), `#!/bin/sh\ncase $* in ${answers} esac\n`)
  const { status, stdout, stderr } = run(['status'])
  expect([status, stdout]).toEqual([0, 'all is well\n'])
  expect(stderr).toMatch(/^Published 3\d\d s ago\.\nThis is OUTDATED/)
})

test('a viewer gets the newest incident, the forecast, the checks and the page from the published status', () => {
  const texts = `*explain*txt*) echo 'b was lost' ;; *drill*txt*) echo 'May room a be lost now? Yes. May room b be lost now? NO:' ;; *check*txt*) echo '9 pass, 0 warn, 10 fail' ;;`
  writeFileSync(
    join(folder, 'kubectl'),
    `#!/bin/sh\ncase $* in *can-i*) echo no ;; *publishedAt*) date +%s ;; ${texts} *) exit 1 ;; esac\n`,
  )
  writeFileSync(join(folder, 'roomfence'), '#!/bin/sh\necho "$ROOMFENCE_NAMESPACE $*"\n', { mode: 0o755 })
  expect(run(['explain'])).toMatchObject({ status: 0, stdout: 'b was lost\n' })
  expect([run(['drill', 'a']).status, run(['drill', 'b']).status, run(['check']).status]).toEqual([0, 1, 1])
  expect(run(['-n', 'other', 'ui']).stdout).toBe('other ui --published\n')
  expect(run(['explain', 'fence-3', '--html']).stdout).toBe('roomfence explain fence-3 --html --published\n')
  expect(run(['drill', 'typo'])).toMatchObject({ status: 2, stdout: '' })
  expect(run(['check', '-o', 'json'])).toMatchObject({
    status: 2,
    stderr: expect.stringContaining("the right to enter the agents' pods") as string,
  })
})

test("runs DRBD's tools in the satellite of the named node, and never guesses the pod", () => {
  const answers = `*nodeName=a1,*) printf 'storage/satellite-1 ' ;; *nodeName=b1,*) printf 'one/x two/y ' ;; *' get '*) ;; *) echo "$*" ;;`
  writeFileSync(join(folder, 'kubectl'), `#!/bin/sh\ncase $* in ${answers} esac\n`)
  const on = (node: string) => run(['drbdadm', 'connect', '--discard-my-data', 'pvc-1:b1'], { ROOMFENCE_NODE: node })
  expect(on('a1').stdout).toBe('-n storage exec satellite-1 -c linstor-satellite -- drbdadm connect --discard-my-data pvc-1:b1\n')
  for (const node of ['', 'b1', 'c1']) expect(on(node)).toMatchObject({ status: 2, stdout: '' })
})

test.each([
  ['--any-agent', 'other ui --any-agent --port 9813 --context=west\n'],
  ['--published', '-n other --context=west exec -i agent-2 -- roomfence ui --port 9813\n'],
])('the page runs on the workstation only if its roomfence can follow an agent (it has %s)', (option, started) => {
  writeFileSync(join(folder, 'forwarded'), 'ready')
  writeFileSync(join(folder, 'roomfence'), `#!/bin/sh\n[ "$2" = --help ] && echo '${option}' || echo "$ROOMFENCE_NAMESPACE $*"\n`, {
    mode: 0o755,
  })
  expect(run(['-n', 'other', '--context', 'west', 'ui']).stdout).toBe(started)
})

test('passes standard input to a real drill without a terminal, because it asks twice', () => {
  const words = ['drill', 'b', '--for-real', '--by', 'ada']
  expect(run(words).stdout).toBe(`-n roomfence exec -i agent-2 -- roomfence ${words.join(' ')}\n`)
})
