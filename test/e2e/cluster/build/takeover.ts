/** Builds kine and kubeadm before the tests of the datastore, and says where they are. */
import { kineProgram, kubeadmProgram } from './programs.ts'

try {
  process.stdout.write(`${await kineProgram()}\n${await kubeadmProgram()}\n`)
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`)
  process.exitCode = 1
}
