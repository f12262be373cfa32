/** The admission policies of deploy/ on a real API server, case by case: who writes what, and which policy denies it. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { immuneTolerations } from '../../../src/domain/failover/fence/taints.ts'
import type { ApiClient, ApiObject } from '../../support/api-client.ts'
import type { Pod } from './api/objects.ts'
import {
  fenced,
  foreign,
  openSetting,
  operatorRequest,
  outOfService,
  rejection,
  ROOM_LABEL,
  type Setting,
  type Writer,
} from './admission/admission-setting.ts'
import { confirmedDeaths, legitimateWrites, missingOnes } from './admission/product.ts'
import { isClusterSkipped } from './skip.ts'
import { until } from '../../support/timing.ts'

/** Denied by this policy; undefined: allowed. */
type Verdict =
  | 'nodes'
  | 'confirmations'
  | 'agent-nodes'
  | 'agent-pods'
  | 'agent-deletes'
  | 'agent-leases'
  | 'agent-instances'
  | 'agent-fences'
  | 'init'
  | undefined
type Case = readonly [Writer, string, Verdict, (api: ApiClient) => Promise<unknown>]

const allowed = undefined
/** Admission is asked, and nothing is kept: no case depends on another. */
const DRY = '?dryRun=All'
const nodePath = (name: string): string => `/api/v1/nodes/${name}${DRY}`
const podPath = (name: string): string => `/api/v1/namespaces/default/pods/${name}`
const leasePath = (namespace: string, name: string): string => `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases/${name}${DRY}`
const FENCES_PATH = '/apis/roomfence.io/v1/fences'
const KUBEVIRT_PATH = '/apis/kubevirt.io/v1/namespaces/default'

const annotate =
  (name: string, annotations: Readonly<Record<string, string | null>>, subresource = '') =>
  async (api: ApiClient) =>
    api.patch(`/api/v1/nodes/${name}${subresource}${DRY}`, { metadata: { annotations } })
const ours = (name: string, key: string, value: string | null) => annotate(name, { [`roomfence.io/${key}`]: value })
const label = (name: string, key: string, value: string | null) => async (api: ApiClient) =>
  api.patch(nodePath(name), { metadata: { labels: { [key]: value } } })
const spec = (name: string, change: object) => async (api: ApiClient) => api.patch(nodePath(name), { spec: change })
const nodeStatus = (name: string, status: object) => async (api: ApiClient) => api.patch(`/api/v1/nodes/${name}/status${DRY}`, { status })
const register = (name: string, annotations: object) => async (api: ApiClient) =>
  api.create(`/api/v1/nodes${DRY}`, { metadata: { name, labels: { [ROOM_LABEL]: 'room-a' }, annotations } })
const changePod =
  (name: string, change: object, subresource = '') =>
  async (api: ApiClient) =>
    api.patch(`${podPath(name)}${subresource}${DRY}`, change, 'strategic-merge-patch')
const tolerate =
  (name: string, change: (tolerations: Parameters<typeof immuneTolerations>[0]) => unknown) => async (api: ApiClient, admin: ApiClient) => {
    const { spec: now } = await admin.get<Pod & { readonly spec: { readonly tolerations: Parameters<typeof immuneTolerations>[0] } }>(
      podPath(name),
    )
    return api.patch(`${podPath(name)}${DRY}`, { spec: { tolerations: change(now.tolerations) } })
  }
const lease = (namespace: string, name: string, change: object) => async (api: ApiClient) =>
  api.patch(leasePath(namespace, name), { spec: change })
const makeFence =
  (name: string, epoch: number, more: object = {}) =>
  async (api: ApiClient) =>
    api.create(`${FENCES_PATH}${DRY}`, {
      apiVersion: 'roomfence.io/v1',
      kind: 'Fence',
      metadata: { name },
      spec: { epoch, clusterId: 'test', nodes: ['b1'] },
      ...more,
    })
const confirmation = (by: string) => ({ nodes: ['b1'], by, at: '2026-01-02T00:00:00Z' })
const confirm =
  (by: string, fence = 'fence-7') =>
  async (api: ApiClient) =>
    api.patch(`${FENCES_PATH}/${fence}${DRY}`, { confirmation: confirmation(by) })
const REQUESTS_PATH = '/apis/roomfence.io/v1/operatorrequests'
const request =
  (by: string, verb = 'confirm-dead') =>
  async (api: ApiClient) =>
    api.create(`${REQUESTS_PATH}${DRY}`, operatorRequest('new', by, verb))
