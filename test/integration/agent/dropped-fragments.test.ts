/** A large cluster's messages between two network namespaces that take no fragments of IP, as many networks do. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { afterEach, expect, test } from 'vitest'
import { until } from '../../support/timing.ts'

const endings: (() => unknown)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

const program = fileURLToPath(new URL('heartbeats.main.ts', import.meta.url))

/** A process in a network namespace of its own, which ends with it. */
function startIn(role: 'sender' | 'receiver', own: string, peer: string): ChildProcess {
  const child = spawn('unshare', ['--net', process.execPath, program, role, own, peer], { stdio: ['ignore', 'pipe', 'inherit'] })
  endings.push(async () => {
    if (child.exitCode !== null || child.signalCode !== null) return
    child.kill('SIGKILL')
    await once(child, 'exit')
  })
  return child
}

const inNamespaceOf = ({ pid }: ChildProcess, script: string): unknown =>
  execFileSync('nsenter', ['--target', `${pid}`, '--net', 'sh', '-ec', script], { stdio: ['ignore', 'ignore', 'pipe'] })

test.skipIf(process.getuid?.() !== 0)(
  'a membership of 200 nodes and a report of 1000 connections arrive although IP fragments are dropped',
  async () => {
    const ends = [
      { child: startIn('sender', '192.0.2.1', '192.0.2.2'), link: `rfa${process.pid}`, address: '192.0.2.1' },
      { child: startIn('receiver', '192.0.2.2', '192.0.2.1'), link: `rfb${process.pid}`, address: '192.0.2.2' },
    ] as const
    const [sender, receiver] = ends
    // Made inside the first namespace, so that nothing is left on the host.
    await until('both have their namespaces', 10_000, () => {
      inNamespaceOf(sender.child, `test "$(readlink /proc/self/ns/net)" != "$(readlink /proc/${process.pid}/ns/net)"`)
      inNamespaceOf(receiver.child, `test "$(readlink /proc/self/ns/net)" != "$(readlink /proc/${process.pid}/ns/net)"`)
      return true
    })
    inNamespaceOf(sender.child, `ip link add ${sender.link} type veth peer name ${receiver.link} netns ${receiver.child.pid}`)
    for (const { child, link, address } of ends)
      inNamespaceOf(
        child,
        `for limit in low high; do echo 0 > /proc/sys/net/ipv4/ipfrag_\${limit}_thresh; done
       ip address add ${address}/24 dev ${link}; ip link set ${link} up`,
      )
    let last = { nodes: 0, connections: 0, refused: { magic: 0 } }
    receiver.child.stdout?.on('data', (chunk: Buffer) => {
      const line = chunk.toString().trimEnd().split('\n').at(-1) ?? '{}'
      last = { ...last, ...(JSON.parse(line) as Partial<typeof last>) }
    })
    await until('all of it came', 30_000, () => last.nodes === 200 && last.connections === 1_000 && last.refused.magic > 3)
    // Of the strays, which are sent in pairs, the one that IP had to cut never came.
    expect(Object.keys(last.refused)).not.toContain('version')
  },
)
