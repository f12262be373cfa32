/** Installs the packages of test:nodes. Exits with 3, and prints why, if the nodes cannot run on this machine. */
import { missing, missingNodePackages } from '../test/e2e/nodes/machine-needs.ts'
import { install } from './install.ts'

const packages = process.getuid?.() === 0 ? missingNodePackages() : []
const failure = packages.length === 0 ? undefined : install(packages)
const reason = missing()
if (reason !== undefined) {
  process.stdout.write(`${reason}\n${failure ?? ''}\n`)
  process.exitCode = 3
}
