/** `--stay`: keeps the cluster running for kubectl and the CLI, with keys that inject faults. */
import { spawn } from 'node:child_process'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Controls, runCommand } from './controls.ts'
import { setDryRun } from './dry-run.ts'
import type { Pace } from './pace.ts'
import { removeAffinities } from './planned-work.ts'
import { KUBECONFIG } from './setup.ts'

interface Key {
  readonly means: string
  readonly press: () => Promise<void>
}

const NOTE_EVERY_MS = 500
const CTRL_C = '\u0003'

/** Resolves when the operator ends it. */
export async function stay(controls: Controls, pace: Pace, print: (line: string) => void): Promise<void> {
  const { directory } = controls.demo.options
  removeAffinities(controls)
  const keys = keysOf(controls)
  const endCommands = offerCommands(controls)
  const page = await openStatusPage(controls)
  for (const line of [
    '',
    'The cluster stays until you press q. In another terminal:',
    '',
    `  export KUBECONFIG=${join(directory, KUBECONFIG)} PATH="$PATH:${join(directory, 'bin')}"`,
    '  kubectl get nodes,fences; kubectl -n vms get vms,vmis -o wide    # the agents are processes here, not pods',
    '  roomfence status        # also: kubectl roomfence status. ROOMFENCE_NODE=b1 asks the agent of that node',
    '',
    `Status page, for one browser: ${page.link}`,
    '  roomfence ui            # another link',
    '',
    'Keys:',
    ...[...keys].map(([key, { means }]) => `  ${key}  ${means}`),
    '  q  end it',
    '',
  ])
    print(line)
  const endWatch = watchPace(controls, pace)
  await untilQuit(keys, controls)
  endWatch()
  endCommands()
  page.end()
}

/** No scenario has expectations here. So it says at once if the machine is too slow, and a reset then fails the run. @returns what ends it */
export function watchPace({ demo, show, wrong }: Controls, pace: Pace): () => void {
  const resets: string[] = []
  for (const [name, node] of demo.rooms.nodes)
    node.onEvent((event) => {
      if (event.type === 'down' && event.cause === 'watchdog') resets.push(name)
    })
  let isShown = false
  const timer = setInterval(() => {
    const problem = pace.problem()
    if (problem === undefined) return
    if (!isShown) show(`This machine is too slow for the demo, so nodes may pause or reset: ${problem}. Try a higher --time-factor`)
    isShown = true
    for (const name of resets.splice(0)) wrong(`the watchdog reset ${name}, on a machine that is too slow`)
  }, NOTE_EVERY_MS)
  return () => clearInterval(timer)
}

function keysOf(controls: Controls): ReadonlyMap<string, Key> {
  const { demo, show } = controls
  const [a, b] = demo.roomNames
  let [isCut, hasWitness] = [false, demo.options.hasWitness]
  const power = (room: string): Key => ({
    means: `power of ${room}: off, on`,
    press: async () => (demo.rooms.nodesOf(room).some((node) => node.isPowered()) ? controls.powerOff(room) : controls.powerOn(room)),
  })
  return new Map<string, Key>([
    ['a', power(a)],
    ['b', power(b)],
    [
      'l',
      {
        means: 'link between the rooms: cut, whole',
        press: async () => {
          isCut = !isCut
          show(isCut ? '*** the link between the rooms is cut' : '*** the link between the rooms is whole again')
          if (isCut) demo.network.cut(a, b)
          else demo.network.heal(a, b)
        },
      },
    ],
    [
      'w',
      {
        means: 'witness: off, on',
        press: async () => {
          hasWitness = !hasWitness
          show(hasWitness ? '*** the witness runs' : '*** the witness is off')
          await (hasWitness ? demo.startWitness() : demo.stopWitness())
        },
      },
    ],
    [
      'd',
      {
        means: 'dry run: on, off; a site in dry run has no freeze mode yet, as with --no-freeze',
        press: async () => setDryRun(controls, ![...controls.progress.statuses().values()].some(({ isDryRun }) => isDryRun)),
      },
    ],
    [
      'u',
      {
        means: 'un-fence all that is fenced, when it is well again',
        press: async () => {
          const fenced = [...controls.fenced()]
          if (fenced.length === 0) show('nothing is fenced')
          else controls.unfence(fenced)
        },
      },
    ],
    [
      's',
      {
        means: 'roomfence status',
        press: async () => {
          const [node] = controls.progress.statuses().keys()
          if (node === undefined) return show('no agent answers')
          for (const line of (await runCommand(demo, node, ['status'])).lines) show(line)
        },
      },
    ],
  ])
}