const reply = (path: string, status: object) => async (api: ApiClient) => api.patch(`${path}/status${DRY}`, { status })
const unfenced = (entries: readonly object[]) => async (api: ApiClient) =>
  api.patch(`${FENCES_PATH}/fence-7/status${DRY}`, { status: { unfenced: entries } })
const instance = (change: object) => async (api: ApiClient) => api.patch(`${KUBEVIRT_PATH}/virtualmachineinstances/vmi-b${DRY}`, change)
const machineStatus = (change: object) => async (api: ApiClient) =>
  api.patch(`${KUBEVIRT_PATH}/virtualmachines/vm/status${DRY}`, { status: change })
const remove = (path: string) => async (api: ApiClient) => api.remove(`${path}${DRY}`)
const genesis = (name: string) => async (api: ApiClient) =>
  api.create(`/api/v1/namespaces/roomfence/configmaps${DRY}`, { metadata: { name } })

const failed = { status: { phase: 'Failed', reason: 'NodeFenced', message: 'its node was fenced' } }

const byOthers: readonly Case[] = [
  ['kubelet b1', 'confirms its own death', 'nodes', ours('b1', 'confirm-dead', 'fence-7,ada')],
  ['kubelet b1', 'confirms it through the status', 'nodes', annotate('b1', { 'roomfence.io/confirm-dead': 'fence-7,ada' }, '/status')],
  ['kubelet b1', 'requests its own un-fence', 'nodes', ours('b1', 'unfence', 'true,force')],
  ['kubelet b1', 'was un-fenced in the future', 'nodes', ours('b1', 'unfenced-epoch', '999')],
  ['kubelet b1', 'writes for its agent', 'nodes', ours('b1', 'agent', '{"incarnation":"x"}')],
  ['kubelet b1', 'writes an annotation that there is not', 'nodes', ours('b1', 'anything', 'x')],
  ['kubelet b1', 'moves to the other room', 'nodes', label('b1', ROOM_LABEL, 'room-a')],
  ['kubelet b1', 'leaves its room', 'nodes', label('b1', ROOM_LABEL, null)],
  ['kubelet b1', 'annotates its node', allowed, annotate('b1', { 'csi.volume.kubernetes.io/nodeid': '{}' })],
  [
    'kubelet b1',
    'tells of its volumes',
    allowed,
    async (api) => api.patch(`/api/v1/nodes/b1/status${DRY}`, { status: { volumesInUse: ['x'] } }),
  ],
  ['kubelet c1', 'registers with its room', allowed, register('c1', {})],
  ['kubelet c1', 'registers with an annotation of ours', 'nodes', register('c1', { 'roomfence.io/unfenced-epoch': '999' })],
  ['ci', 'confirms a death on the Node', 'nodes', ours('b1', 'confirm-dead', 'fence-7,ci')],
  ['ci', 'confirms a death without the verb', 'confirmations', confirm('ci')],
  ['ci', 'confirms one by a request', 'confirmations', request('ci')],
  ['ci', 'labels a Fence', allowed, async (api) => api.patch(`${FENCES_PATH}/fence-7${DRY}`, { metadata: { labels: { a: 'b' } } })],
  ['ci', 'requests an un-fence', 'nodes', ours('b1', 'unfence', 'true')],
  ['ci', 'takes a confirmation away', 'nodes', ours('b2', 'confirm-dead', null)],
  ['ci', 'takes the record of an un-fence away', 'nodes', ours('b2', 'unfenced-epoch', null)],
  ['ci', 'takes the taint of a fence away', 'nodes', spec('b2', { taints: [outOfService, foreign] })],
  ['ci', 'takes our out-of-service away', 'nodes', spec('b2', { taints: [fenced, foreign] })],
  ['ci', 'puts out of service in our name', 'nodes', spec('b1', { taints: [outOfService] })],
  ['ci', 'puts out of service in its own name', allowed, spec('b1', { taints: [{ ...outOfService, value: 'ci' }] })],
  ['ci', 'changes a taint of others', allowed, spec('b2', { taints: [fenced, outOfService] })],
  ['ci', 'annotates a node', allowed, annotate('b2', { 'example.com/owner': null, 'example.com/rack': '5' })],
  ['ci', 'cordons a node', allowed, spec('b1', { unschedulable: true })],
  ['ci', 'moves a node to another room', 'nodes', label('b1', ROOM_LABEL, 'room-a')],
  ['ci', 'gives a node its first room', allowed, label('n1', ROOM_LABEL, 'room-b')],
  ['ci', 'labels a node', allowed, label('b1', 'example.com/rack', '5')],
  ['ada', 'confirms a death on its Fence', allowed, confirm('ada')],
  ['ada', 'confirms it in the name of bob', 'confirmations', confirm('bob')],
  ['ada', 'confirms a death where no fence is', allowed, request('ada')],
  ['ada', 'requests it in the name of bob', 'confirmations', request('bob')],
  ['ada', 'confirms a death on the Node', allowed, ours('b1', 'confirm-dead', 'epoch-12,ada')],
  ['ada', 'requests an un-fence in another form', 'nodes', ours('b2', 'unfence', 'ada')],
  ['ada', 'requests an un-fence by force', allowed, ours('b2', 'unfence', 'true,force,ada')],
  ['ada', 'requests the un-fence of a node that is not fenced', 'nodes', ours('b1', 'unfence', 'true,ada')],
  ['ada', 'confirms a death on a Fence that is over', 'confirmations', confirm('ada', 'fence-5')],
  [
    'ada',
    'takes away what is left over',
    allowed,
    annotate('b2', { 'roomfence.io/unfenced-epoch': null, 'roomfence.io/agent': null, 'roomfence.io/confirm-dead': null }),
  ],
  ['ada', 'takes our taints away', allowed, spec('b2', { taints: [foreign] })],
  ['ada', 'moves a node to another room', allowed, label('b1', ROOM_LABEL, 'room-a')],
  ['ada', 'writes what agents write', 'nodes', ours('b1', 'unfenced-epoch', '999')],
  ['ada', 'answers an un-fence', 'nodes', ours('b1', 'unfence-answer', 'rejected')],
  ['bob', 'confirms a death, which is all he may', allowed, confirm('bob')],
  ['bob', 'confirms a death on the Node', allowed, ours('b1', 'confirm-dead', 'fence-7,bob')],
  ['bob', 'requests an un-fence', 'nodes', ours('b1', 'unfence', 'true,bob')],
  ['bob', 'requests an un-fence by an object', 'confirmations', request('bob', 'unfence')],
  ['bob', 'suspends fencing', 'confirmations', request('bob', 'suspend')],
  ['ada', 'suspends fencing', allowed, request('ada', 'suspend')],
  ['ada', 'puts a node in maintenance', allowed, request('ada', 'maintenance')],
  ['bob', 'moves a node to another room', 'nodes', label('b1', ROOM_LABEL, 'room-a')],
  ['admin', 'writes what agents write', 'nodes', ours('b1', 'agent', '{}')],
  ['admin', 'confirms a death in the name of ada', 'confirmations', confirm('ada')],
]

