/** The configuration of storage systems that can block fenced nodes. Pure. */
import * as z from 'zod/mini'
import { field, group } from './fields.ts'

export const networkFence = group(
  {
    classes: field(
      z._default(z.record(z.string(), z.string().check(z.regex(/^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/))), {}),
      'CSI drivers whose storage is closed to fenced nodes, each with its NetworkFenceClass of CSI-Addons: docs/network-fence.md.',
      'a mapping of driver name to the name of a NetworkFenceClass',
    ),
  },
  'Storage that refuses fenced nodes, as a proof.',
)
