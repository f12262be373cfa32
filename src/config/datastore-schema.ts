/** The configuration of the API server's datastore, where it has one instance in each room. Pure. */
import * as z from 'zod/mini'
import { field, fileOr, milliseconds } from './fields.ts'

const instances = field(
  z.record(z.string(), z.string().check(z.regex(/^[A-Za-z_][\w.-]{0,62}$/))),
  'The two nodes with an instance, one in each room, each with the name by which its instance follows the other one (`application_name`).',
  'a mapping of node name to name',
)
const onPromotion = field(
  z._default(z.array(z.string().check(z.minLength(1))), []),
  'Run on the node whose instance was promoted, to end kine there: its connections to the lost room would hang for long. It must be started again by itself.',
  'a list of strings: the program and its arguments',
)
const onOld = field(
  z._default(z.array(z.string().check(z.minLength(1))), []),
  'Rebuilds the instance on this node as a standby, while the other one takes writes. It runs for an old primary, and for a standby whose WAL is gone. It may take an hour, and is repeated after a minute if needed. Without it, an operator rebuilds the instance.',
  'a list of strings: the program and its arguments',
)
const lookEveryMs = milliseconds(1000, 'The instance is looked at this often.', 100, 5_000)
const mayGiveUpMs = milliseconds(
  0,
  'With asynchronous replication: how much write time may be lost when the standby is promoted without an operator. Above 0 a node without a permit is reset where it cannot close its instance (docs/protocol/datastore.md, "Asynchronous replication").',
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
            'Called with one word more: `read`, `promote`, `release`, `lock`, `pause`, `close` or `open` (docs/protocol/datastore.md).',
            'a list of strings: the program and its arguments',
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
