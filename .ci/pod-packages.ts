/** Installs the packages that the tests of the pod need. Ends with 0: they can run; with 3: they cannot on this machine, and prints why. */
import { missingPackages, needed } from '../test/e2e/pod/requirements.ts'
import { install } from './install.ts'

const missing = process.getuid?.() === 0 ? missingPackages() : []
const failure = missing.length === 0 ? undefined : install(missing)
const reason = needed()
if (reason !== undefined) {
  process.stdout.write(`${[reason, failure].filter((text) => text !== undefined).join('\n')}\n`)
  process.exitCode = 3
}