/** Handles keys in order. On a terminal they need no Enter. */
function untilQuit(keys: ReadonlyMap<string, Key>, { show }: Controls): Promise<void> {
  const { stdin } = process
  const isTerminal = stdin.isTTY
  if (isTerminal) stdin.setRawMode(true)
  return new Promise((resolve) => {
    let last = Promise.resolve()
    const onData = (chunk: Buffer): void => {
      for (const key of chunk.toString('utf8')) {
        if (key === 'q' || key === CTRL_C) {
          stdin.off('data', onData)
          stdin.pause()
          if (isTerminal) stdin.setRawMode(false)
          void last.then(resolve)
          return
        }
        last = last
          .then(async () => keys.get(key)?.press())
          .catch((error: unknown) => show(`it did not work: ${error instanceof Error ? error.message : String(error)}`))
      }
    }
    stdin.on('data', onData)
  })
}

const answeringFile = ({ demo }: Controls): string => join(demo.options.directory, 'answering')

/** Records which agent the command should ask, preferably one with a permit. The file is replaced atomically. */
function noteWhoAnswers(controls: Controls): void {
  const statuses = [...controls.progress.statuses()]
  const [node] = statuses.find(([, { permitRemainingSeconds }]) => permitRemainingSeconds > 0) ?? statuses[0] ?? []
  if (node === undefined) return
  const file = answeringFile(controls)
  writeFileSync(`${file}.new`, node)
  renameSync(`${file}.new`, file)
}

/** `roomfence` and `kubectl roomfence`, as they are on a real cluster: in `bin` of the run's directory. @returns what ends it */
export function offerCommands(controls: Controls): () => void {
  writeCommands(controls)
  const noting = setInterval(() => noteWhoAnswers(controls), NOTE_EVERY_MS)
  return () => clearInterval(noting)
}

function writeCommands(controls: Controls): void {
  const { program, directory } = controls.demo.options
  const folder = join(directory, 'bin')
  mkdirSync(folder, { recursive: true })
  noteWhoAnswers(controls)
  writeFileSync(
    join(folder, 'roomfence'),
    `#!/bin/sh
node=\${ROOMFENCE_NODE:-$(cat ${answeringFile(controls)})}
# On a workstation, the Kubernetes user's name is added in the same way.
case "$* " in
  drbdadm* | drbdsetup*) echo "The demo has no LINSTOR satellites, so $1 cannot run. Use: roomfence volumes" >&2; exit 2 ;;
  'piraeus --help ') ;;
  piraeus*) echo "The demo has no Piraeus, so skip steps 3 and 7 of docs/install.md. Once it is armed: roomfence drill ${controls.demo.roomNames[1]}" >&2; exit 2 ;;
  *' --by '* | *' --by='*) ;;
  confirm-* | unfence* | suspend* | resume* | raise-* | maintenance* | end-* | use-* | release-* | drill*--for-real*) set -- "$@" --by admin ;;
esac
case " $* " in
  *' --config '* | *' --pre '* | '  ' | ' -'* | ' complete '* | ' storage-hook-test '* | ' piraeus '* | ' help '*) ;;
  *) set -- "$@" --config "${directory}/$node.yaml" ;;
esac
exec ${program.map((word) => `'${word}'`).join(' ')} "$@"
`,
    { mode: 0o755 },
  )
  writeFileSync(join(folder, 'kubectl-roomfence'), `#!/bin/sh\nexec '${folder}/roomfence' "$@"\n`, { mode: 0o755 })
  writeFileSync(join(folder, 'virtctl'), VIRTCTL, { mode: 0o755 })
}

/** Only the form that `roomfence status` advises. The folder is last in the PATH, so an installed virtctl takes precedence. */
const VIRTCTL = `#!/bin/sh
[ "$1 $2 $#" = 'start -n 4' ] || { echo 'The demo has only: virtctl start -n NAMESPACE NAME' >&2; exit 2; }
echo '{}' | kubectl replace --raw "/apis/subresources.kubevirt.io/v1/namespaces/$3/virtualmachines/$4/start" -f - && echo "VM $4 was scheduled to start"
`

interface StatusPage {
  readonly link: string
  readonly end: () => void
}

/** `roomfence ui`, which asks the first agent. It ends with this process, too. */
function openStatusPage({ demo }: Controls): Promise<StatusPage> {
  const { program, directory } = demo.options
  const [node] = demo.rooms.nodes.keys()
  const [file = '', ...before] = program
  const page = spawn(file, [...before, 'ui', '--port', '0', '--config', join(directory, `${node}.yaml`)], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  return new Promise((resolve, reject) => {
    let printed = ''
    page.on('exit', () => reject(new Error(`no status page: ${printed}`)))
    page.stdout.on('data', (chunk: Buffer) => {
      printed += chunk.toString()
      const [link] = /^http\S+/m.exec(printed) ?? []
      if (link !== undefined) resolve({ link, end: () => page.kill() })
    })
  })
}
