/** One room's API server and controllers, started and restarted as their kubelet would. */
import type { ControlPlane } from '../cluster/control-plane/start.ts'
import type { Program } from '../cluster/processes.ts'
import type { ApiClient } from '../../support/api-client.ts'
import { until } from '../../support/timing.ts'
import type { Kine } from './kine-unit.ts'

interface RoomPlane {
  readonly plane: ControlPlane
  /** Ends the names of this room's programs. */
  readonly suffix: string
  readonly kine: Kine
  readonly client: ApiClient
}

/** The load balancer's check (docs/integrations/datastore.md). After a blackout, nothing can be written yet. */
const READY = '/readyz?exclude=poststarthook/bootstrap-controller'

/** The API server's etcd client panics if a progress notice follows a watch that kine has cancelled (docs/limits.md). */
const KNOWN_CRASH = /^panic: send on closed channel\s+goroutine .*\n.*\.broadcastResponse\(/

/** The programs must already run. */
export function staticPods({ plane, suffix, kine, client }: RoomPlane) {
  const apiServer = `kube-apiserver${suffix}`
  const controllers = ['kube-controller-manager', 'kube-scheduler', 'virt-controller'].map((name) => `${name}${suffix}`)
  const untilReady = async () => until(`${apiServer} is ready`, 45_000, async () => (await client.get<string>(READY)) === 'ok', 500)

  /** After any other exit, it stays down and its log is printed. */
  async function restartAfterKnownCrash(program: Program): Promise<void> {
    const end = await program.ended
    if (end === 'SIGKILL') return
    const log = program.logTail(60)
    if (!KNOWN_CRASH.test(log.slice(log.lastIndexOf('panic: '))))
      return void process.stderr.write(`${apiServer} ended with ${end}:\n${log}\n`)
    process.stderr.write(`${apiServer} crashed in its etcd client, and is restarted\n`)
    startApiServer()
    // The test may turn the room off meanwhile.
    if (!(await untilReady().catch(() => false))) return
    for (const name of controllers) if (!plane.program(name).isRunning()) plane.restart(name)
  }

  function startApiServer(): Program {
    const program = plane.restart(apiServer)
    void restartAfterKnownCrash(program)
    return program
  }

  /** A kine that starts beside a busy one may serve an old revision (docs/limits.md). Both are then restarted, as an operator would. */
  async function startWithKine(): Promise<void> {
    for (let left = 2; ; left--) {
      kine.start()
      const program = startApiServer()
      if (left === 0) return void (await untilReady())
      if (await untilReady().catch(() => false)) return
      process.stderr.write(`${apiServer} is not ready, and is restarted with its kine\n`)
      await Promise.all([program.kill(), kine.kill()])
    }
  }

  void restartAfterKnownCrash(plane.program(apiServer))
  return {
    /** Starts kine and the API server, and restarts the controllers, which exit without one. */
    start: async (): Promise<void> => {
      await startWithKine()
      for (const name of controllers) {
        await plane.program(name).kill()
        plane.restart(name)
      }
    },
    killApiServer: async (): Promise<void> => plane.program(apiServer).kill(),
    kill: async (): Promise<unknown> => Promise.all([apiServer, ...controllers].map(async (name) => plane.program(name).kill())),
  }
}
