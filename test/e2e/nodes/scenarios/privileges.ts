/** Removes each privilege and mount of the installed DaemonSet in turn. Every removal must break the agent on b1, or have a stated reason. */
import assert from 'node:assert/strict'
import { FENCED_TAINT_KEY } from '../../../../src/domain/failover/fence/names.ts'
import type { Container, PodSpec } from '../../pod/translate/manifest.ts'
import { until } from '../../../support/timing.ts'
import type { Machine } from '../lab/machines.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { agentPage, type NodeScenario, taintKeysOf } from './state.ts'
import { prepareOn, unfenceAll } from './steps.ts'

/** Needed only with DRBD 9, which these nodes lack, or before the first start. */
const TESTED_ELSEWHERE: Readonly<Record<string, string>> = {
  'agent /run/lock': 'test:pod thaws a volume through it',
  'agent /host/proc': 'leads to the network namespace of a Piraeus satellite',
  'boot-guard /etc/roomfence/config': 'a new node has no saved configuration to fall back on',
}

const UNIT = '/etc/systemd/system/roomfence-boot-guard.service'
const SPEC = '/spec/template/spec'
const ON_B1 = ['--namespace=roomfence', '--selector=app.kubernetes.io/component=agent', '--field-selector=spec.nodeName=b1']

type AgentPod = PodSpec & { readonly initContainers?: readonly Container[] }
type Removal = readonly [name: string, path: string]

const ofContainer = ({ name, securityContext = {}, volumeMounts = [] }: Container, path: string): readonly Removal[] => [
  ...['privileged', 'runAsUser']
    .filter((key) => key in securityContext)
    .map((key): Removal => [`${name} ${key}`, `${path}/securityContext/${key}`]),
  ...volumeMounts.flatMap(({ mountPath, mountPropagation }, index): readonly Removal[] => [
    [`${name} ${mountPath}`, `${path}/volumeMounts/${index}`],
    ...(mountPropagation ? [[`${name} ${mountPath} propagation`, `${path}/volumeMounts/${index}/mountPropagation`] as const] : []),
  ]),
]

const removalsOf = (pod: AgentPod): readonly Removal[] => [
  ...(['containers', 'initContainers'] as const).flatMap((kind) =>
    (pod[kind] ?? []).flatMap((one, index) => ofContainer(one, `${kind}/${index}`)),
  ),
  ...(['hostNetwork', 'hostPID'] as const).filter((key) => pod[key]).map((key): Removal => [key, key]),
]

/** What is wrong with the agent, or an empty string. */
async function symptomOf(b1: Machine): Promise<string> {
  const readiness = await agentPage(b1, 'readyz')
  if (readiness !== 'ok') return readiness.slice(0, 160) || 'the agent does not answer'
  const metrics = await agentPage(b1, 'metrics')
  if (!/^roomfence_watchdog_armed\b.* 1$/m.test(metrics)) return 'the watchdog is not armed'
  if (!/^roomfence_containment_blind\b.* 0$/m.test(metrics)) return 'the agent cannot see the pods'
  if (metrics.match(/^roomfence_room_survivable\b.* 1$/gm)?.length !== 2) return 'the loss of a room would need an operator'
  return b1.shell(`
    [ -e ${UNIT} ] || echo 'the boot guard is not installed'
    mkdir -p /var/lib/kubelet/probe; mount -t tmpfs none /var/lib/kubelet/probe
    grep -q kubelet/probe /proc/$(pgrep -of '^/app/node .*roomfence.mjs agent')/mountinfo || echo 'the agent does not see new mounts'
    umount /var/lib/kubelet/probe`)
}

export const privileges: NodeScenario = {
  name: 'privileges',
  run: async (lab: Lab) => {
    await prepareOn(lab, 'a1')
    const b1 = lab.machine('b1')
    const { cluster } = lab
    const patch = (op: string, path: string, value?: unknown) =>
      cluster.kubectl('--namespace=roomfence', 'patch', 'ds/roomfence', '--type=json', '--patch', JSON.stringify([{ op, path, value }]))
    const { spec } = await cluster.client.get<{ spec: { updateStrategy: unknown; template: { spec: AgentPod } } }>(
      '/apis/apps/v1/namespaces/roomfence/daemonsets/roomfence',
    )
    const replaceAgent = () => cluster.kubectl('delete', 'pod', ...ON_B1)
    const restore = async (): Promise<number> => {
      await patch('replace', SPEC, spec.template.spec)
      await replaceAgent()
      const isFenced = async () => (await taintKeysOf(lab, b1)).includes(FENCED_TAINT_KEY)
      const works = async () => (await symptomOf(b1)) === ''
      const tookMs = await lab.until('the shipped agent works, or is fenced', async () => (await works()) || isFenced())
      if (await isFenced()) await unfenceAll(lab, [b1])
      await lab.until('the shipped agent works', works)
      return tookMs
    }
    await patch('replace', '/spec/updateStrategy', { type: 'OnDelete' })
    const startMs = await restore()
    const results = new Map(Object.entries(TESTED_ELSEWHERE))
    for (const [name, path] of removalsOf(spec.template.spec).filter(([one]) => !results.has(one))) {
      await b1.shell(`rm ${UNIT}`)
      await patch('remove', `${SPEC}/${path}`)
      await replaceAgent()
      await until('it works', 2 * startMs, async () => (await symptomOf(b1)) === '', 2_000).catch(() => {})
      results.set(name, await symptomOf(b1))
      lab.print(`  without ${name}: ${results.get(name)}`)
      await restore()
    }
    await patch('replace', '/spec/updateStrategy', spec.updateStrategy)
    assert.deepEqual(
      [...results].filter(([, symptom]) => symptom === ''),
      [],
      'the agent works without a privilege or mount',
    )
    return `${results.size} privileges and mounts are needed`
  },
}
