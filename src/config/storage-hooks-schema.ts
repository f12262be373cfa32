/** The configuration of storage hooks and of arrays that choose a room themselves. Pure. */
import * as z from 'zod/mini'
import { field, group, milliseconds, optionalFile } from './fields.ts'

const HOOK = /^(?:https:\/\/[^/@\s]+(?:\/[^#\s]*)?|\/[^\0]+)$/
/** The value of a label. */
const ROOM = /^[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$/

export const storageHooks = group(
  {
    byDriver: field(
      z._default(z.record(z.string(), z.string().check(z.regex(HOOK))), {}),
      'For each CSI driver, the hook that reports whether a volume has the newest data (docs/storage-hooks.md).',
      'a mapping of driver name to an https:// address, or to the absolute path of a program',
    ),
    preferredRooms: field(
      z._default(z.record(z.string(), z.string().check(z.regex(ROOM))), {}),
      'The room of the site that an array with Metro volumes prefers, by CSI driver; `none` for a storage that prefers none. `roomfence check` compares it with the preferred room of `roomfence init`.',
      'a mapping of driver name to a room, or to none',
    ),
    caFile: optionalFile('Authority for the certificates of those addresses. Default: those that Node.js has.'),
    timeoutMs: milliseconds(5000, 'The timeout of one call to a hook.', 100, 60_000),
  },
  'Storage hooks.',
)
