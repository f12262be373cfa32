/**
 * A drbdsetup for any number of volumes in freeze mode, each with one peer. This node is Primary of every other one. It is a shell script
 * that keeps recorded output in files, so it costs little more than the start of a program. As in DRBD, an event follows its change.
 */
import { appendFileSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { drbdFixture } from './survivor-views.ts'

type Json = Record<string, unknown>
type Stage = 'healthy' | 'lost' | 'cut' | 'thawed'

const [status] = JSON.parse(drbdFixture('healthy.status-9.34')) as [
  Json & { devices: Json[]; connections: (Json & { peer_devices: Json[] })[] },
]
const [shown] = JSON.parse(drbdFixture('show-defaults')) as [Json & { options: Json; connections: (Json & { net: Json })[] }]

const FIRST_MINOR = 1_000
const isWriter = (index: number): boolean => index % 2 === 0

const script = (folder: string, prelude: string): string => `#!/bin/sh
cd '${folder}' || exit 20
echo "$*" >> calls
${prelude}
case $1 in
  status | show)
    case $2 in -*) set -- "$1"/* ;; *) [ -e "$1/$2" ] || exit 10; set -- "$1/$2" ;; esac
    printf '['
    [ $# = 1 ] && exec sed '$s/,$/]/' "$1"
    cat "$@" | head -c -2; echo ']' ;;
  events2) exec tail -n +1 -f --pid=$PPID -s 0.5 events ;;
  disconnect)
    mv "cut/$2" status && echo "change connection name:$2 peer-node-id:1 connection:StandAlone" >> events ;;
  net-options) exec mv "unlocked/$2" show ;;
  resume-io)
    read -r name < "minors/$2"
    mv "thawed/$name" status && echo "change resource name:$name suspended:no" >> events ;;
esac
`

export class ManyVolumes {
  readonly names: readonly string[]
  readonly writers: readonly string[]
  readonly files: { readonly program: string; readonly procDrbd: string; readonly usermodeHelperFile: string }
  readonly #folder: string
  readonly #peer: string

  /** @param prelude shell code that runs before each command */
  constructor(folder: string, count: number, peer: string, prelude = '') {
    this.#folder = folder
    this.#peer = peer
    this.names = Array.from({ length: count }, (_, index) => `pvc-${index.toString(16).padStart(8, '0')}-91c4-4f0a-8a67-6be2f4c0d902`)
    this.writers = this.names.filter((_, index) => isWriter(index))
    this.files = { program: join(folder, 'drbdsetup'), procDrbd: join(folder, 'proc'), usermodeHelperFile: join(folder, 'helper') }
    for (const part of ['status', 'show', 'lost', 'cut', 'thawed', 'unlocked', 'minors']) mkdirSync(join(folder, part), { recursive: true })
    const write = (file: string, json: Json): void => writeFileSync(join(folder, file), `${JSON.stringify(json, undefined, 2)},\n`)
    for (const [index, name] of this.names.entries()) {
      write(`status/${name}`, this.#status(index, 'healthy'))
      for (const stage of ['lost', 'cut', 'thawed'] as const) write(`${stage}/${name}`, this.#status(index, stage))
      write(`show/${name}`, this.#shown(name, 'resource-and-stonith'))
      write(`unlocked/${name}`, this.#shown(name, 'dont-care'))
      writeFileSync(join(folder, `minors/${FIRST_MINOR + index}`), `${name}\n`)
    }
    const dump = this.names.map(
      (name) =>
        `exists resource name:${name} role:Secondary suspended:no\nexists connection name:${name} peer-node-id:1 conn-name:${peer} connection:Connected role:Secondary\n`,
    )
    writeFileSync(join(folder, 'events'), `${dump.join('')}exists -\n`)
    writeFileSync(join(folder, 'calls'), '')
    writeFileSync(this.files.procDrbd, 'version: 9.3.3 (api:2/proto:118-123)\n')
    writeFileSync(this.files.usermodeHelperFile, 'disabled\n')
    writeFileSync(this.files.program, script(folder, prelude), { mode: 0o755 })
  }

  /** The arguments of each run so far. */
  calls(): readonly string[] {
    return readFileSync(join(this.#folder, 'calls'), 'utf8').split('\n').slice(0, -1)
  }

  losePeer(names = this.names): void {
    for (const name of names) renameSync(join(this.#folder, 'lost', name), join(this.#folder, 'status', name))
    const events = names.map((name) => `change connection name:${name} peer-node-id:1 connection:Connecting\n`)
    appendFileSync(join(this.#folder, 'events'), events.join(''))
  }

  /** The wall-clock time of a volume's thaw or unlock, which is the last command of its takeover. */
  freedAtMs(name: string): number {
    return statSync(join(this.#folder, this.writers.includes(name) ? 'status' : 'show', name)).ctimeMs
  }

  /** Every volume is disconnected, and then thawed or unlocked. */
  isTakenOver(): boolean {
    const left = (part: string): number => readdirSync(join(this.#folder, part)).length
    const writers = this.writers.length
    return left('cut') === 0 && left('thawed') === this.names.length - writers && left('unlocked') <= writers
  }

  remove(name: string): void {
    for (const part of ['status', 'show']) rmSync(join(this.#folder, part, name))
  }

  #status(index: number, stage: Stage): Json {
    const isUp = stage === 'healthy'
    const isFrozen = isWriter(index) && (stage === 'lost' || stage === 'cut')
    const [connection] = status.connections
    const peerDevice = { 'replication-state': isUp ? 'Established' : 'Off', 'peer-disk-state': isUp ? 'UpToDate' : 'DUnknown' }
    return {
      ...status,
      name: this.names[index],
      role: isWriter(index) ? 'Primary' : 'Secondary',
      suspended: isFrozen,
      'suspended-fencing': isFrozen,
      devices: [{ ...status.devices[0], minor: FIRST_MINOR + index }],
      connections: [
        {
          ...connection,
          name: this.#peer,
          'peer-node-id': 1,
          'connection-state': isUp ? 'Connected' : stage === 'lost' ? 'Connecting' : 'StandAlone',
          'peer-role': isUp ? (isWriter(index) ? 'Secondary' : 'Primary') : 'Unknown',
          peer_devices: [{ ...connection?.peer_devices[0], ...peerDevice, 'peer-client': false }],
        },
      ],
    }
  }

  #shown(resource: string, fencing: string): Json {
    const [connection] = shown.connections
    const net = { ...connection?.net, _name: this.#peer, fencing, protocol: 'C', 'ping-int': '1' }
    return { ...shown, resource, options: { ...shown.options, quorum: 'off' }, connections: [{ ...connection, _peer_node_id: 1, net }] }
  }
}
