import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { clusterId, incarnation, nodeId, room } from '../../../consensus/protocol/ids.ts'
import { genesis } from '../../../consensus/protocol/membership.ts'
import { NO_REPORTS, type StorageMessage, withChanges, withPage } from '../../../consensus/wire/storage-report.ts'
import { Reporter } from './reporter.ts'

const [a1, b1] = [nodeId('a1'), nodeId('b1')]
const sender = { node: a1, incarnation: incarnation('a1'), life: 'first' }
const nodes = [a1, b1].map((node) => ({ node, room: room(node), incarnation: incarnation(node), addresses: [] }))

/** A reporter with one volume for each number, and a peer that takes the messages which the test delivers. */
function link(volumes: number, format = 5) {
  const membership = { ...genesis(clusterId('cluster'), nodes, room('a1'), undefined), format }
  const losses = new Map(Array.from({ length: volumes }, (_, volume) => [volume, 0]))
  const entries = () => [...losses].map(([volume, count]) => storageEntry('b1', { resource: `pvc-${volume}`, losses: count }))
  const inFlight: StorageMessage[] = []
  let nowMs = 0
  let reports = NO_REPORTS
  const reporter = new Reporter({ self: a1, nowMs: () => nowMs, send: (_, message) => inFlight.push(message), onChange: () => {} })
  const deliver = (message: StorageMessage) => {
    if (message.kind === 'storage-report') reports = withPage(reports, sender, message, nowMs)
    if (message.kind !== 'storage-changes') return
    const after = withChanges(reports, sender, message, nowMs)
    if (after) reports = after
    else reporter.onRequest()
  }
  const report = (afterMs: number) => {
    nowMs += afterMs
    reporter.report(membership, entries(), [])
  }
  return {
    losses,
    entries,
    inFlight,
    deliver,
    report,
    /** Reports and delivers. Returns how many entries were sent. */
    exchange: (afterMs: number) => {
      report(afterMs)
      const messages = inFlight.splice(0)
      messages.forEach(deliver)
      return messages.flatMap((message) => ('entries' in message ? message.entries : [])).length
    },
    received: () => reports.complete.get(a1),
    restartPeer: () => void (reports = NO_REPORTS),
  }
}

const textOf = (entries: readonly { resource: string; losses?: number }[] = []) =>
  entries
    .map(({ resource, losses }) => `${resource}:${losses}`)
    .toSorted()
    .join()

describe('a large report', () => {
  it('is renewed without any entry while nothing changes', () => {
    const { exchange, received } = link(500)
    expect([exchange(0), exchange(2_000), exchange(2_000)]).toEqual([500, 0, 0])
    expect(received()).toMatchObject({ receivedAtMs: 4_000, entries: { length: 500 } })
  })

  it('sends only the changed volumes, and is sent whole once the changes have ended', () => {
    const { exchange, losses, entries, received } = link(500)
    exchange(0)
    losses.set(7, 1)
    expect(exchange(100)).toBe(1)
    expect(textOf(received()?.entries)).toBe(textOf(entries()))
    expect([exchange(2_000), exchange(2_000)]).toEqual([500, 0])
  })

  it('reaches a restarted peer at the review after its request', () => {
    const { exchange, restartPeer, received } = link(500)
    exchange(0)
    restartPeer()
    expect([exchange(2_000), exchange(50)]).toEqual([0, 500])
    expect(received()?.entries).toHaveLength(500)
  })

  it('is always sent whole before format 5', () => {
    const { exchange } = link(500, 4)
    expect([exchange(0), exchange(2_000)]).toEqual([500, 500])
  })

  it('is received only as it was sent, never goes back, and recovers from lost, late and repeated packets', () => {
    const step = fc.record({
      kind: fc.constantFrom('change', 'change', 'remove', 'wait', 'deliver', 'deliver', 'deliver', 'repeat', 'lose'),
      index: fc.nat(249),
    })
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
        const { losses, entries, inFlight, deliver, report, exchange, received } = link(250)
        const history = [textOf(entries())]
        let seen = 0
        report(0)
        for (const [time, { kind, index }] of steps.entries()) {
          if (kind === 'change') losses.set(index, time + 1)
          if (kind === 'remove') losses.delete(index)
          if (kind === 'change' || kind === 'remove' || kind === 'wait') report(kind === 'wait' ? 2_000 : 10)
          else {
            const at = index % Math.max(1, inFlight.length)
            const [message] = kind === 'repeat' ? inFlight.slice(at) : inFlight.splice(at, 1)
            if (message && kind !== 'lose') deliver(message)
          }
          history.push(textOf(entries()))
          if (received()) seen = history.indexOf(textOf(received()?.entries), seen)
          expect(seen).not.toBe(-1)
        }
        exchange(2_000)
        exchange(50)
        expect(textOf(received()?.entries)).toBe(textOf(entries()))
      }),
      { numRuns: 30 },
    )
  })
})
