/** The API server as a simulated agent sees it. Preconditions come from the request, so the shipped code must send them. */
import { fencedEpoch, isOutOfService } from '../../../domain/failover/fence/taints.ts'
import type { CallOptions, DeleteOptions, JsonPatchOperation, KubeClient, ListOptions } from '../../../lib/kubernetes/client.ts'
import { KubeError, type KubeErrorCode } from '../../../lib/kubernetes/errors.ts'
import type { Taint } from '../../../lib/kubernetes/node.ts'
import type { Toleration } from '../../../lib/kubernetes/pod.ts'
import { at, listAt, mapAt, textAt, texts } from '../../../lib/kubernetes/reading.ts'
import type { Collection, CollectionOptions, WatchingClient } from '../../../lib/kubernetes/watch.ts'
import { mergePatch } from '../../stand-ins/apiserver/patch.ts'
import { excuseWrites, runsRelease } from '../observer/array.ts'
import { checkOrdered } from '../observer/kills.ts'
import { checkDeclaredStopped } from '../observer/writers.ts'
import type { Moment } from '../schedule/schedule.ts'
import { callTimeoutMs, noteNodeWritten, removePod, setVolumesInUse } from '../world/api.ts'
import { isApiServing, reachesApi } from '../world/links.ts'
import { vmOfResource } from '../world/volumes.ts'
import type { SimNode, World } from '../world/world.ts'
import { type AgentProcess, ignore, isoTimeOf } from './adapters.ts'
import { type ApiObject, KINDS, launcherName, nodeObject } from './api-objects.ts'
import { replacePod } from './array-hosts.ts'
import { whenAwake } from './process.ts'

const CALL_MS = 5

type Answer = object | KubeErrorCode

/** virt-api's refusal of a start. */
const ALREADY_RUNNING = 'VM is already running'

interface Target {
  readonly kind: string
  readonly name: string | undefined
  readonly namespace: string | undefined
}

function targetOf(path: string): Target {
  const [, namespace, kind = '', name] = /^\/(?:api|apis\/[^/]+)\/v\w+(?:\/namespaces\/([^/]+))?\/([^/?]+)(?:\/([^/?]+))?/.exec(path) ?? []
  return { namespace, kind, name }
}

function select<T>(world: World, path: string, { project, fieldSelector }: Pick<ListOptions<T>, 'project' | 'fieldSelector'>): T[] {
  const { kind, namespace } = targetOf(path)
  const [field, value] = fieldSelector?.split('=') ?? []
  const keys = field?.split('.')
  return (KINDS[kind]?.list(world) ?? [])
    .filter(
      (object) => (namespace === undefined || object.metadata.namespace === namespace) && (!keys || textAt(object, ...keys) === value),
    )
    .flatMap((object) => [project(object)].filter((item) => item !== undefined))
}

const find = (world: World, { kind, name }: Target): ApiObject | undefined =>
  KINDS[kind]?.list(world).find(({ metadata }) => metadata.name === name)

/** Whether a precondition on the uid or the version fails. */
const isOutdated = (body: unknown, { metadata }: ApiObject): boolean =>
  (['uid', 'resourceVersion'] as const).some((field) => (at(body, 'metadata', field) ?? metadata[field]) !== metadata[field])

function storeFence(world: World, fence: ApiObject): ApiObject {
  const { api } = world
  api.version += 1
  const stored = { ...fence, metadata: { ...fence.metadata, resourceVersion: String(api.version) } }
  api.fences.set(fence.metadata.name, stored)
  return stored
}

function create(world: World, { kind }: Target, body: ApiObject): Answer {
  if (kind === 'selfsubjectaccessreviews') return { status: { allowed: true } }
  if (kind !== 'fences') return body
  if (world.api.fences.has(body.metadata.name)) return 'already-exists'
  const metadata = { ...body.metadata, uid: `fence ${world.api.version}`, creationTimestamp: isoTimeOf(world) }
  return storeFence(world, { ...body, metadata })
}

