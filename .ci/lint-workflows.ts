/** Checks the GitHub workflows with actionlint from conda-forge. */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { condaPrograms } from '../test/e2e/cluster/build/conda.ts'

const programs = condaPrograms(['actionlint'], '1.7.12', 'run actionlint yourself')
process.exitCode = spawnSync(join(programs, 'actionlint'), [], { stdio: 'inherit' }).status ?? 1
