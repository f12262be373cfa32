/** The agent's configuration, with units and defaults. docs/reference/configuration.md is generated from it. Pure. */
import * as z from 'zod/mini'
import type { Timings } from '../../consensus/protocol/timings.ts'
import {
  deprecated,
  field,
  file,
  fileOr,
  type Frozen,
  group,
  host,
  hostOr,
  milliseconds,
  optionalMilliseconds,
  name,
  nameOr,
  oneOf,
  optionalFile,
  pathName,
  port,
  portOr,
  share,
  textOr,
  whole,
  yesOrNo,
} from './fields.ts'
import { power } from './power-schema.ts'
import { datastore, networkFence, storageHooks, watchdog } from './subsystem-schemas.ts'
import { rollbackWindowMs, timings } from './timings-schema.ts'

const controlPlaneRooms = (instance: string) =>
  field(
    z._default(z.array(z.string().check(z.minLength(1))), []),
    `The room of each ${instance}, or \`outside\`, for reports only. Empty: read from the cluster.`,
    'a list of strings',
  )

const heartbeatPath = field(
  z.strictObject({
    name: pathName('Name of the path (`node`, `storage`). It must be the same on every node.'),
    listenHost: hostOr('::', 'Local address to listen on for heartbeats. `::` accepts both IPv4 and IPv6.'),
    listenPort: port('UDP port to listen on.'),
    advertiseHost: field(
      z.exactOptional(z.string().check(z.minLength(1), z.maxLength(253))),
      'The address that peers use. Default: `listenHost`, unless that is a wildcard.',
      'an IP address or host name',
    ),
    advertisePort: field(
      z.exactOptional(z.int().check(z.minimum(1), z.maximum(65_535))),
      'The port that peers use. Default: `listenPort`.',
      'a port number from 1 to 65535',
    ),
  }),
  'One heartbeat path.',
  'a mapping of the fields listed for it',
)

const peerAddress = field(
  z.strictObject({
    path: pathName('Name of the path.'),
    host: host('Address of the peer on this path.'),
    port: port('UDP port of the peer on this path.'),
  }),
  'One address of a peer.',
  'a mapping of the fields listed for it',
)

const keys = field(
  z.strictObject({
    file: file(
      'The key that authenticates heartbeats: at least 32 bytes, the same on every node, not readable by others. Read again when it changes.',
    ),
    previousFile: optionalFile('The previous key, accepted during a key rotation.'),
  }),
  'Authentication of heartbeats.',
  'a mapping of the fields listed for it',
)