const onNodes: readonly Case[] = [
  ['agent a1', 'writes its own addresses', allowed, ours('a1', 'agent', '{}')],
  ['agent a1', 'writes those of another agent', 'agent-nodes', ours('b1', 'agent', '{}')],
  ['agent a1', 'confirms a death on a Node', 'agent-nodes', ours('b1', 'confirm-dead', 'fence-7,ada')],
  ['agent a1', 'rejects a confirmation on a Node', allowed, ours('b2', 'confirm-dead', 'rejected: kubectl patch fence')],
  ['agent a1', 'passes an un-fence on', allowed, ours('b1', 'unfence', 'true,ada')],
  ['agent b1', 'passes the un-fence of its own node on', allowed, ours('b1', 'unfence', 'true,ada')],
  [
    'agent a1',
    'records an un-fence',
    allowed,
    annotate('b2', { 'roomfence.io/unfenced-epoch': '8', 'roomfence.io/unfenced': 'by ada', 'roomfence.io/confirm-dead': null }),
  ],
  ['agent a1', 'takes the taints of a fence away', allowed, spec('b2', { taints: [foreign] })],
  ['agent a1', 'puts the taints of a fence', allowed, spec('b1', { taints: [fenced, outOfService] })],
  ['agent a1', 'puts a taint of others', 'agent-nodes', spec('b1', { taints: [foreign] })],
  ['agent a1', 'takes a taint of others away', 'agent-nodes', spec('b2', { taints: [fenced, outOfService] })],
  ['agent a1', 'puts out of service in another name', 'agent-nodes', spec('b1', { taints: [{ ...outOfService, value: 'x' }] })],
  ['agent a1', 'annotates a node', 'agent-nodes', annotate('b1', { 'example.com/owner': 'x' })],
  ['agent a1', 'takes an annotation of others away', 'agent-nodes', annotate('b2', { 'example.com/owner': null })],
  ['agent a1', 'moves a node to another room', 'agent-nodes', label('b1', ROOM_LABEL, 'room-a')],
  ['agent a1', 'labels a node', 'agent-nodes', label('b1', 'example.com/rack', 'x')],
  ['agent a1', 'has Medik8s leave a node alone', allowed, label('b1', 'remediation.medik8s.io/exclude-from-remediation', 'true')],
  ['agent a1', 'releases a volume of a fenced node', allowed, nodeStatus('b2', { volumesInUse: ['two'] })],
  ['agent a1', 'releases all volumes of a fenced node', allowed, nodeStatus('b2', { volumesInUse: [] })],
  ['agent a1', 'releases a volume of a node that is not fenced', 'agent-nodes', nodeStatus('b1', { volumesInUse: ['two'] })],
  ['agent a1', 'lists another volume as in use', 'agent-nodes', nodeStatus('b2', { volumesInUse: ['one', 'three'] })],
  ['agent a1', 'adds to the status of a fenced node', 'agent-nodes', nodeStatus('b2', { capacity: { cpu: '9' } })],
  ['agent a1', 'changes the status of a fenced node', 'agent-nodes', nodeStatus('b2', { phase: 'Terminated' })],
  ['agent a1', 'removes from the status of a fenced node', 'agent-nodes', nodeStatus('b2', { phase: null })],
  ['agent a1', 'cordons a node', 'agent-nodes', spec('b1', { unschedulable: true })],
  [
    'agent a1',
    'adds a finalizer',
    'agent-nodes',
    async (api) => api.patch(nodePath('b1'), { metadata: { finalizers: ['example.com/x'] } }),
  ],
]

