/** The witness's configuration. docs/reference/configuration.md is generated from it. Pure. */
import * as z from 'zod/mini'
import { file, fileOr, type Frozen, group, hostOr, oneOf, portOr } from './fields.ts'

export const witnessSchema = z.strictObject({
  listen: group(
    {
      host: hostOr('::', 'Address to listen on.'),
      port: portOr(9811, 'TCP port to listen on.'),
    },
    'Where agents reach the witness.',
  ),
  tlsCertFile: file('Certificate (chain) of the witness, PEM. Read again when it changes.'),
  tlsKeyFile: file('Private key of the certificate, PEM.'),
  tokenFile: file('The bearer token that agents must show: at least 16 characters. Read again when it changes.'),
  stateDirectory: fileOr(
    '/var/lib/roomfence-witness',
    'The register. It must be on a local disk. Never share it or restore it from a backup.',
  ),
  log: group(
    { level: oneOf(['trace', 'debug', 'info', 'warn', 'error', 'fatal'], 'info', 'The lowest level that is logged.') },
    'Logs, JSON lines on stdout.',
  ),
})

export type WitnessConfiguration = Frozen<z.output<typeof witnessSchema>>
