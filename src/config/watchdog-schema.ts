/** The configuration of the watchdog. Pure. */
import * as z from 'zod/mini'
import { field, fileOr, optionalFile } from './fields.ts'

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