const onPods: readonly Case[] = [
  [
    'agent a1',
    'changes an image',
    'agent-pods',
    changePod('web-b', { spec: { containers: [{ name: 'c', image: 'registry.example/c:2' }] } }),
  ],
  ['agent a1', 'labels a pod', 'agent-pods', changePod('web-b', { metadata: { labels: { app: 'x' } } })],
  ['agent a1', 'annotates a pod', 'agent-pods', changePod('web-b', { metadata: { annotations: { a: 'x' } } })],
  ['agent a1', 'adds a finalizer to a pod', 'agent-pods', changePod('web-b', { metadata: { finalizers: ['example.com/x'] } })],
  ['agent a1', 'gives a pod a deadline', 'agent-pods', changePod('web-b', { spec: { activeDeadlineSeconds: 1 } })],
  ['agent a1', 'marks a pod of a fenced node as failed', allowed, changePod('web-b', failed, '/status')],
  ['agent a1', 'marks a pod of its own node as failed', 'agent-pods', changePod('web-a', failed, '/status')],
  ['agent a1', 'gives a pod another address', 'agent-pods', changePod('web-b', { status: { podIP: '192.0.2.9' } }, '/status')],
  [
    'agent a1',
    'gives a pod another address as it fails it',
    'agent-pods',
    changePod('web-b', { status: { ...failed.status, podIP: '192.0.2.9', podIPs: [{ ip: '192.0.2.9' }] } }, '/status'),
  ],
  [
    'agent a1',
    'labels a pod through its status',
    'agent-pods',
    changePod('web-b', { metadata: { labels: { app: 'x' } }, ...failed }, '/status'),
  ],
  ['agent a1', 'deletes a pod of its own node', 'agent-deletes', remove(podPath('web-a'))],
  ['agent a1', 'deletes a pod by its name alone', 'agent-deletes', remove(podPath('web-b'))],
  ['admin', 'deletes a pod by its name alone', allowed, remove(podPath('web-b'))],
]