const witness = field(
  z._default(
    z.discriminatedUnion('kind', [
      field(z.strictObject({ kind: z.literal('none') }), 'No witness: the preferred room of the membership wins a tie.', 'only kind'),
      field(
        z.strictObject({
          kind: z.literal('http'),
          url: field(
            z.string().check(z.regex(/^https:\/\/[^/@\s]+(?:\/[^?#\s]*)?$/)),
            'Address of the bundled witness, `https://host:port`.',
            'an https:// address without user name, password, query or fragment',
          ),
          caFile: file('The certificate authority that signed the witness’s certificate, PEM.'),
          tokenFile: file('The bearer token of the witness. Read again when it changes.'),
          timeoutMs: milliseconds(1000, 'How long one call to the witness may take.', 50, 60_000),
        }),
        'The bundled witness over HTTPS.',
        'a mapping of the fields listed for it',
      ),
    ]),
    { kind: 'none' },
  ),
  'The third vote, outside both rooms.',
  'a mapping with kind: none or kind: http',
)

const command = (text: string) =>
  field(z._default(z.array(z.string().check(z.minLength(1))), []), text, 'a list of the program and its arguments')

const LOCAL_DRIVERS: readonly string[] = [
  'csi.cert-manager.io',
  'csi.spiffe.io',
  'hostpath.csi.k8s.io',
  'kubevirt.io.hostpath-provisioner',
  'local.csi.openebs.io',
  'secrets-store.csi.k8s.io',
  'spiffe.csi.cert-manager.io',
  'topolvm.cybozu.com',
  'topolvm.io',
  'zfs.csi.openebs.io',
]

const containment = group(
  {
    form: oneOf(
      ['cgroup', 'processGroup'],
      'cgroup',
      'How workloads are paused and killed: cgroup v2 (`cgroup.freeze`, `cgroup.kill`) or signals to process groups.',
    ),
    kubeletDirectory: fileOr(
      '/var/lib/kubelet',
      'The kubelet’s root directory, where the pods to contain are found without the API server.',
    ),
    cgroupRoot: fileOr('/sys/fs/cgroup', 'Where cgroup v2 is mounted.'),
    podUid: textOr(
      /^(?:[A-Za-z0-9][A-Za-z0-9-]{0,63})?$/,
      '',
      'The agent’s own pod (`metadata.uid` by the downward API). If empty, the agent looks for the pod that contains its process. An agent that cannot find its pod verifies no pause or kill.',
      'a uid, or empty',
    ),
    unmountGraceMs: optionalMilliseconds(
      'A node without a permit resets itself after this time if a shared volume other than DRBD is still open. Its timed proof takes that much longer. Default: 20000, or 240000 if all VMs are on DRBD in freeze mode.',
      5000,
    ),
    localDrivers: field(
      z._default(z.array(z.string().check(z.minLength(1))), [...LOCAL_DRIVERS]),
      'CSI drivers whose volumes no other node can ever write: secrets, certificates, disks of the node. Volumes of all other drivers count as shared. A list replaces the default.',
      'a list of driver names',
    ),
    rebootMethod: oneOf(
      ['sysrq', 'command', 'none'],
      'sysrq',
      'How a node that cannot be contained is rebooted; `none` leaves it to the watchdog.',
    ),
    rebootCommand: command('The command of `rebootMethod: command`.'),
  },
  'How this node stops its workloads.',
)

const drbd = group(
  {
    program: textOr(/^(?:\/[^\0]*|[A-Za-z0-9_-]+)$/, 'drbdsetup', 'The drbdsetup program.', 'a program name, or an absolute path'),
    procDrbd: fileOr('/proc/drbd', 'The file with the kernel module’s version. If it is missing, the node has no DRBD.'),
    hostProc: fileOr(
      '/host/proc',
      'The host’s /proc. The agent finds the network namespace of DRBD’s connections there, and KubeVirt’s ghost records.',
    ),
    nft: textOr(
      /^(?:\/[^\0]*|[A-Za-z0-9_-]+)$/,
      'nft',
      'The nft program, which blocks the DRBD traffic of fenced peers.',
      'a program name, an absolute path, or off',
    ),
    usermodeHelperFile: fileOr(
      '/sys/module/drbd/parameters/usermode_helper',
      'The file that names the module’s fence helper. Freeze mode needs `disabled`.',
    ),
    readEveryMs: milliseconds(1000, 'The interval between reads of DRBD’s state.', 50),
    peerNames: field(
      z._default(z.record(z.string(), z.string().check(z.minLength(1), z.maxLength(253))), {}),
      'Maps DRBD peer names to Node names where they differ. A peer that matches no Node blocks its volumes after a fence.',
      'a mapping of strings',
    ),
    repair: yesOrNo(true, 'Whether this agent overwrites a suspect replica from its own current one. Without that, an operator must.'),
    staleReads: oneOf(['wait', 'allow'], 'wait', 'Whether a fence waits until the lost room’s guests can no longer read old contents.'),
  },
  'DRBD on this node.',
)

const podSelector = field(
  z.strictObject({
    namespace: field(z.exactOptional(z.string().check(z.minLength(1))), 'Namespace of the pods. Default: every namespace.', 'a namespace'),
    labels: field(
      z.record(z.string(), z.string()),
      'Labels that a pod must all have; an empty value means any value.',
      'a mapping of label to value, both strings',
    ),
  }),
  'Pods, by namespace and labels.',
  'a mapping of the fields listed for it',
)

const CONTROL_PODS: readonly z.output<typeof podSelector>[] = [
  { labels: { 'kubevirt.io': 'virt-api' } },
  { labels: { 'kubevirt.io': 'virt-controller' } },
  { labels: { 'app.kubernetes.io/component': 'linstor-csi-controller' } },
  { labels: { 'app.kubernetes.io/component': 'linstor-controller' } },
  { labels: { app: 'csi-controller' } },
  { namespace: 'kube-system', labels: { 'k8s-app': 'kube-dns' } },
  { labels: { 'roomfence.io/control': '' } },
]

const failover = group(
  {
    controlPods: field(
      z._default(z.array(podSelector), [...CONTROL_PODS]),
      'Pods that the recovery depends on. They are moved first, in this order. VMs never match; they are ordered by `roomfence.io/priority`.',
      'a list of {namespace, labels}',
    ),
    drbdDrivers: field(
      z._default(z.array(z.string().check(z.minLength(1))), ['linstor.csi.linbit.com']),
      'CSI drivers whose volumes are DRBD resources of the same name as the volume handle.',
      'a list of driver names',
    ),
    compatibleSchedulers: field(
      z._default(z.array(z.string().check(z.minLength(1))), []),
      'Schedulers that keep the rules of the default one, such as `linstor-scheduler`. Whether the pods of any other would find a node is unknown. It changes reports only.',
      'a list of scheduler names',
    ),
    waveSize: whole(20, 'How many VMs are restarted at once, highest priority first.', 1, 1000),
    waveReadinessGate: yesOrNo(
      false,
      'Whether a wave ends where the priority changes, and the next one waits until its VMs are Ready, at most for `waveReadyMs`.',
    ),
    waveReadyMs: milliseconds(120_000, 'The longest wait for a wave.', 1000),
    onceVms: oneOf(
      ['leave', 'restart'],
      'leave',
      'VMs with runStrategy Once: left as they failed, or started again by deleting the failed instance.',
    ),
    skipStartBackoff: yesOrNo(
      true,
      'Whether a VM that was starting when its node died is spared KubeVirt’s back-off of 10 s to 5 min, once.',
    ),
    touchAfterMs: milliseconds(
      5000,
      'When to annotate an instance that is still Running without a pod, so that virt-controller reconciles it. The delay doubles each time. While virt-controller ends other instances, the first delay is up to 12 times as long.',
      100,
    ),
    startSafetyNetMs: milliseconds(15_000, 'When to start a RerunOnFailure VM that has neither an instance nor a queued start.', 100),
    vmDeadlineMs: milliseconds(600_000, 'A VM that is not running after this time is reported as failed.', 1000),
    volumeAttachmentDeadlineMs: milliseconds(60_000, 'A VolumeAttachment of a fenced node that remains for longer raises an Event.', 1000),
    flapWindowMs: milliseconds(
      21_600_000,
      'A node that is fenced again within this time is flapping, and its next un-fence is delayed.',
      1000,
      2_592_000_000,
    ),
    unfenceBackoffMs: milliseconds(
      300_000,
      'The first delay for a flapping node, counted from the fence. It doubles with each further fence.',
      0,
    ),
    rejoin: group(
      {
        nodes: oneOf(['automatic', 'manual'], 'automatic', 'How a single fenced node is un-fenced.'),
        rooms: oneOf(['automatic', 'manual'], 'manual', 'How the nodes of a lost room are un-fenced.'),
      },
      'Which nodes are un-fenced without an operator.',
    ),
    rejoinAfterMs: optionalMilliseconds(
      'How long a fenced node must be reachable, with its workloads killed, before an automatic un-fence. Default: 60000, and no wait after an orderly shutdown.',
      1000,
    ),
    unfenceBackoffMaxMs: milliseconds(
      3_600_000,
      'The longest delay for a flapping node. `force` in the request overrides it.',
      0,
      86_400_000,
    ),
    maxConcurrency: whole(24, 'The limit of concurrent calls to the API server.', 1, 500),
    lookEveryMs: milliseconds(5000, 'The longest interval between two checks of the cluster during a failover.', 100),
    events: yesOrNo(true, 'Whether Kubernetes Events are written.'),
    capacityEveryMs: milliseconds(
      300_000,
      'How often the coordinator checks that each room has capacity for the other’s pods. Each check lists all Nodes and pods.',
      1000,
    ),
    singleNodes: oneOf(
      ['on', 'off'],
      'on',
      'Whether roomfence moves the pods of a single lost node. Use `off` if another tool, such as Medik8s, does that. The node still loses its vote and its storage.',
    ),
    maxFencedShare: deprecated(
      field(
        z.exactOptional(z.number()),
        'It has no effect. Votes limit the fence of a room, and `failover.maxFencedShareOfRoom` limits fences of single nodes.',
        'a number',
      ),
    ),
    maxFencedShareOfRoom: share(
      0.5,
      'The largest share of a running room’s nodes that is fenced automatically. Further nodes need an operator’s confirmation.',
      0.01,
      1,
    ),
  },
  'Executing a fence on the cluster.',
)

const LABEL = /^(?:[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?\/)?[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$/

export const configurationSchema = z.strictObject({
  node: name('Name of this node in Kubernetes (`spec.nodeName` by the downward API).'),
  cluster: group(
    {
      namespace: nameOr('roomfence', 'Namespace of roomfence’s own objects.'),
      roomLabel: textOr(LABEL, 'topology.kubernetes.io/zone', 'The node label whose value is the room.', 'a label key'),
      apiServers: field(
        z._default(z.record(z.string(), z.string().check(z.regex(/^https:\/\/[^/]+$/))), {}),
        'The API server of each room, if each has its own. An agent prefers its own room, and avoids fenced ones. Default: that of the kubeconfig or service account.',
        'a mapping of room to `https://HOST:PORT`',
      ),
      name: textOr(/^\P{Cc}{0,100}$/u, '', 'The name of the cluster in reports. Empty: its id.', 'at most 100 printable characters'),
      controlPlane: group(
        {
          etcd: controlPlaneRooms('etcd member'),
          apiServers: controlPlaneRooms('API server'),
        },
        'Where the control plane runs, if the cluster does not show it. It changes reports only.',
      ),
      kubeconfig: textOr(/^(?:\/[^\0]*)?$/, '', 'Kubeconfig file; empty: the service account of the pod.', 'an absolute path, or empty'),
    },
    'The Kubernetes cluster.',
  ),
  paths: field(
    z.array(heartbeatPath).check(z.minLength(1), z.maxLength(4)),
    'The networks for heartbeats. Use two that share no switch.',
    'a list of 1 to 4 paths',
  ),
  peerAddresses: field(
    z._default(z.record(z.string(), z.array(peerAddress)), {}),
    'Addresses of peers by node name, instead of those in the membership.',
    'a mapping of node name to a list of {path, host, port}',
  ),
  keys,
  timings,
  rollbackWindowMs,
  witness,
  stateDirectory: fileOr('/var/lib/roomfence', 'The agent’s state. It must be on a local disk. Never share, copy or restore it.'),
  watchdog,
  containment,
  drbd,
  datastore,
  power,
  storageHooks,
  networkFence,
  bootIdFile: fileOr('/proc/sys/kernel/random/boot_id', 'The file with the kernel’s boot id.'),
  failover,
  observe: group(
    {
      host: hostOr('::', 'Address of /metrics, /healthz and /readyz.'),
      port: portOr(9810, 'Port of /metrics, /healthz and /readyz.'),
      isStatusDetailed: yesOrNo(
        false,
        'Whether /status shows more than /metrics: members, votes, proofs and names of operators. The port has no authentication.',
      ),
    },
    'Metrics and health probes.',
  ),
  log: group(
    { level: oneOf(['trace', 'debug', 'info', 'warn', 'error', 'fatal'], 'info', 'The lowest level that is logged.') },
    'Logs, JSON lines on stdout.',
  ),
  isDryRun: yesOrNo(false, 'Record what would be done, but fence and pause nothing.'),
})

export type ConfigurationFile = Frozen<z.output<typeof configurationSchema>>

/** The file with the derived timings added. */
export type Configuration = Omit<ConfigurationFile, 'timings'> & { readonly timings: Timings }
