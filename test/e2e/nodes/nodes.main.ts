/** Runs roomfence on real nodes with real VMs (docs/develop/real-nodes.md). */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { loadavg } from 'node:os'
import { Option } from 'commander'
import { createProgram, wholeNumber } from '../../../src/app/cli/options.ts'
import { controlPlanePrograms, helmProgram } from '../cluster/build/programs.ts'
import { LAUNCHER_ROOT } from './build/images.ts'
import { systemDisk } from './build/system.ts'
import { keepEvidence } from './evidence.ts'
import { SHELL_PORT } from './lab/machines.ts'
import { type Lab, startLab } from './lab/real-nodes.ts'
import { missing } from './machine-needs.ts'
import { HAS_FREEZE_MODE } from './piraeus/piraeus-folder.ts'
import { createVolumes, isInSync } from './piraeus/linstor-volumes.ts'
import { ALL_SCENARIOS, BASELINES, MAIN_SCENARIOS } from './scenarios/node-scenarios.ts'
import { installation } from './scenarios/harmless.ts'
import { inSeconds, type NodeScenario } from './scenarios/state.ts'

/** Set once the disk is built and this program runs in its own network namespace. */
const DISK = 'ROOMFENCE_NODES_DISK'
const print = (line: string): void => void process.stdout.write(`${new Date().toISOString().slice(11, 19)} ${line}\n`)
const namesOf = (scenarios: readonly NodeScenario[]): string[] => scenarios.map(({ name }) => name)

const options = createProgram('test:nodes')
  .description('install roomfence on real nodes, and run failure scenarios')
  .addOption(
    new Option('--only <scenarios...>', 'run these, in this order')
      .choices(namesOf([installation, ...ALL_SCENARIOS]))
      .default(namesOf(MAIN_SCENARIOS)),
  )
  .addOption(new Option('--all', 'run every scenario').conflicts('only'))
  .addOption(new Option('--nodes-per-room <count>', 'each node needs about one core').choices(['1', '2']).default('1'))
  .option('--rounds <count>', 'repeat the scenarios on the same nodes', wholeNumber(1, 100), 1)
  .option('--stay', 'keep the nodes up afterwards, until Ctrl-C')
  .parse()
  .opts<{ only: readonly string[]; all?: true; nodesPerRoom: string; rounds: number; stay?: true }>()

/** Stops at the first failure, because each scenario needs a healthy cluster. */
async function runScenarios(lab: Lab): Promise<void> {
  const chosen = options.all ? ALL_SCENARIOS : options.only.flatMap((wanted) => ALL_SCENARIOS.filter(({ name }) => name === wanted))
  const repeated = Array.from({ length: options.rounds }, () => chosen).flat()
  const baselines = repeated.filter((scenario) => BASELINES.includes(scenario))
  if (lab.piraeus) await createVolumes(lab, lab.piraeus.images, HAS_FREEZE_MODE)
  for (const { name, run } of [...baselines, installation, ...repeated.filter((scenario) => !baselines.includes(scenario))]) {
    print(name)
    const startedMs = performance.now()
    const result = await run(lab)
    if (lab.piraeus) await lab.until('the replicas are in sync', () => isInSync(lab.machine('a1')))
    assert.deepEqual(lab.takeDamage(), [])
    print(`PASSED ${name} in ${inSeconds(performance.now() - startedMs)} at load ${loadavg()[0]?.toFixed(1)}: ${result}`)
  }
}

async function stay({ workstation, machines }: Lab): Promise<void> {
  print(`The nodes stay up until Ctrl-C. For a shell with kubectl and Helm:
    nsenter --net --target ${process.pid} env -i ${workstation.environment.join(' ')} bash
  From there, for a root shell on a node (apt-get install netcat-openbsd):
${machines.map(({ name, address }) => `    nc ${address} ${SHELL_PORT}    # ${name}`).join('\n')}`)
  await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')])
}

async function runLab(disk: string): Promise<void> {
  const lab = await startLab(disk, Number(options.nodesPerRoom), print)
  try {
    await runScenarios(lab)
  } catch (error) {
    process.exitCode = 1
    print(`FAILED: ${String(error)}`)
    print(`logs and objects: ${await keepEvidence(lab)}`)
  }
  if (options.stay) await stay(lab)
  await lab.stop()
}

/** Everything is downloaded first, because the namespace has no route to the outside. */
async function buildAndIsolate(): Promise<void> {
  const reason = missing()
  if (reason !== undefined) throw new Error(reason)
  await controlPlanePrograms(LAUNCHER_ROOT !== '', print)
  await helmProgram()
  process.execve?.('/usr/bin/unshare', ['unshare', '--net', ...process.argv], { ...process.env, [DISK]: await systemDisk(print) })
}

function refuse(error: Error): void {
  process.stderr.write(`test:nodes cannot run here: ${error.message}\n`)
  process.exitCode = 1
}

const disk = process.env[DISK]
await (disk === undefined ? buildAndIsolate().catch(refuse) : runLab(disk))
