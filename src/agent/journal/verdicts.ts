/** Logs the evidence for and against a fence, for `roomfence explain`. */
import type { FenceEvidence } from '../../failover/fence/fence.ts'
import type { Log } from '../../observe/log.ts'
import type { Epoch, NodeId } from '../../protocol/ids.ts'
import { type Membership, newlyFenced } from '../../protocol/membership.ts'
import type { Message } from '../../protocol/messages.ts'
import type { NoteCode, State } from '../../protocol/state.ts'

export interface Veto {
  readonly at: string
  /** Includes the epoch, if known. */
  readonly text: string
}

export interface Verdicts {
  readonly onMessage: (from: NodeId, message: Message) => void
  readonly onNote: (code: NoteCode, text: string) => void
  /** The evidence for an epoch's log entry and Fence. Undefined if it fences no node. */
  readonly about: (membership: Membership, before: Membership | undefined) => FenceEvidence | undefined
  readonly lastVeto: () => Veto | undefined
}

export interface VerdictsOptions {
  readonly state: () => State
  /** When each peer was last heard on each path: `peer path`. */
  readonly heardOnMs: ReadonlyMap<string, number>
  readonly paths: readonly string[]
  readonly nowMs: () => number
  readonly isoTime: () => string
  readonly log: Pick<Log, 'info'>
}

export function createVerdicts({ state, heardOnMs, paths, nowMs, isoTime, log }: VerdictsOptions): Verdicts {
  let lastVeto: Veto | undefined
  let votes: { readonly epoch: Epoch | undefined; readonly from: Set<string> } = { epoch: undefined, from: new Set() }
  const ago = (atMs = -Infinity): string => (atMs === -Infinity ? 'never' : `${((nowMs() - atMs) / 1000).toFixed(1)} s ago`)
  /** When it was last heard, path by path: `node 5.1 s ago, DRBD never`. */
  const evidence = (node: NodeId): string =>
    [
      ...paths.map((path) => `${path} ${ago(heardOnMs.get(`${node} ${path}`))}`),
      `DRBD ${ago(state().process.contacts.get(node)?.storageAtMs)}`,
    ].join(', ')
  const lastSeenAt = (node: NodeId): readonly (readonly [string, string])[] => {
    const atMs = Math.max(...paths.map((path) => heardOnMs.get(`${node} ${path}`) ?? -Infinity))
    const time = new Date(Date.parse(isoTime()) - (nowMs() - atMs))
    return Number.isNaN(time.getTime()) ? [] : [[node, time.toISOString()]]
  }
  return {
    onMessage: (from, message) => {
      if (message.kind === 'accepted') {
        if (votes.epoch !== message.epoch) votes = { epoch: message.epoch, from: new Set() }
        votes.from.add(from)
      }
      if (message.kind !== 'refusal' || message.reason.code !== 'veto') return
      const text = `${from} vetoes epoch ${message.epoch}: ${message.reason.text}`
      lastVeto = { at: isoTime(), text }
      log.info({ note: 'vetoed', peer: from }, text)
    },
    onNote: (code, text) => {
      if (code === 'veto') lastVeto = { at: isoTime(), text }
    },
    about: (membership, before) => {
      // A new epoch makes earlier vetoes irrelevant.
      lastVeto = undefined
      const fenced = before ? newlyFenced(before, membership) : []
      if (fenced.length === 0) return undefined
      const own = state()
      const others = votes.epoch === membership.epoch ? [...votes.from] : []
      // Only the proposer knows the votes.
      const counted = others.length === 0 ? {} : { votes: [own.self.node, ...others, ...(own.epoch.hasWitnessVote ? ['the witness'] : [])] }
      const lastHeard = Object.fromEntries(fenced.map((node) => [node, evidence(node)]))
      const seen = fenced.flatMap(lastSeenAt)
      return { seenBy: own.self.node, ...counted, lastHeard, ...(seen.length > 0 && { lastSeenAt: Object.fromEntries(seen) }) }
    },
    lastVeto: () => lastVeto,
  }
}
