/** The status that a kubelet writes for running and finished pods. */
import { type Condition, type Container, type Pod, withCondition } from '../objects.ts'

type PodStatus = NonNullable<Pod['status']>

const CONDITIONS_OF_RUNNING = ['PodReadyToStartContainers', 'Initialized', 'Ready', 'ContainersReady']

const image = ({ name, image: of = '' }: Container): object => ({ name, image: of, imageID: '', restartCount: 0 })

function withConditions(status: Pod['status'], types: readonly string[], condition: Partial<Condition>, now: string): PodStatus {
  let conditions = status?.conditions
  for (const type of types) conditions = withCondition(conditions, { status: 'True', ...condition, type, lastProbeTime: null }, now)
  return { ...status, ...(conditions === undefined ? {} : { conditions }) }
}

export function runningStatus(pod: Pod, hostIP: string, podIP: string, now: string): PodStatus {
  const running = (container: Container): Record<string, unknown> => ({
    ...image(container),
    containerID: `simulated://${pod.metadata.uid}`,
    ready: true,
    started: true,
    state: { running: { startedAt: now } },
  })
  const completed = (container: Container): Record<string, unknown> => ({
    ...image(container),
    ready: true,
    state: { terminated: { exitCode: 0, reason: 'Completed', startedAt: now, finishedAt: now } },
  })
  const initial = pod.spec.initContainers ?? []
  return {
    ...withConditions(pod.status, CONDITIONS_OF_RUNNING, {}, now),
    phase: 'Running',
    startTime: pod.status?.startTime ?? now,
    hostIP,
    podIP,
    podIPs: [{ ip: podIP }],
    ...(initial.length === 0
      ? {}
      : { initContainerStatuses: initial.map((one) => (one.restartPolicy === 'Always' ? running(one) : completed(one))) }),
    containerStatuses: pod.spec.containers.map(running),
  }
}

export function endedStatus(pod: Pod, phase: 'Succeeded' | 'Failed', now: string): PodStatus {
  const end =
    phase === 'Succeeded'
      ? { condition: 'PodCompleted', exitCode: 0, reason: 'Completed' }
      : { condition: 'PodFailed', exitCode: 137, reason: 'Error' }
  return {
    ...withConditions(pod.status, ['Ready', 'ContainersReady'], { status: 'False', reason: end.condition }, now),
    phase,
    containerStatuses: pod.spec.containers.map((container) => ({
      ...image(container),
      ready: false,
      state: { terminated: { exitCode: end.exitCode, reason: end.reason, startedAt: now, finishedAt: now } },
    })),
  }
}