function storeNode(world: World, by: SimNode, node: SimNode, object: unknown): Answer {
  const { api } = world
  const { index, name } = node
  const taints = listAt(object, 'spec', 'taints') as readonly Taint[]
  const epoch = fencedEpoch(taints)
  if (epoch !== api.taints.get(index)) world.note(`${by.name} ${epoch === undefined ? 'removes the taint of' : 'taints'} ${name}`)
  if (epoch === undefined) api.taints.delete(index)
  else api.taints.set(index, epoch)
  if (!isOutOfService(taints)) api.outOfService.delete(index)
  else if (!api.outOfService.has(index)) {
    api.outOfService.add(index)
    world.note(`${by.name} sets ${name} out of service`)
    checkDeclaredStopped(world, index)
  }
  const inUse = texts(listAt(object, 'status', 'volumesInUse'))
  for (const volume of api.volumesInUse[index] ?? []) {
    if (inUse.includes(volume)) continue
    world.count('volumes released')
    world.note(`${by.name} releases ${volume} on ${name}`)
  }
  setVolumesInUse(world, index, inUse)
  api.annotations.set(index, mapAt(object, 'metadata', 'annotations'))
  noteNodeWritten(world, index)
  return nodeObject(world, node)
}

function patch(world: World, by: SimNode, target: Target, body: unknown): Answer {
  const object = find(world, target)
  if (!object) return 'not-found'
  if (isOutdated(body, object)) return 'conflict'
  const patched = mergePatch(object, body) as ApiObject
  const node = target.kind === 'nodes' && world.nodeByName.get(object.metadata.name)
  if (node) return storeNode(world, by, node, patched)
  if (target.kind === 'fences') return storeFence(world, patched)
  if (target.kind === 'pods') {
    world.api.tolerations.set(object.metadata.uid, listAt(patched, 'spec', 'tolerations') as readonly Toleration[])
    world.count('pods made immune')
  }
  return patched
}

/** The only JSON patch that has an effect here releases the leader's Lease. */
function patchJson(world: World, target: Target, operations: readonly JsonPatchOperation[]): Answer {
  const object = find(world, target)
  if (!object) return 'not-found'
  if (operations.some(({ op, path, value }) => op === 'test' && at(object, ...path.split('/').slice(1)) !== value)) return 'invalid'
  if (target.kind === 'leases' && world.array?.leader) world.array.leader.isReleased = true
  return object
}

function startVm(world: World, by: SimNode, { name = '' }: Target): Answer {
  if (!world.api.failedOn.delete(vmOfResource(name))) return 'conflict'
  world.count('manual starts')
  world.note(`${by.name} starts ${name}`)
  return {}
}

function deletePod(world: World, by: SimNode, target: Target, { uid, gracePeriodSeconds }: DeleteOptions): Answer {
  if (world.timeline.nowMs < world.api.refusesDeletesUntilMs) return 'forbidden'
  const pod = find(world, target)
  if (!pod) return 'not-found'
  if (uid !== '' && uid !== pod.metadata.uid) return 'conflict'
  if (target.kind !== 'pods') return {}
  const from = textAt(pod, 'spec', 'nodeName')
  const volume = world.array?.volumes.find(({ name }) => name === target.name)
  const holder = world.nodeByName.get(from)
  if (volume && gracePeriodSeconds !== 0) {
    volume.isTerminating = true
    volume.graceSeconds = gracePeriodSeconds
    world.count('graceful deletes')
    world.note(`${by.name} leaves the pod of ${volume.name} to the kubelet of ${from}`)
    return {}
  }
  if (volume && holder) {
    if (runsRelease(by) && world.array?.releasedBoot.get(holder.index) === holder.boot) excuseWrites(world, holder, 'releasedAgents')
    replacePod(volume)
    world.count('array failovers')
    world.note(`${by.name} deletes the pod of ${volume.name} on ${from}`)
    return {}
  }
  const vm = world.vms.findIndex((one) => launcherName(one.vm) === target.name)
  removePod(world, vm)
  world.ordered.add(vm)
  world.count('failovers')
  world.note(`${by.name} deletes the pod of vm${vm} on ${from}`)
  checkOrdered(world, vm, holder?.index ?? -1)
  return {}
}

/** Without a connection, a watch keeps what it saw last. */
class SimulatedWatch<T> implements Collection<T> {
  readonly #options: CollectionOptions<T>
  readonly #kind: string
  readonly #open: Set<unknown>
  #items = new Map<string, T>()
  #version: string | undefined
  #isFresh = false

  constructor(options: CollectionOptions<T>, open: Set<unknown>) {
    this.#options = options
    this.#kind = targetOf(options.path).kind
    this.#open = open.add(this)
  }

