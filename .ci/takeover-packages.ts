/** Installs PostgreSQL and HAProxy for test:takeover. Ends with 0: they are there; with 3: they cannot be had on this machine, and prints why. */
import { existsSync } from 'node:fs'
import { POSTGRES_PROGRAMS } from '../test/e2e/takeover/postgres.ts'
import { install } from './install.ts'

const areThere = (): boolean => existsSync(POSTGRES_PROGRAMS) && existsSync('/usr/sbin/haproxy')
const packages = ['postgresql', 'haproxy']
const failure = areThere() || process.getuid?.() !== 0 ? undefined : install(packages)
if (!areThere()) {
  const command = `apt-get install --no-install-recommends ${packages.join(' ')}`
  process.stdout.write(`the tests of the datastore need PostgreSQL and HAProxy: ${command}\n${failure ?? ''}\n`)
  process.exitCode = 3
}
