import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ChangeDetector, parseEvent } from './events2.ts'
import { DrbdInputError } from '../model.ts'
import { parseShow } from './show.ts'
import { parseStatus } from './status.ts'

const fixture = (name: string): string => readFileSync(join(import.meta.dirname, '../fixtures', name), 'utf8')
function afterCut(): (line: string) => boolean {
  const detector = new ChangeDetector()
  for (const line of cutLines) detector.apply(parseEvent(line))
  return (line) => detector.apply(parseEvent(line))
}
const cutLines = fixture('cut.events2-9.22.txt').trimEnd().split('\n')
const AT = '2026-11-23T06:32:36.365594+00:00'

describe('status', () => {
  test('requests are stranded only if they are pending while the resource has no data', () => {
    const frozen = fixture('frozen-primary.status-9.22.txt')
    const withoutData = frozen.replace('"suspended-no-data": false', '"suspended-no-data": true')
    const texts = [frozen, withoutData, withoutData.replace('"upper-pending": 4', '"upper-pending": 0')]
    expect(texts.map((text) => parseStatus(text)[0]?.hasStrandedRequests)).toEqual([undefined, true, undefined])
  })

  test('requests are frozen only if they are pending while the resource is frozen', () => {
    const frozen = fixture('frozen-primary.status-9.22.txt')
    const others = [frozen.replace('"upper-pending": 4', '"upper-pending": 0'), frozen.replace('fencing": true', 'fencing": false')]
    expect([frozen, ...others].map((text) => parseStatus(text)[0]?.hasFrozenRequests)).toEqual([true, undefined, undefined])
  })

  test('parses to the same model for drbd-utils 9.22 and 9.34', () => {
    const [first, ...others] = parseStatus(fixture('healthy.status-9.22.txt'))
    expect(first).toEqual({
      name: 'pvc-0f1c5a52-7a0e-4b7e-9c53-2f9d1c6a7b01',
      role: 'Secondary',
      suspended: { user: false, noData: false, fencing: false, quorum: false },
      forceIoFailures: false,
      volumes: [{ volume: 0, minor: 1000, diskState: 'UpToDate', isClient: false, hasQuorum: true }],
      connections: [
        {
          peer: 'node-b1',
          peerNodeId: 1,
          connectionState: 'Connected',
          peerRole: 'Secondary',
          volumes: [
            {
              volume: 0,
              replicationState: 'Established',
              peerDiskState: 'UpToDate',
              isPeerClient: false,
              resyncSuspended: 'no',
              outOfSyncKib: 0,
            },
          ],
        },
      ],
    })
    expect(others).toHaveLength(2)
    expect(parseStatus(fixture('healthy.status-9.34.txt'))).toEqual(parseStatus(fixture('healthy.status-9.22.txt')))
  })

  test('shows a frozen Primary and, after `secondary --force`, a Secondary whose opener is still there', () => {
    expect(parseStatus(fixture('frozen-primary.status-9.22.txt'))[0]).toMatchObject({ role: 'Primary', suspended: { fencing: true } })
    expect(parseStatus(fixture('demoted-loser.status-9.22.txt'))[0]).toMatchObject({ role: 'Secondary' })
  })

  test('is rejected if one of its lists is missing', () => {
    const [resource] = JSON.parse(fixture('healthy.status-9.22.txt')) as { connections: object[] }[]
    for (const key of ['devices', 'connections'])
      expect(() => parseStatus(JSON.stringify([{ ...resource, [key]: undefined }]))).toThrow(key)
    const connections = resource?.connections.map((one) => ({ ...one, peer_devices: undefined }))
    expect(() => parseStatus(JSON.stringify([{ ...resource, connections }]))).toThrow('peer_devices')
  })

  test('is empty without resources, and not an error', () => {
    expect(parseStatus('[\n]\n')).toEqual([])
  })

  test('treats nan and inf as missing statistics', () => {
    const text = fixture('healthy.status-9.22.txt').replace('"out-of-sync": 0', '"out-of-sync": nan').replace('100.00', '-nan')
    expect(parseStatus(text)[0]?.connections[0]?.volumes[0]?.outOfSyncKib).toBeUndefined()
  })

  test('is rejected with a location if it is truncated or has an unknown state', () => {
    const text = fixture('healthy.status-9.22.txt')
    expect(() => parseStatus(text.slice(0, -40))).toThrow(/valid JSON/)
    expect(() => parseStatus(text.replace('"Connected"', '"WFConnection"'))).toThrow(
      /\[0\]\.connections\[0\]\.connection-state is WFConnection, but must be one of StandAlone/,
    )
    expect(() => parseStatus(text.replace('"suspended-fencing": false,', ''))).toThrow(/suspended-fencing is nothing/)
    expect(() => parseStatus(`[${text.trim().slice(1, -1)},${text.trim().slice(1, -1)}]`)).toThrow(/twice pvc/)
  })
})