const onOthers: readonly Case[] = [
  ['agent a1', 'releases a leader election', allowed, lease('default', 'leader', { holderIdentity: '' })],
  ['agent a1', 'takes a leader election', 'agent-leases', lease('default', 'leader', { holderIdentity: 'a1' })],
  [
    'agent a1',
    'changes how long a Lease holds',
    'agent-leases',
    lease('default', 'leader', { holderIdentity: '', leaseDurationSeconds: 1 }),
  ],
  ['agent a1', 'releases the Lease of a node', 'agent-leases', lease('kube-node-lease', 'b1', { holderIdentity: '' })],
  ['agent a1', 'records a fence', allowed, makeFence('fence-8', 8)],
  ['agent a1', 'records a fence with its cluster id in the name', allowed, makeFence('fence-8-test', 8)],
  ['agent a1', 'records a fence with another cluster id in the name', 'agent-fences', makeFence('fence-8-other', 8)],
  ['agent a1', 'records a fence under another name', 'agent-fences', makeFence('fence-9', 8)],
  ['agent a1', 'records a fence with a confirmation', 'confirmations', makeFence('fence-8', 8, { confirmation: confirmation('ada') })],
  [
    'agent a1',
    'accepts a confirmation that was rejected',
    'agent-fences',
    reply(`${FENCES_PATH}/fence-7`, { confirmation: { ...rejection, reply: 'Accepted' } }),
  ],
  ['agent a1', 'goes on with a fence that has a reply', allowed, reply(`${FENCES_PATH}/fence-7`, { phase: 'Waiting' })],
  ['agent a1', 'replies to a request', allowed, reply(`${REQUESTS_PATH}/open`, { reply: 'Accepted' })],
  ['agent a1', 'replies to it again', 'agent-fences', reply(`${REQUESTS_PATH}/rejected`, { reply: 'Accepted' })],
  [
    'agent a1',
    'lets another node back',
    allowed,
    unfenced([
      { node: 'b1', epoch: 8 },
      { node: 'b2', epoch: 9 },
    ]),
  ],
  ['agent a1', 'forgets whom it let back', 'agent-fences', unfenced([])],
  ['agent a1', 'touches an instance', allowed, instance({ metadata: { annotations: { 'roomfence.io/touched': 'now 1' } } })],
  ['agent a1', 'annotates an instance', 'agent-instances', instance({ metadata: { annotations: { 'example.com/x': 'y' } } })],
  ['agent a1', 'labels an instance', 'agent-instances', instance({ metadata: { labels: { app: 'x' } } })],
  ['agent a1', 'changes an instance', 'agent-instances', instance({ spec: { evictionStrategy: 'LiveMigrate' } })],
  ['agent a1', 'deletes an instance of its own node', 'agent-deletes', remove(`${KUBEVIRT_PATH}/virtualmachineinstances/vmi-a`)],
  ['agent a1', 'ends the back-off of a VM', allowed, machineStatus({ startFailure: null })],
  ['agent a1', 'changes the status of a VM', 'agent-instances', machineStatus({ printableStatus: 'Running', startFailure: null })],
  ['init', 'makes genesis', allowed, genesis('roomfence-genesis')],
  ['init', 'calls the roll', allowed, genesis('roomfence-roll-call')],
  ['init', 'makes another ConfigMap', 'init', genesis('roomfence')],
]

