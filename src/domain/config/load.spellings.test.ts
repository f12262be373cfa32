import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { defaultTimings } from '../../consensus/protocol/timings.ts'
import { checkConfiguration, parseConfiguration } from './load.ts'

const fileWith = (more: string, host = '10.0.0.11'): string =>
  `node: a1\nkeys: { file: /key }\npaths:\n  - &path { name: node, listenPort: 9812, advertiseHost: "${host}" }\n${more}\n`

describe('usual spellings', () => {
  test.each([
    ['isDryRun: yes', { isDryRun: true }],
    ['failover: { events: Off, singleNodes: off }', { failover: { events: false, singleNodes: 'off' } }],
    ['observe: { port: "9000" }', { observe: { port: 9000 } }],
    ['storageHooks: { preferredRooms: { a: 1, b: 01, c: no } }', { storageHooks: { preferredRooms: { a: '1', b: '01', c: 'no' } } }],
    ['cluster: { apiServers: { 01: "https://a:1" } }', { cluster: { apiServers: { '01': 'https://a:1' } } }],
    ['  - { <<: *path, name: storage, listenPort: 9813 }', { paths: [{}, { name: 'storage', advertiseHost: '10.0.0.11' }] }],
    ['containment: { rebootCommand: ["echo $(date)"] }', { containment: { rebootCommand: ['echo $(date)'] } }],
  ])('%s', (line, expected) => {
    expect(parseConfiguration(fileWith(line))).toMatchObject(expected)
  })

  test('$(NODE_IP) is expanded', () => {
    expect(parseConfiguration(fileWith('', '$(NODE_IP)'), { NODE_IP: '10.0.0.7' }).paths[0]?.advertiseHost).toBe('10.0.0.7')
  })

  test.each([
    ['a variable that is set', fileWith('', '$(NODE_IP)')],
    ['without a prefix length', fileWith('', '10.0.0.11/24')],
    ['without a port', fileWith('', '10.0.0.11:9812')],
    ['Markdown code fence', `\`\`\`yaml\n${fileWith('```')}`],
    ['no-break space', fileWith('').replace('node: a1', 'node:\u00a0a1')],
    ['no-break space', fileWith('log:\n\u00a0\u00a0level: info')],
    ['a tab', fileWith('log:\n\tlevel: info')],
    ['appears twice', fileWith('node: a2')],
  ])('the error names the cause: %s', (cause, text) => {
    expect(() => parseConfiguration(text)).toThrow(cause)
  })
})

test.each([
  ['failover: { maxFencedShare: 0.5 }', 'failover.maxFencedShare is deprecated'],
  ['power: { fenceAgents: { b1: { feeds: [{ agent: fence_ecloud, options: { apikey: k } }] } } }', 'the credential apikey'],
  ['timings: { heartbeatMs: 250 }', 'timings.heartbeatMs is deprecated'],
  ['watchdog: { kind: device, device: /host/dev/watchdog }', '/host/dev/watchdog0'],
  ['witness: { kind: http, url: "https://witness", caFile: /ca, tokenFile: /token }', 'port 9811'],
  ['  - { name: storage, listenPort: 9813, advertiseHost: 10.0.1.11/24 }', 'prefix length'],
])('%s is accepted with a warning', (line, warning) => {
  expect(checkConfiguration(fileWith(line)).warnings).toEqual([expect.stringContaining(warning)])
})

describe('derived timings', () => {
  const timingsOf = (line: string) => parseConfiguration(fileWith(line)).timings

  test('keep their defaults while those fit', () => {
    expect(timingsOf('timings: { detectMs: 2000, permitMs: 9000 }')).toEqual({ ...defaultTimings, detectMs: 2000, permitMs: 9000 })
  })

  test('fit any detection time that is shorter than the permit', () => {
    fc.assert(
      fc.property(fc.integer({ min: 100, max: 6000 }), fc.integer({ min: 1, max: 6000 }), (detectMs, marginMs) => {
        const { heartbeatMs } = timingsOf(`timings: { detectMs: ${detectMs}, permitMs: ${detectMs + marginMs} }`)
        expect(3 * heartbeatMs).toBeLessThanOrEqual(detectMs)
      }),
      { seed: 1, numRuns: 60 },
    )
  })

  test('give way to deprecated keys', () => {
    expect(timingsOf('timings: { detectMs: 600, heartbeatMs: 150 }')).toMatchObject({ heartbeatMs: 150, lateMs: 200 })
    expect(timingsOf('rollbackWindowMs: 5').formatRaiseMs).toBe(5)
    expect(timingsOf('timings: { formatRaiseMs: 7 }').formatRaiseMs).toBe(7)
  })
})
