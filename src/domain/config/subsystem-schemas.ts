/** The configuration of the watchdog, the datastore and the storage plug-ins. Pure. */
import * as z from 'zod/mini'
import { field, fileOr, group, milliseconds, optionalFile } from './fields.ts'

// The configuration of the watchdog. Pure.

export const watchdog = field(
  z._default(
    z.discriminatedUnion('kind', [
      field(z.strictObject({ kind: z.literal('none') }), 'No watchdog: no `timed` proof for this node.', 'only kind'),
      field(
        z.strictObject({
          kind: z.literal('device'),
          device: fileOr('/dev/watchdog0', 'The watchdog device. It must be the one that `timeoutFile` describes.'),
          timeoutFile: fileOr(
            '/sys/class/watchdog/watchdog0/timeout',
            'The file with the timeout in seconds. The identity, device number and state are read from the same directory.',
          ),
          nowayoutFile: optionalFile('The file that shows whether the watchdog can be stopped (`/sys/class/watchdog/watchdog0/nowayout`).'),
          timeoutSeconds: field(
            z.exactOptional(z.int().check(z.minimum(1), z.maximum(3_600))),
            'Given to the driver by `wdctl` before the device is opened, and read back afterwards. Default: what the driver has.',
            'whole seconds from 1 to 3600',
          ),
          inGuest: field(
            z._default(z.enum(['refuse', 'allow']), 'refuse'),
            'Whether the watchdog of a virtual machine counts. A hypervisor that pauses the machine, as for a snapshot, stops its watchdog as well: `allow` it where that never happens.',
            'refuse or allow',
          ),
        }),
        'A kernel watchdog.',
        'a mapping of the fields listed for it',
      ),
    ]),
    { kind: 'none' },
  ),
  'The timer that resets this node when the agent no longer pets it.',
  'a mapping with kind: none or kind: device',
)

// The configuration of the API server's datastore, where it has one instance in each room. Pure.

const instances = field(
  z.record(z.string(), z.string().check(z.regex(/^[A-Za-z_][\w.-]{0,62}$/))),
  'The two nodes with an instance, one in each room, each with its `application_name`.',
  'a mapping of node name to name',
)
const onPromotion = field(
  z._default(z.array(z.string().check(z.minLength(1))), []),
  'Stops kine on the promoted node, where its connections to the lost room would hang. Something else must restart it.',
  'a list of the program and its arguments',
)
const onOld = field(
  z._default(z.array(z.string().check(z.minLength(1))), []),
  'Rebuilds the instance on this node as a standby, while the other one takes writes. It runs for an old primary, and for a standby whose WAL is gone. It may take an hour, and is repeated after a minute if needed. Without it, an operator rebuilds the instance.',
  'a list of the program and its arguments',
)
const lookEveryMs = milliseconds(1000, 'The interval between reads of the instance.', 100, 5_000)
const mayGiveUpMs = milliseconds(
  0,
  'With asynchronous replication: how much write time a promotion without an operator may lose. Above 0, a node without a permit is reset if it cannot close its instance.',
  0,
)

export const datastore = field(
  z._default(
    z.discriminatedUnion('kind', [
      field(z.strictObject({ kind: z.literal('none') }), 'roomfence leaves it alone.', 'only kind'),
      field(
        z.strictObject({
          kind: z.literal('postgres'),
          instances,
          connectionFile: fileOr(
            '/var/lib/roomfence/datastore.connection',
            'Holds `postgres://USER:PASSWORD@127.0.0.1:5432/DATABASE`: this node’s instance alone, with the database of kine, and a user that acts as its role.',
          ),
          onPromotion,
          onOld,
          lookEveryMs,
          mayGiveUpMs,
        }),
        'PostgreSQL behind kine, replicated from one room to the other.',
        'a mapping of the fields listed for it',
      ),
      field(
        z.strictObject({
          kind: z.literal('command'),
          instances,
          program: field(
            z.array(z.string().check(z.minLength(1))).check(z.minLength(1)),
            'The program of `kind: command` (docs/protocol/datastore.md, "Another datastore").',
            'a list of the program and its arguments',
          ),
          onPromotion,
          onOld,
          lookEveryMs,
          mayGiveUpMs,
        }),
        'Another datastore, by a program of yours.',
        'a mapping of the fields listed for it',
      ),
    ]),
    { kind: 'none' },
  ),
  'The API server’s datastore with one instance in each room, and its takeover when a room is lost.',
  'a mapping with kind: none, kind: postgres or kind: command',
)

// The configuration of storage systems that can block fenced nodes. Pure.

export const networkFence = group(
  {
    classes: field(
      z._default(z.record(z.string(), z.string().check(z.regex(/^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/))), {}),
      'The NetworkFenceClass of each CSI driver whose storage can block fenced nodes.',
      'a mapping of driver name to the name of a NetworkFenceClass',
    ),
  },
  'Storage that refuses fenced nodes, as a proof.',
)

// The configuration of storage hooks and of arrays that choose a room themselves. Pure.

const HOOK = /^(?:https:\/\/[^/@\s]+(?:\/[^#\s]*)?|\/[^\0]+)$/
/** The value of a label. */
const ROOM = /^[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$/

export const storageHooks = group(
  {
    byDriver: field(
      z._default(z.record(z.string(), z.string().check(z.regex(HOOK))), {}),
      'For each CSI driver, the hook that reports whether a volume has the newest data.',
      'a mapping of driver name to an https:// address, or to the absolute path of a program',
    ),
    preferredRooms: field(
      z._default(z.record(z.string(), z.string().check(z.regex(ROOM))), {}),
      'The room that each array with Metro volumes prefers. `roomfence check` compares it with the preferred room.',
      'a mapping of driver name to a room, or to none',
    ),
    caFile: optionalFile('Authority for the certificates of those addresses. Default: those that Node.js has.'),
    timeoutMs: milliseconds(5000, 'The timeout of one call to a hook.', 100, 60_000),
  },
  'Storage other than DRBD (docs/integrations/storage-hooks.md).',
)