  readonly items = () => this.#items
  readonly isFresh = () => this.#isFresh
  readonly put = (item: T) => void this.#items.set(this.#options.keyOf(item), item)
  readonly relist = () => (this.#version = undefined)
  readonly stop = () => void this.#open.delete(this)

  update(world: World): void {
    const { path, keyOf, onChange } = this.#options
    const version = KINDS[this.#kind]?.version?.(world) ?? ''
    if (version === this.#version) return
    this.#version = version
    this.#items = new Map(select(world, path, this.#options).map((item) => [keyOf(item), item]))
    this.#isFresh = true
    world.timeline.awaitPromises()
    onChange?.({ type: 'listed' })
  }
}

export interface SimulatedClient extends WatchingClient {
  /** Delivers the changes to all watches. Call it at every tick. */
  readonly updateWatches: () => void
}

export function simulatedClient({ world, node, isAlive, nowMs, after }: AgentProcess): SimulatedClient {
  const watches = new Set<Pick<SimulatedWatch<unknown>, 'update'>>()
  const updateWatches = (): void => {
    if (watches.size === 0 || world.timeline.nowMs < world.api.watchesHangUntilMs) return
    if (reachesApi(world, node)) for (const watch of watches) watch.update(world)
  }

  /** The agent may stall or crash between its check and the call. A request that has left takes effect even if its sender dies. */
  const call = (method: string, path: string, options: CallOptions | undefined, serve: (target: Target) => Answer, moment?: Moment) =>
    new Promise<never>((resolve, reject) => {
      const reply = (answer: Answer): void =>
        whenAwake(world, node, () => {
          if (!isAlive()) return
          world.timeline.awaitPromises()
          if (typeof answer !== 'string') return resolve(answer as never)
          const text = answer === 'conflict' && path.endsWith('/start') ? ALREADY_RUNNING : answer
          reject(new KubeError(answer, `${method} ${path}: ${text}`, { method, path, status: 0, reason: answer }))
        })
      if (options?.signal?.aborted === true) return reply('aborted')
      if (options?.may?.() === false) return reply('unavailable')
      const checkedAtMs = nowMs()
      const timeoutMs = callTimeoutMs(world, node)
      if (moment && isAlive()) world.strike(moment, node)
      whenAwake(world, node, () => {
        if (!isAlive()) return
        if (nowMs() - checkedAtMs > timeoutMs) return reply('timeout')
        const isReached = reachesApi(world, node)
        const takesMs = world.api.isSlow && method !== 'GET' ? world.storageRandom.between(50, timeoutMs) : CALL_MS
        world.timeline.in(takesMs, () => reply(isReached && isApiServing(world) ? serve(targetOf(path)) : 'unavailable'))
      })
    })

  const patchMerge: KubeClient['patchMerge'] = (path, body, options) => {
    const isTainting = fencedEpoch(listAt(body, 'spec', 'taints') as readonly Taint[]) !== undefined
    return call('PATCH', path, options, (target) => patch(world, node, target, body), isTainting ? 'tainting' : undefined)
  }
  const unused = (): never => {
    throw new Error('the simulated API server does not serve this call')
  }
  return {
    server: 'simulated',
    get: (path, options) => call('GET', path, options, (target) => (path === '/apis' ? {} : (find(world, target) ?? 'not-found'))),
    list: (path, options) => call('GET', path, options, () => ({ items: select(world, path, options), resourceVersion: '' })),
    probe: (options) => call('GET', '/readyz', options, () => ({})),
    create: (path, body, options) => call('POST', path, options, (target) => create(world, target, body as ApiObject)),
    patchMerge,
    patchStrategic: patchMerge,
    patchJson: (path, operations, options) => call('PATCH', path, options, (target) => patchJson(world, target, operations)),
    putSubresource: (path, _, options) => call('PUT', path, options, (target) => startVm(world, node, target)),
    delete: (path, options) => call('DELETE', path, options, (target) => deletePod(world, node, target, options), 'ordering'),
    watch: (options) => {
      void after(CALL_MS, ignore).then(updateWatches)
      return new SimulatedWatch(options, watches)
    },
    updateWatches,
    put: unused,
    lines: unused,
    close: ignore,
  }
}
