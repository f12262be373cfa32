/** Installs roomfence by typing the commands of docs/install.md. */
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import { defaultTimings } from '../../../src/protocol/timings.ts'
import { root } from '../../pod/image/inputs.ts'
import { allBlocks } from '../../support/page-blocks.ts'
import { stretched } from '../../support/timing.ts'
import type { Lab } from './real-nodes.ts'

const PAGE = 'docs/install.md'
const SOFTDOG = '/var/lib/roomfence/softdog'
const STRETCHED = ['heartbeatMs', 'permitMs', 'detectMs', 'arbitrationDelayMs', 'killMs', 'lingerMs', 'attemptMs', 'lateMs'] as const

/** What these nodes need beyond the page. Without ROOMFENCE_TIME_FACTOR, all timings are the defaults. */
const config = {
  watchdog: { device: '/host/dev/watchdog1', timeoutFile: `${SOFTDOG}/timeout`, nowayoutFile: `${SOFTDOG}/nowayout`, inGuest: 'allow' },
  // The scenarios follow each other immediately.
  failover: { unfenceBackoffMs: 0 },
  timings: Object.fromEntries(STRETCHED.map((name) => [name, stretched(defaultTimings[name])])),
  // No node has an instance, but hosts get a host agent only where a datastore is configured.
  datastore: { kind: 'command', instances: { 'database-1': 'one', 'database-2': 'two' }, program: ['false'] },
}

function blockWith(part: string): string {
  const block = allBlocks(PAGE, readFileSync(join(root, PAGE), 'utf8')).find(({ text }) => text.includes(part))
  if (block === undefined) throw new Error(`${PAGE} has no block with "${part}"`)
  return block.text
}

export async function installByPage({ cluster, workstation: { folder, type } }: Lab): Promise<void> {
  symlinkSync(join(root, 'deploy'), join(folder, 'deploy'))
  await type(blockWith('openssl req'))
  const shipped = parse(readFileSync(join(root, 'deploy/witness/witness.yaml'), 'utf8')) as object
  const own = { tlsCertFile: 'tls.crt', tlsKeyFile: 'tls.key', tokenFile: 'token', stateDirectory: 'witness' }
  const paths = Object.fromEntries(Object.entries(own).map(([name, file]) => [name, join(folder, file)]))
  writeFileSync(join(folder, 'witness.yaml'), stringify({ ...shipped, ...paths }))
  const args = [join(root, 'src/cli/main.ts'), 'witness', '--config', join(folder, 'witness.yaml')]
  cluster.keeper.start({ name: 'witness', command: process.execPath, args })
  await type(blockWith('cp tls.crt ca.crt'))
  const values = { image: { repository: 'registry.example.com/roomfence' }, bootGuard: { enabled: true }, config }
  writeFileSync(join(folder, 'values.yaml'), stringify(values))
  await type(blockWith('helm install'))
}
