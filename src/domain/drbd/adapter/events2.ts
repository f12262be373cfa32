/**
 * Follows `drbdsetup events2 --timestamps --statistics`. DRBD does not announce every change, so events only say when to read `status`
 * again, and never what the state is. It is therefore enough to remember the last printed fields of each object. Pure.
 */
import { DrbdInputError } from '../model.ts'

const MAX_LINE_LENGTH = 16 * 1024
const VERBS = 'exists|create|change|destroy|rename|call|response|-'
const OBJECTS = 'resource|device|connection|peer-device|path|helper|-|skipped'
const LINE = new RegExp(`^(?:\\d\\S+ +)?(${VERBS}) +(${OBJECTS})(?: +(.*))?$`)

/** The fields that `status` reports too. All others are statistics, which change with every write. */
const STATE_FIELDS = `role suspended force-io-failures minor disk client quorum conn-name connection replication peer-disk peer-client
  resync-suspended`.split(/\s+/)

export interface Event {
  readonly verb: string
  readonly object: string
  readonly fields: ReadonlyMap<string, string>
}

/** A resync that ran at the start of a handshake may be paused at its end. */
export const isTarget = (replication: string | undefined): boolean => replication === 'SyncTarget' || replication === 'PausedSyncT'

/** @throws DrbdInputError for an unrecognised line. */
export function parseEvent(line: string): Event {
  const [, verb, object, rest = ''] = (line.length <= MAX_LINE_LENGTH && LINE.exec(line)) || []
  if (!verb || !object) throw new DrbdInputError('events2', 'a line', line, 'an event')
  if (object === 'skipped') return { verb, object, fields: new Map([['count', rest]]) }
  // Values hold colons themselves (local:ipv4:10.77.0.11:7000), so only the first one separates.
  return { verb, object, fields: new Map([...rest.matchAll(/([^\s:]+):(\S*)/g)].map(([, key = '', value = '']) => [key, value])) }
}

export class ChangeDetector {
  /** The initial dump has ended. */
  isComplete = false
  readonly #objects = new Map<string, Map<string, string>>()

  /**
   * @returns whether the state may have changed.
   * @throws DrbdInputError if an unknown object changes, which means that lines were lost.
   */
  apply({ verb, object, fields }: Event): boolean {
    if (object === 'helper' || object === 'path') return false
    this.isComplete ||= object === '-'
    if (object === '-' || object === 'skipped') return true
    const key = [object, ...['name', 'peer-node-id', 'volume'].map((name) => fields.get(name))].join(' ')
    // After a rename, the next change is to an unknown object, which restarts events2.
    if (verb === 'destroy' || verb === 'rename') return this.#objects.delete(key)
    const known = this.#objects.get(key)
    if (!known && verb === 'change') throw new DrbdInputError('events2', 'a changed object', key, 'one that exists')
    const printed = [...fields].filter(([name]) => STATE_FIELDS.includes(name))
    this.#objects.set(key, new Map([...(known ?? []), ...printed]))
    return verb === 'create' || printed.some(([name, value]) => known?.get(name) !== value)
  }
}