describe('events2', () => {
  const name = 'name:pvc-0f1c5a52-7a0e-4b7e-9c53-2f9d1c6a7b01'

  test.each([
    ['- skipped -2', true],
    [`change resource ${name} suspended:no-data,quorum`, true],
    [`destroy device ${name} volume:0`, true],
    [`change device ${name} volume:0 written:5 upper-pending:1`, false],
    [`change connection ${name} peer-node-id:1 connection:Connecting`, false],
  ])('%s is a change: %s', (line, isChange) => {
    expect(afterCut()(`${AT} ${line}`)).toBe(isChange)
  })

  test('rejects a change to an unknown object, because lines were lost', () => {
    expect(() => afterCut()(`${AT} change device ${name} volume:7 disk:UpToDate`)).toThrow(DrbdInputError)
  })
})

describe('hostile input', () => {
  const vocabulary = `exists change destroy create rename call - skipped resource device connection peer-device path name:r name: volume:0 volume:-1
    peer-node-id:1 conn-name:b1 role:Primary role:Boss suspended:no : disk:UpToDate client:no quorum:yes minor:1 connection:Connected replication:Off
    peer-disk:DUnknown nan ${AT}`
  const words = fc.constantFrom(...vocabulary.split(/\s+/))
  const line = fc.oneof(
    fc.string(),
    fc.array(fc.oneof(words, fc.string({ maxLength: 12 })), { maxLength: 12 }).map((all) => all.join(' ')),
    fc
      .tuple(fc.constantFrom(...cutLines), fc.nat(), fc.string({ maxLength: 3 }))
      .map(([text, cut, extra]) => text.slice(0, cut % text.length) + extra),
  )
  const onlyTyped = (read: () => unknown) => {
    try {
      read()
    } catch (error) {
      if (!(error instanceof DrbdInputError)) throw error
    }
  }

  test('makes events2 throw only the typed error', () => {
    fc.assert(
      fc.property(fc.array(line, { maxLength: 20 }), (lines) => {
        const apply = afterCut()
        for (const one of lines) onlyTyped(() => apply(one))
      }),
      { numRuns: 300 },
    )
  })

  test('makes status and show throw only the typed error', () => {
    const texts = [fixture('healthy.status-9.22.txt'), fixture('show-defaults.txt')]
    const damaged = fc
      .tuple(fc.constantFrom(...texts), fc.nat(), fc.nat({ max: 30 }), fc.constantFrom('', 'null', '[]', '{}', '-1', '"', '1e999', 'nan'))
      .map(([text, where, length, extra]) => {
        const start = where % text.length
        return text.slice(0, start) + extra + text.slice(start + length)
      })
    fc.assert(
      fc.property(fc.oneof(fc.string(), fc.json(), damaged), (text) => {
        onlyTyped(() => parseStatus(text))
        onlyTyped(() => parseShow(text))
      }),
      { numRuns: 500 },
    )
  })
})
