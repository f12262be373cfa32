/** Every recording of real DRBD 9.2.18 (drbd-utils 9.22 and 9.34) goes through the parsers: not one line may be unknown to them. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { recordingsOf } from '../../../../test/support/recordings.ts'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import { ChangeDetector, parseEvent } from './events2.ts'
import { isResyncTarget, type Resource } from '../model.ts'
import { parseShow } from './show.ts'
import { parseStatus, repeatedStatus } from './status.ts'

const [ofLabs, ofFreezeMode] = [recordingsOf('drbd'), recordingsOf('drbd-freeze')]

describe('the recordings', () => {
  const files = [ofLabs, ofFreezeMode].flatMap(filesUnder)
  const statusFiles = files.filter((file) => file.endsWith('.json') && !basename(file).startsWith('show') && !file.endsWith('latency.json'))
  const eventFiles = files.filter((file) => /events2.*\.txt$/.test(basename(file)))

  test('are parsed again only if more than the I/O counters changed', () => {
    const answer = repeatedStatus()
    const parse = (text: string, chunkBytes = 1_000) => {
      const bytes = Buffer.from(text)
      const starts = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, index) => index * chunkBytes)
      return answer.parse(starts.map((start) => bytes.subarray(start, start + chunkBytes)))
    }
    for (const file of statusFiles) {
      const text = readFileSync(file, 'utf8').replace(/("(?:upper-)?pending": *)\d+/g, (_, key: string) => `${key}0`)
      const parsed = parse(text)
      expect(parsed, file).toEqual(parseStatus(text))
      const busier = text.replace(/"(?:written|lower-pending)": *|"sent": *(?=[1-9])/g, (key) => `${key}7`)
      // A resync target needs those counters.
      expect(parse(busier, 37) === parsed, file).toBe(!parsed.some(isResyncTarget))
      const changed = text.replace(/("out-of-sync": *)/g, (key) => `${key}7`)
      expect(parse(changed), file).toEqual(parseStatus(changed))
    }
  })

  test('show the first write of a diskless node', () => {
    const answer = repeatedStatus()
    const written = drbdFixture('hanging-write.a2.status').replace('"upper-pending":1', '"upper-pending":0')
    const texts = [written.replace(/"sent":\d+/g, '"sent":0'), written]
    expect(texts.map((text) => answer.parse([Buffer.from(text)])[0]?.hasWritten)).toEqual([undefined, true])
  })

  test('show the writes of a replica only beside a second Primary', () => {
    const answer = repeatedStatus()
    const alone = drbdFixture('healthy.status-9.34').replace('"role": "Secondary"', '"role": "Primary"')
    const migrating = alone.replace('"peer-role": "Secondary"', '"peer-role": "Primary"')
    const texts = [alone, migrating, migrating.replace('"written": 23300', '"written": 23304')]
    expect(texts.map((text) => answer.parse([Buffer.from(text)]).find(({ role }) => role === 'Primary')?.writtenKib)).toEqual([
      undefined,
      23_300,
      23_304,
    ])
  })

  test('show that the disk of a resync target has completed its requests', () => {
    const answer = repeatedStatus()
    const waiting = drbdFixture('paused-thin-resync-with-write.status')
    const texts = [waiting, waiting.replace('"lower-pending":1', '"lower-pending":0')]
    expect(texts.map((text) => answer.parse([Buffer.from(text)])[0]?.diskQueue?.requests)).toEqual([1, undefined])
  })

  test('show a request that waits for no peer, and whether writes still flow', () => {
    const answer = repeatedStatus()
    const idle = drbdFixture('hanging-write.a2.status').replace(/"sent":\d+/g, '"sent":0')
    const heldAt = (requests: number, atPeer: number, sent: number) => {
      const text = idle
        .replace('"upper-pending":1', `"upper-pending":${requests}`)
        .replace('"pending":0', `"pending":${atPeer}`)
        .replace('"sent":0', `"sent":${sent}`)
      return answer.parse([Buffer.from(text)])[0]?.heldAtKib
    }
    expect([heldAt(0, 0, 4), heldAt(1, 0, 8), heldAt(1, 0, 12), heldAt(2, 1, 12), heldAt(1, 1, 12)]).toEqual([
      undefined,
      8,
      12,
      12,
      undefined,
    ])
  })

  test('are all present', () => {
    expect(statusFiles.length).toBeGreaterThan(500)
    expect(eventFiles.length).toBeGreaterThan(100)
  })

  test('all parse as status', () => {
    const found = statusFiles.map((file) => at(file, () => parseStatus(readFileSync(file, 'utf8'))))
    expect(found.flat().length).toBeGreaterThan(1000)
    expect(found.flat().some(({ suspended }) => suspended.fencing)).toBe(true)
  })

  test('parse as status where they were polled once a second', () => {
    const polls = files.filter((file) => basename(file).startsWith('poll-status'))
    let read = 0
    for (const file of polls) {
      for (const line of readFileSync(file, 'utf8').split('\n')) {
        const json = line.slice(line.indexOf('['))
        if (!line.includes('[')) continue
        at(`${file}: ${line.slice(0, 60)}`, () => parseStatus(json))
        read += 1
      }
    }
    expect(read).toBeGreaterThan(500)
  })

  test('agree between both versions of drbd-utils if they were taken together in a steady state', () => {
    const pairs = statusFiles.filter((file) => /(?:^|\/)before\.[^/]*(?<!v9\.34)\.json$/.test(file))
    let same = 0
    for (const file of pairs) {
      const newer = file.replace(/\.json$/, '.v9.34.json')
      if (newer === file || !existsSync(newer)) continue
      expect(withoutStatistics(parseStatus(readFileSync(newer, 'utf8'))), file).toEqual(
        withoutStatistics(parseStatus(readFileSync(file, 'utf8'))),
      )
      same += 1
    }
    expect(same).toBeGreaterThan(30)
  })

  test('parse as events, line by line', () => {
    for (const file of eventFiles) {
      const detector = new ChangeDetector()
      for (const line of readFileSync(file, 'utf8').split('\n').filter(Boolean))
        at(`${file}: ${line}`, () => detector.apply(parseEvent(line)))
      expect(detector.isComplete, file).toBe(true)
    }
  })

  test('parse as options', () => {
    const [shown] = parseShow(readFileSync(join(ofLabs, 'config/show-defaults.node-a2.json'), 'utf8'))
    expect(shown).toMatchObject({ name: expect.stringMatching(/^pvc-5d3b/), onSuspendedPrimaryOutdated: 'force-secondary' })
    expect(shown?.connections).toMatchObject([
      {
        peer: 'node-a1',
        peerNodeId: 0,
        fencing: 'dont-care',
        protocol: 'C',
        pingIntMs: 10_000,
        pingTimeoutMs: 500,
        allowTwoPrimaries: false,
      },
      { peer: 'node-b1', peerNodeId: 1, rrConflict: 'retry-connect' },
    ])
  })
})

/** Statistics move between any two readings. */
const withoutStatistics = (resources: readonly Resource[]) =>
  resources.map((resource) => ({
    ...resource,
    connections: resource.connections.map((connection) => ({
      ...connection,
      volumes: connection.volumes.map((volume) => ({ ...volume, outOfSyncKib: undefined })),
    })),
  }))

function at<T>(where: string, read: () => T): T {
  try {
    return read()
  } catch (cause) {
    throw new Error(`at ${where}`, { cause })
  }
}

const filesUnder = (path: string): string[] =>
  readdirSync(path, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