describe.skipIf(isClusterSkipped())('admission', () => {
  let setting: Setting
  const policyOf = (verdict: Verdict): string => `ValidatingAdmissionPolicy 'roomfence-${verdict}' `
  /** How the API server refuses it: undefined when it takes it. */
  const answerTo = async (writer: Writer, act: Case[3]): Promise<string | undefined> => {
    const { writers } = setting
    return act(writers[writer]).then(
      () => undefined,
      (error: unknown) => (error instanceof Error ? error.message : String(error)),
    )
  }
  const all = [...byOthers, ...onNodes, ...onPods, ...onOthers]

  /** The API server learns of a policy a little later than it takes it. */
  const untilInForce = async (verdict: NonNullable<Case[2]>): Promise<void> => {
    const refused = all.find(([, , one]) => one === verdict)
    if (refused === undefined) throw new Error(`no case is refused by ${verdict}`)
    const [writer, , , act] = refused
    await until(`policy ${verdict} is in force`, 60_000, async () => (await answerTo(writer, act))?.includes(policyOf(verdict)))
  }

  beforeAll(async () => {
    setting = await openSetting()
    for (const verdict of new Set(all.flatMap(([, , one]) => one ?? []))) await untilInForce(verdict)
  })
  afterAll(async () => setting?.stop())

  const perform = async ([writer, , verdict, act]: Case): Promise<void> => {
    const answer = await answerTo(writer, act)
    if (verdict === undefined) return expect(answer).toBeUndefined()
    expect(answer).toContain(' 403 ')
    expect(answer).toContain(policyOf(verdict))
  }
  const named = (cases: readonly Case[]) => cases.map((one) => [`${one[0]} ${one[1]}: ${one[2] ?? 'allowed'}`, one] as const)

  test.each(named(byOthers))('of node updates by other users: %s', async (_name, one) => perform(one))
  test.each(named(onNodes))('of node updates by agents: %s', async (_name, one) => perform(one))
  test.each(named(onPods))('of pods: %s', async (_name, one) => perform(one))
  test.each(named(onOthers))('of other objects: %s', async (_name, one) => perform(one))

  test('lets an agent change only the tolerations for a dead node, and only on other nodes', async () => {
    const admin = setting.writers.admin
    const as = (name: string, change: Parameters<typeof tolerate>[1]) =>
      answerTo('agent a1', async (api) => tolerate(name, change)(api, admin))
    expect(await as('web-b', (now) => immuneTolerations(now))).toBeUndefined()
    expect(await as('web-a', (now) => immuneTolerations(now))).toContain(policyOf('agent-pods'))
    expect(await as('web-b', (now) => [...now, { operator: 'Exists' }])).toContain(policyOf('agent-pods'))
    expect(await as('web-b', (now) => [...now, { key: 'example.com/x', operator: 'Exists', effect: 'NoExecute' }])).toContain(
      policyOf('agent-pods'),
    )
  })

  test('lets an agent delete only by uid, and not on its own node', async () => {
    const { admin } = setting.writers
    for (const [path, text] of [
      [podPath('web-a'), 'nothing of its own node'],
      [`${KUBEVIRT_PATH}/virtualmachineinstances/vmi-a`, 'nothing of its own node'],
    ] as const) {
      const { metadata } = await admin.get(path)
      expect(await answerTo('agent a1', async (api) => api.remove(path, { preconditions: { uid: metadata.uid } }))).toContain(text)
    }
    const { uid } = (await admin.get(podPath('web-a'))).metadata
    const removeOwn = (gracePeriodSeconds: number) =>
      answerTo('agent a1', async (api) => api.remove(podPath('web-a'), { preconditions: { uid }, gracePeriodSeconds, dryRun: ['All'] }))
    expect(await removeOwn(0)).toContain('nothing of its own node')
    expect(await removeOwn(1)).toBe(allowed)
    expect(await answerTo('agent a1', remove(podPath('web-b')))).toContain('by uid alone')
  })

  test('allows each write of the agent’s own code', async () => {
    expect(await legitimateWrites(setting)).toEqual([])
  })

  test('policies are all found by the agent, which reports one that only warns as missing', async () => {
    const { admin } = setting.writers
    const look = async (): Promise<readonly string[]> => missingOnes(setting)
    expect(await look()).toEqual([])
    const path = '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings/roomfence-confirmations'
    await admin.patch(path, { spec: { validationActions: ['Warn'] } })
    expect(await look()).toEqual(['roomfence-confirmations'])
    await admin.patch(path, { spec: { validationActions: ['Deny'] } })
    await untilInForce('confirmations')
  })

  test('lets the agent find an operator’s confirmation and reply to it', async () => {
    expect(await confirmedDeaths(setting)).toEqual(['b1 by ada', 'b2 by ada'])
  })

  test('gives a next step with each denial', async () => {
    expect(await answerTo('ci', confirm('ci'))).toContain('needs the verb confirm on fences.roomfence.io (ClusterRole roomfence-operator)')
    expect(await answerTo('ada', confirm('bob'))).toContain('by is who asks for it, and that is you: ada')
    expect(await answerTo('ada', confirm('ada', 'fence-5'))).toContain('fence-5 is over: its nodes were un-fenced')
    expect(await answerTo('ada', ours('b1', 'unfence', 'true,ada'))).toContain('roomfence.io/unfence: b1 is not fenced')
    expect(await answerTo('ci', ours('b1', 'confirm-dead', 'fence-7,ci'))).toContain('needs the verb confirm')
  })

  test('policies pass the type check', async () => {
    interface Policy extends ApiObject {
      readonly status?: {
        readonly observedGeneration?: number
        readonly typeChecking?: { readonly expressionWarnings?: readonly object[] }
      }
    }
    const policies = await until('the controller manager has looked at each', 60_000, async () => {
      const found = await setting.writers.admin.list<Policy>('/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies')
      return found.every(({ status }) => status?.observedGeneration !== undefined) ? found : undefined
    })
    const installed = policies.filter(({ metadata }) => metadata.name.startsWith('roomfence'))
    expect(installed).toHaveLength(9)
    expect(
      installed.flatMap(({ metadata, status }) => (status?.typeChecking?.expressionWarnings ?? []).map((one) => [metadata.name, one])),
    ).toEqual([])
  })
})
