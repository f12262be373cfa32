/**
 * Stands in for PostgreSQL and kine behind the demo's API server: a small program that the agents call, and files that say what each instance is. The agents take it
 * over as they do with real ones (`npm run test:takeover`).
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The first node of each room has an instance. */
const INSTANCES = { a1: 'rooma', b1: 'roomb' } as const
type Name = keyof typeof INSTANCES
const LOOK_EVERY_MS = 500

/** `sh PROGRAM OWN_FOLDER FOLDER_OF_THE_OTHER VERB`, as docs/protocol/datastore.md says of other datastores. */
const PROGRAM = `
[ -e "$1/on" ] || { echo 'it has no power' >&2; exit 1; }
is() { [ -e "$1" ] && printf true || printf false; }
role=$(cat "$1/role")
case $3 in
  read)
    if [ "$role" = primary ] && [ -e "$2/on" ] && [ "$(cat "$2/role")" = standby ]; then
      [ -e "$1/released" ] && followed='"followedTo":1,' || followed='"followedTo":1,"isLocked":true,'
    fi
    [ "$role" = primary ] && [ ! -e "$1/released" ] && waits=true || waits=false
    printf '{"role":"%s","position":1,%s"isWaiting":%s,"isReleased":%s,"isClosed":%s}' \\
      "$role" "$followed" "$waits" "$(is "$1/released")" "$(is "$1/closed")" ;;
  promote) echo primary > "$1/role" ;;
  release) touch "$1/released" ;;
  lock) rm -f "$1/released" ;;
  pause|close) touch "$1/closed" ;;
  open) rm -f "$1/closed" ;;
esac
`

const folderOf = (directory: string, name: string): string => join(directory, 'datastore', name)

/** Creates the files, and returns the datastore section of the agents' configuration. */
export function layOutDatastore(directory: string, node: string): object {
  const program = join(directory, 'datastore.sh')
  if (!existsSync(program)) {
    writeFileSync(program, PROGRAM)
    for (const name of Object.keys(INSTANCES) as readonly Name[]) {
      mkdirSync(folderOf(directory, name), { recursive: true })
      writeFileSync(join(folderOf(directory, name), 'role'), name === 'b1' ? 'primary\n' : 'standby\n')
      writeFileSync(join(folderOf(directory, name), 'on'), '')
    }
  }
  const other: Name = node === 'a1' ? 'b1' : 'a1'
  return {
    kind: 'command',
    instances: INSTANCES,
    program: ['sh', program, folderOf(directory, node), folderOf(directory, other)],
    lookEveryMs: LOOK_EVERY_MS,
  }
}

/** @param directory the run's */
export function instanceOf(directory: string, name: Name) {
  const folder = folderOf(directory, name)
  const has = (file: string): boolean => existsSync(join(folder, file))
  return {
    has,
    role: () => readFileSync(join(folder, 'role'), 'utf8').trim(),
    setPower: (isOn: boolean) => (isOn ? writeFileSync(join(folder, 'on'), '') : rmSync(join(folder, 'on'))),
    makeAnew: () => {
      writeFileSync(join(folder, 'role'), 'standby\n')
      rmSync(join(folder, 'closed'), { force: true })
    },
  }
}

/** Whether the API server could acknowledge a write now. */
export function isServed(directory: string): boolean {
  const [a, b] = [instanceOf(directory, 'a1'), instanceOf(directory, 'b1')]
  return [
    [a, b],
    [b, a],
  ].some(
    ([own, other]) =>
      own !== undefined &&
      own.has('on') &&
      own.role() === 'primary' &&
      !own.has('closed') &&
      (own.has('released') || (other?.has('on') === true && other.role() === 'standby')),
  )
}
