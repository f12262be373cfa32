/** `npm run bench -- failover`: how long workloads of a dead room stay away with roomfence, with the taint alone, with Kubernetes alone, in one run. */
import { watchdogSeconds } from '../../e2e/cluster/roomfence.ts'
import { stretched } from '../../support/timing.ts'
import { lookAtMachine } from '../measured-on.ts'
import { DEPLOYMENT_PODS, NODES_PER_ROOM, startBed, STATEFUL_PODS } from './bench-bed.ts'
import type { FailoverBenchOptions } from './options.ts'
import { type MeasuredRound, runRound, versionsOf } from './rounds.ts'
import { besideFloor, faults, remarks, table, titles } from './bench-table.ts'

const print = (line: string): void => void process.stdout.write(`${line}\n`)

const settings = (options: FailoverBenchOptions, versions: string, machine: string): readonly string[] => [
  `command: npm run bench -- failover --rounds ${options.rounds.join(',')} --vms ${options.vms}${options.waveSize === undefined ? '' : ` --wave-size ${options.waveSize}`} --cap-minutes ${options.capMinutes}`,
  machine,
  `cluster: ${versions}; real etcd, kube-apiserver, controller-manager, scheduler, virt-controller, virt-api with their default flags;`,
  '         simulated: kubelets (pod start 1 s, Lease every 10 s), virt-handlers (guest boot 1 s), CSI attacher (0.3 s); no guest, no DRBD',
  `workloads in the room that dies (${NODES_PER_ROOM} of ${NODES_PER_ROOM * 2} nodes): ${options.vms} VMs runStrategy Always with an RWX disk,`,
  `         a StatefulSet of ${STATEFUL_PODS} pods with an RWO volume each, a Deployment of ${DEPLOYMENT_PODS} pods`,
  `roomfence: the bundle that the image runs, default times, watchdog ${watchdogSeconds} s, clockRateError 0.001, bundled witness; time factor ${stretched(1)}`,
]

/** @returns the exit code: 0; 1 when something ran twice or roomfence was not finished. */
export const benchFailover = async (options: FailoverBenchOptions): Promise<number> => {
  const machine = lookAtMachine()
  print('starting the control plane (half a minute; the first time the programs are built, ten minutes)')
  const bed = await startBed(print)
  const observed: MeasuredRound[] = []
  let versions = ''
  try {
    versions = await versionsOf(bed)
    for (const [index, round] of options.rounds.entries()) {
      print(`round ${index + 1} of ${options.rounds.length}: ${titles[round]}`)
      observed.push(await runRound(bed, round, options, print))
      if (index + 1 < options.rounds.length) {
        print('  restoring the cluster')
        await bed.restore(`bench-${round}`)
      }
    }
  } finally {
    await bed.stop()
  }
  print('')
  for (const line of settings(options, versions, machine())) print(line)
  print('\nseconds since the power loss; ordered: the old pod is gone; running: another instance runs (VMI Running, pod Ready)')
  print('of roomfence: median running again, compared with roomfence in this run; > is: not so long as it was watched\n')
  for (const line of table(observed)) print(line)
  for (const { round, notes } of observed) print(`${titles[round]}:\n  ${notes.join('\n  ')}`)
  for (const line of [...besideFloor(observed), ...remarks(observed)]) print(line)
  const wrong = faults(observed)
  for (const line of wrong) process.stderr.write(`WRONG: ${line}\n`)
  return wrong.length === 0 ? 0 : 1
}
