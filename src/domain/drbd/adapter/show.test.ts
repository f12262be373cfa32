import { expect, test } from 'vitest'
import { drbdFixture, recordedStatus } from '../../../../test/support/survivor-views.ts'
import { judgeFreezeMode } from '../volume/freeze-mode.ts'
import { parseShow } from './show.ts'

test.each(['a"b', 'ends with \\', '", "fencing": "x'])('the unescaped secret %s changes nothing', (secret) => {
  const text = drbdFixture('show-defaults')
  const spoiled = text.replace(/("shared-secret": ").*"/, `$1${secret}"`)
  expect(spoiled).toContain(secret)
  expect(parseShow(spoiled)).toEqual(parseShow(text))
})

test('reads every path of a connection', () => {
  const second = '"path":{"_this_host":"ipv6 [fd00::2]:7001","_remote_host":"ipv6 [fd00::1]:7002"},"net"'
  expect(parseShow(drbdFixture('tiebreaker-idle.b2.show').replace('"net"', second))[0]?.connections[0]?.paths).toEqual([
    { local: { address: '10.77.0.22', port: 7000 }, remote: { address: '10.77.0.11', port: 7000 } },
    { local: { address: 'fd00::2', port: 7001 }, remote: { address: 'fd00::1', port: 7002 } },
  ])
})

test('reads the paths that drbdsetup 9.34 prints', () => {
  const text = drbdFixture('resync-without-replication.show')
  const pathsIn = (one: string) => parseShow(one)[0]?.connections[0]?.paths
  const remote = { address: '127.0.2.1', port: 7000 }
  expect(pathsIn(text)).toEqual([{ local: { address: '127.0.1.2', port: 7000 }, remote }])
  const linkLocal = text.replace('"127.0.1.2","port":7000,"family":"ipv4"', '"fe80::2%eth0","port":7000,"family":"ipv6"')
  expect(pathsIn(linkLocal)).toEqual([{ local: { address: 'fe80::2', port: 7000 }, remote }])
})

test('warns while DRBD 9.3 resyncs without replication', () => {
  const resource = recordedStatus('missed-by-diskless-writer.a1')
  const warns = (text: string) =>
    judgeFreezeMode({ resource, shown: parseShow(text)[0], ownRoom: 'a', peerRoom: () => 'b', usermodeHelper: 'disabled' }).warnings.some(
      (warning) => warning.includes('resync-without-replication is on'),
    )
  const text = drbdFixture('resync-without-replication.show')
  const turnedOff = text.replaceAll('"resync-without-replication":true', '"resync-without-replication":false')
  expect([text, turnedOff, drbdFixture('tiebreaker-idle.b2.show')].map(warns)).toEqual([true, false, false])
})

test('reads whether a replica prefers to read from its peers', () => {
  const text = drbdFixture('resync-without-replication.show')
  const texts = [text, text.replaceAll('prefer-local', 'prefer-remote'), drbdFixture('diskless-primary.show')]
  expect(texts.map((one) => parseShow(one)[0]?.prefersRemote)).toEqual([false, true, undefined])
})
