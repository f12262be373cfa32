/** The first dashboard: the rooms, the VMs and the fences, on one screen. */
import * as common from '@grafana/grafana-foundation-sdk/common'
import * as dashboard from '@grafana/grafana-foundation-sdk/dashboard'
import * as prometheus from '@grafana/grafana-foundation-sdk/prometheus'
import * as stat from '@grafana/grafana-foundation-sdk/stat'
import * as timeline from '@grafana/grafana-foundation-sdk/statetimeline'
import * as table from '@grafana/grafana-foundation-sdk/table'
import { datasource, metric, newDashboard, query, states, withIds } from './parts.ts'

const statPanel = (title: string, description: string, expr: string, legend = ''): stat.PanelBuilder =>
  new stat.PanelBuilder()
    .title(title)
    .description(description)
    .datasource(datasource)
    .height(4)
    .targets(withIds([query(expr, legend).instant()]))
    .reduceOptions(new common.ReduceDataOptionsBuilder().calcs(['lastNotNull']))
    .colorMode(common.BigValueColorMode.Background)
    .graphMode(common.BigValueGraphMode.None)
    .textMode(legend === '' ? common.BigValueTextMode.Value : common.BigValueTextMode.ValueAndName)
    .noValue('unknown')

/** Without data the panel is grey, so that a missing agent never looks healthy. */
const alarming = (color: string): dashboard.ThresholdsConfigBuilder =>
  new dashboard.ThresholdsConfigBuilder().mode(dashboard.ThresholdsMode.Absolute).steps([
    { value: -1, color: 'gray' },
    { value: 0, color: 'green' },
    { value: 1, color },
  ])

/** @param columns by field, in order. The value of the second query is the field `Value #B`. */
function tablePanel(
  title: string,
  description: string,
  exprs: readonly string[],
  columns: Readonly<Record<string, readonly [name: string, unit?: string]>>,
) {
  const fields = Object.entries(columns)
  const panel = new table.PanelBuilder()
    .title(title)
    .description(description)
    .datasource(datasource)
    .noValue('-')
    .targets(withIds(exprs.map((expr) => query(expr).instant().format(prometheus.PromQueryFormat.Table))))
    .withTransformation({ id: 'merge', options: {} })
    .withTransformation({ id: 'filterFieldsByName', options: { include: { names: Object.keys(columns) } } })
    .withTransformation({
      id: 'organize',
      options: {
        indexByName: Object.fromEntries(fields.map(([field], index) => [field, index])),
        renameByName: Object.fromEntries(fields.map(([field, [name]]) => [field, name])),
      },
    })
  for (const [, [name, unit]] of fields) if (unit !== undefined) panel.overrideByName(name, [{ id: 'unit', value: unit }])
  return panel
}

const members = metric('member_state')
const stoppedRooms = `min by (room) (${members}) >= 2`
const vmsOfFence = (state: string): string => `max by (fence) (${metric('fence_vms', `state="${state}"`)})`

const summary = (): readonly stat.PanelBuilder[] => [
  statPanel(
    'Rooms',
    'A room runs in part if some of its nodes are fenced or in maintenance.',
    `${stoppedRooms} or max by (room) (${members}) >= bool 2`,
    '{{room}}',
  )
    .span(8)
    .mappings(states(['runs', 'green'], ['runs in part', 'yellow'], ['in maintenance', 'blue'], ['FENCED', 'red'])),
  statPanel(
    'May it be lost now?',
    'Only rooms that run. `roomfence status` gives the reasons.',
    `min by (room) (${metric('room_survivable')}) unless on (room) ${stoppedRooms}`,
    '{{room}}',
  )
    .span(8)
    .mappings(states(['no', 'orange'], ['yes', 'green'])),
  statPanel('VMs down', 'VMs that ran before a fence, do not run now, and need an operator.', `max(${metric('vms_down')})`)
    .span(4)
    .thresholds(alarming('red')),
  statPanel(
    'VMs not protected',
    'VMs that would stay down if their room were lost. It is unknown while only one room runs.',
    `sum(max by (room) (${metric('vm_protection', 'state="unprotected"')}))`,
  )
    .span(4)
    .thresholds(alarming('orange')),
]

const fences = (): table.PanelBuilder =>
  tablePanel(
    'Fences',
    'The last 20 fences. Downtime counts from the last sign of life. `roomfence explain FENCE` lists every VM.',
    [
      `1000 * max by (fence, subject, cause) (${metric('fence_start_timestamp_seconds')})`,
      vmsOfFence('running'),
      vmsOfFence('down'),
      vmsOfFence('off'),
      `max by (fence) (${metric('fence_longest_downtime_seconds')})`,
      `1000 * max by (fence, operator) (${metric('fence_end_timestamp_seconds')})`,
    ],
    {
      'Value #A': ['Start', 'dateTimeAsIso'],
      fence: ['Fence'],
      subject: ['Room or nodes'],
      cause: ['Cause'],
      'Value #B': ['VMs restarted'],
      'Value #C': ['VMs down'],
      'Value #D': ['VMs off'],
      'Value #E': ['Longest downtime', 's'],
      'Value #F': ['Un-fenced', 'dateTimeAsIso'],
      operator: ['By'],
    },
  ).sortBy([new common.TableSortByFieldStateBuilder().displayName('Start').desc(true)])

const down = (): table.PanelBuilder =>
  tablePanel(
    'VMs that have not returned',
    'At most 50, those that are down first. `roomfence status` has the full reasons.',
    [`time() - max by (vm, state, reason, fence) (${metric('vm_down_since_timestamp_seconds')})`],
    { vm: ['VM'], state: ['State'], reason: ['Reason'], Value: ['Downtime', 's'], fence: ['Fence'] },
  )

const unprotected = (): table.PanelBuilder =>
  tablePanel(
    'VMs that would stay down',
    'At most 50. `roomfence drill ROOM` has the full reasons.',
    [`max by (vm, room, reason) (${metric('vm_unprotected')})`],
    { vm: ['VM'], room: ['Room'], reason: ['Reason'] },
  )

const nodes = (): timeline.PanelBuilder =>
  new timeline.PanelBuilder()
    .title('Nodes')
    .description('The state of each node in the membership. A gap means that no coordinator was scraped.')
    .datasource(datasource)
    .targets(withIds([query(`max by (room, member) (${members})`, '{{room}} {{member}}').range()]))
    .mergeValues(true)
    .mappings(states(['votes', 'green'], ['no vote yet', 'yellow'], ['in maintenance', 'blue'], ['fenced', 'red']))

export function fencesDashboard(): dashboard.Dashboard {
  const panels = [
    ...summary(),
    fences().span(24).height(6),
    down().span(12).height(5),
    unprotected().span(12).height(5),
    nodes().span(24).height(7),
  ]
  return panels.reduce((board, panel, index) => board.withPanel(panel.id(index + 1)), newDashboard('roomfence', 'roomfence')).build()
}
