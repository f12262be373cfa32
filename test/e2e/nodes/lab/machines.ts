/** A node's machine: User Mode Linux, a real kernel that runs as a group of processes. */
import { createSocket } from 'node:dgram'
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { ProcessKeeper, Program } from '../../cluster/processes.ts'
import { run } from '../../pod/image/run.ts'
import { stretched } from '../../../support/timing.ts'
import { HAS_FREEZE_MODE, PIRAEUS } from '../piraeus/piraeus-folder.ts'
import type { SharedDisk } from '../vm/disks.ts'
import { every, keepPodLogs, type Reset, resetIn, watchConsole } from './machine-logs.ts'
import { API_NAME, HOST, type NodePlace } from './network.ts'

interface MachineOptions {
  readonly keeper: ProcessKeeper
  readonly places: readonly NodePlace[]
  readonly systemDisk: string
  readonly sharedDisks: readonly SharedDisk[]
  readonly kubeconfigFile: string
  /** Ends the timers of the machine. */
  readonly stopped: AbortSignal
}

export interface Machine extends NodePlace {
  readonly isOn: () => boolean
  readonly powerOn: () => void
  /** The node loses its page cache, as in a power cut. */
  readonly powerOff: () => Promise<void>
  /** The cause of each reset so far, as the kernel reported it. */
  readonly resets: readonly Reset[]
  /** Whether the shared file system is mounted, as the kernel reported it. */
  readonly hasMounted: () => boolean
  /** Stops or continues the whole machine, as a hypervisor can. */
  readonly signal: (signal: 'SIGSTOP' | 'SIGCONT') => void
  /** Runs a command as root. @throws with its output if it fails */
  readonly shell: (command: string) => Promise<string>
}

export const SHELL_PORT = 2323
const DISCARD_PORT = 9
const SUCCESS = 'the command succeeded\n'
/**
 * The journal goes to the console, so that it outlives the machine.
 * This kernel's own reboot sometimes hangs. So with `noreboot` it only ends, and the lab starts it again, as a reset line would.
 */
const KERNEL_ARGUMENTS = `mem=${PIRAEUS ? 2560 : 1536}M root=/dev/ubda rw rootflags=noinit_itable con=null con0=null,fd:1 loglevel=7
  noreboot init=/lib/systemd/systemd systemd.show_status=0 systemd.journald.forward_to_console=1`.split(/\s+/)

/** Every system call in a node switches between two processes of this host. That is much faster on one CPU. */
export const CPUS = (/Cpus_allowed_list:\s*(\S+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1] ?? '0')
  .split(',')
  .flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, index) => first + index)
  })

/** Where nodes must share a CPU, the two with the replicas do. */
const cpuOf = ({ name }: NodePlace, all: readonly NodePlace[]): number | undefined =>
  CPUS[(all.length <= CPUS.length ? all.findIndex((one) => one.name === name) : Number(name.slice(1)) - 1) % CPUS.length]

async function runOn({ name, address }: NodePlace, command: string): Promise<string> {
  const socket = connect({ host: address, port: SHELL_PORT, signal: AbortSignal.timeout(Math.round(stretched(60_000))) })
  socket.end(`(set -e\n${command}\n) </dev/null 2>&1\n[ $? = 0 ] && echo ${SUCCESS}`)
  const output = await text(socket)
  if (!output.endsWith(SUCCESS)) throw new Error(`on ${name}, "${command}" failed:\n${output}`)
  return output.slice(0, -SUCCESS.length).trim()
}

/**
 * The kernel looks at all its devices whenever one of them signals it. On a node without traffic, a write to the disk was seen to wait
 * 10 s, about until the kubelet's next packet. So the node gets a packet several times a second.
 */
export function keepAwake(address: string, stopped: AbortSignal): void {
  const socket = createSocket({ type: 'udp4', signal: stopped })
  every(200, stopped, () => socket.send('', DISCARD_PORT, address, () => {}))
}

const environmentOf = ({ name, room, address, gateway, podNetwork }: NodePlace): string => `NAME=${name}
ROOM=${room}
ADDRESS=${address}
GATEWAY=${gateway}
POD_NETWORK=${podNetwork}
CGROUP_DRIVER=${room === 'room-a' ? 'systemd' : 'cgroupfs'}
KUBELET_DIRECTORY=/var/lib/kubelet
WATCHDOG_SECONDS=${Math.ceil(stretched(HAS_FREEZE_MODE ? 30 : 5))}
`

export async function makeMachine(options: MachineOptions, node: NodePlace): Promise<Machine> {
  const { keeper, systemDisk, sharedDisks, kubeconfigFile, stopped } = options
  const { name, address, gateway } = node
  const folder = join(keeper.directory, name)
  const shared = join(folder, 'shared')
  mkdirSync(join(shared, 'pods'), { recursive: true })
  writeFileSync(join(shared, 'node.env'), environmentOf(node))
  writeFileSync(join(shared, 'hosts'), `127.0.0.1 localhost\n${address} ${name}\n${gateway} ${API_NAME}\n${HOST} witness.example.com\n`)
  copyFileSync(kubeconfigFile, join(shared, 'kubeconfig'))
  await run('cp', ['--sparse=always', '--reflink=auto', systemDisk, join(folder, 'disk')])
  // The flag "c" opens a disk without a lock.
  const disks = [join(folder, 'disk'), ...sharedDisks.map(({ file }) => file)].map((file, index) => `ubd${index}c=${file}`)
  const network = `vec0:transport=raw,ifname=node-${name},depth=64,gro=0,mac=02:00:00:00:00:${name}`
  const args = [...KERNEL_ARGUMENTS, ...disks, network, `hostfs=${shared}`, `uml_dir=${folder}`]
  const cpu = cpuOf(node, options.places)
  let running: Program | undefined
  const isOn = (): boolean => running?.isRunning() === true
  const logFile = join(keeper.directory, 'logs', `${name}.log`)
  let isMounted = false
  const powerOn = (): void => {
    if (isOn() || stopped.aborted) return
    isMounted = false
    const pinned = ['--cpu-list', String(cpu), 'linux.uml', ...args]
    running = keeper.start({ name, command: 'taskset', args: pinned, env: { TMPDIR: '/dev/shm' }, logFile })
  }
  const powerOff = async (): Promise<void> => running?.kill()
  const resets: Reset[] = []
  watchConsole(logFile, stopped, (line) => {
    const [, change] = /EXT4-fs \((?:ubdc|drbd\d+)\): (mounted|unmounting) filesystem/.exec(line) ?? []
    if (change !== undefined) isMounted = change === 'mounted'
    const cause = resetIn(line)
    if (cause === undefined) return
    resets.push(cause)
    void powerOff().then(powerOn)
  })
  keepAwake(address, stopped)
  keepPodLogs(join(shared, 'pods'), join(keeper.directory, 'logs', name), stopped)
  return {
    ...node,
    isOn,
    powerOn,
    powerOff,
    resets,
    hasMounted: () => isMounted && isOn(),
    signal: (signal) => void (running && process.kill(running.pid, signal)),
    shell: (command) => runOn(node, command),
  }
}
