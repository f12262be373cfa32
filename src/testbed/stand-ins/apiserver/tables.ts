/** Tables: `kubectl get` asks for them, as the server knows which columns a kind has. Kinds without columns here are given as they are. */
import { isJsonObject } from './freeze.ts'
import type { KubeObject } from './objects.ts'
import type { Resource } from './resources.ts'

interface Column {
  readonly name: string
  readonly type: string
  /** 1: only with `-o wide`. */
  readonly priority: number
  readonly cellOf: (object: KubeObject) => unknown
}

const TABLE = /;as=Table(?:;|,|$)/
export const wantsTable = (accept: string): boolean => TABLE.test(accept)

const MINUTE = 60
const HOUR = 3_600

/** As `kubectl` writes durations. */
function ageOf(since: unknown, nowMs = Date.now()): string {
  const seconds = Math.max(0, Math.floor((nowMs - Date.parse(String(since))) / 1_000))
  if (Number.isNaN(seconds)) return '<unknown>'
  if (seconds < 2 * MINUTE) return `${seconds}s`
  const [minutes, rest] = [Math.floor(seconds / MINUTE), seconds % MINUTE]
  if (minutes < 10) return rest === 0 ? `${minutes}m` : `${minutes}m${rest}s`
  return seconds < 3 * HOUR ? `${minutes}m` : `${Math.floor(seconds / HOUR)}h`
}

const at = (object: unknown, path: string): unknown =>
  path
    .split('.')
    .filter((part) => part !== '')
    .reduce<unknown>((value, part) => (isJsonObject(value) ? value[part] : undefined), object)

const column = (name: string, cell: string | Column['cellOf'], priority = 0): Column => ({
  name,
  type: 'string',
  priority,
  cellOf: typeof cell === 'string' ? (object) => at(object, cell) : cell,
})
const age = column('Age', ({ metadata }) => ageOf(metadata.creationTimestamp))

const conditionOf = (object: KubeObject, type: string): string => {
  const conditions = at(object, 'status.conditions')
  const found = Array.isArray(conditions) ? conditions.find((one) => at(one, 'type') === type) : undefined
  return found === undefined ? 'Unknown' : String(at(found, 'status'))
}

function nodeStatus(node: KubeObject): string {
  const ready = { True: 'Ready', False: 'NotReady' }[conditionOf(node, 'Ready')] ?? 'NotReady'
  return at(node, 'spec.unschedulable') === true ? `${ready},SchedulingDisabled` : ready
}

function readyContainers(pod: KubeObject): string {
  const statuses = at(pod, 'status.containerStatuses')
  const all = at(pod, 'spec.containers')
  const ready = Array.isArray(statuses) ? statuses.filter((one) => at(one, 'ready') === true).length : 0
  return `${ready}/${Array.isArray(all) ? all.length : 0}`
}

const builtIn: Readonly<Record<string, readonly Column[]>> = {
  nodes: [column('Status', nodeStatus), column('Roles', () => '<none>'), age, column('Version', 'status.nodeInfo.kubeletVersion')],
  pods: [
    column('Ready', readyContainers),
    column('Status', (pod) => (pod.metadata.deletionTimestamp === undefined ? at(pod, 'status.phase') : 'Terminating')),
    column('Restarts', () => '0'),
    age,
    column('Node', 'spec.nodeName', 1),
  ],
  virtualmachines: [age, column('Status', 'status.printableStatus'), column('Ready', (vm) => conditionOf(vm, 'Ready'))],
  virtualmachineinstances: [
    age,
    column('Phase', 'status.phase'),
    column('NodeName', 'status.nodeName'),
    column('Ready', (instance) => conditionOf(instance, 'Ready')),
  ],
}

/** Parses an entry of `additionalPrinterColumns`. */
const columnOfDefinition = (given: unknown): Column => {
  const [type, path] = [String(at(given, 'type')), String(at(given, 'jsonPath'))]
  return {
    name: String(at(given, 'name')),
    type,
    priority: Number(at(given, 'priority') ?? 0),
    cellOf: (object) => {
      const value = at(object, path)
      if (type === 'date') return value === undefined ? undefined : ageOf(value)
      return typeof value === 'object' && value !== null ? JSON.stringify(value) : value
    },
  }
}

const columnsOf = ({ plural, columns }: Resource): readonly Column[] => builtIn[plural] ?? (columns ?? []).map(columnOfDefinition)

/** @param given one object or a list, as it would be sent without a table; undefined: this kind has no columns */
export function tableOf(resource: Resource, given: object): object | undefined {
  const columns = columnsOf(resource)
  if (columns.length === 0) return undefined
  const items = at(given, 'items')
  const objects = (Array.isArray(items) ? items : [given]) as readonly KubeObject[]
  return {
    kind: 'Table',
    apiVersion: 'meta.k8s.io/v1',
    metadata: Array.isArray(items) ? at(given, 'metadata') : { resourceVersion: at(given, 'metadata.resourceVersion') },
    columnDefinitions: [
      { name: 'Name', type: 'string', format: 'name', description: '', priority: 0 },
      ...columns.map(({ name, type, priority }) => ({ name, type, format: '', description: '', priority })),
    ],
    // JSON turns missing cells into null.
    rows: objects.map((object) => ({
      cells: [object.metadata.name, ...columns.map(({ cellOf }) => cellOf(object))],
      object: { kind: 'PartialObjectMetadata', apiVersion: 'meta.k8s.io/v1', metadata: object.metadata },
    })),
  }
}
