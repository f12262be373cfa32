/**
 * Talking to agents of the first release during an upgrade (docs/develop/wire-format.md, "The first release"). They reject unknown flags, extra bytes and
 * message types above 15. Pure.
 */
import type { Statement } from '../protocol/messages.ts'
import { TYPE_OF, type WireMessage } from './message-codec.ts'

const MAX_PROCESSES = 4_000

export const isKnownToFirstRelease = ({ kind }: WireMessage): boolean => TYPE_OF[kind] <= TYPE_OF['storage-report']

const hasLaterFields = ({ graceMs, isInformed, isAcked, isRestarting }: Statement): boolean =>
  graceMs !== undefined || isInformed || isAcked || isRestarting

/**
 * A process counts as the first release from its first plain statement until it sends anything newer. Processes are identified by their nonce, so a
 * replayed packet cannot downgrade a later process of the same node.
 */
export class PeerVersions {
  readonly #versions = new Map<string, 'first' | 'later'>()

  isFirstRelease(nonce: string): boolean {
    return this.#versions.get(nonce) === 'first'
  }

  /** Takes an authenticated message, and returns it with the meaning that its sender intended. */
  read(nonce: string, message: WireMessage): WireMessage {
    if (this.#versions.get(nonce) === 'later') return message
    if (this.#versions.size > MAX_PROCESSES) this.#versions.clear()
    const hasStatement = message.kind === 'heartbeat' || message.kind === 'consent'
    if (hasStatement ? hasLaterFields(message.statement) : !isKnownToFirstRelease(message)) this.#versions.set(nonce, 'later')
    else if (hasStatement) {
      this.#versions.set(nonce, 'first')
      // It cannot say that it is acked, and must not be fenced as stranded. It leaves only to restart.
      return { ...message, statement: { ...message.statement, isAcked: true, isRestarting: message.statement.isLeaving } }
    }
    return message
  }
}
