import { expect, test } from 'vitest'
import { healthy, volume } from '../../../../test/support/known.ts'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import { room } from '../../../consensus/protocol/ids.ts'
import { parseShow } from '../../../domain/drbd/adapter/show.ts'
import { parseStatus } from '../../../domain/drbd/adapter/status.ts'
import { judgeFreezeMode } from '../../../domain/drbd/volume/freeze-mode.ts'
import type { AgentFacts } from '../agent-facts.ts'
import { checkAll } from '../catalogue.ts'
import { storageConditions } from './storage.ts'

test('check states the cost of a watchdog that outlasts the statement of freeze mode', () => {
  const detail = storageConditions.find(({ id }) => id === 'FreezeModeMissing')?.check?.detail
  const withWatchdog = (watchdogMs: number) =>
    detail?.({ storage: { volumes: [{}] }, state: { process: { watchdogMs } } } as unknown as AgentFacts)
  expect([withWatchdog(30_000), withWatchdog(60_000)]).toEqual(['', expect.stringContaining('wait for the watchdog')])
})

test.each([
  ['hidden-resync-option.show', '9.3.3', expect.stringMatching(/^not checked: resync-without-replication cannot be read/)],
  ['hidden-resync-option.show', '9.2.21', ''],
  ['resync-without-replication.show', '9.3.3', ''],
])('an option that drbdsetup hides is not taken for off (%s, DRBD %s)', (fixture, version, detail) => {
  const [resource = expect.fail()] = parseStatus(drbdFixture('survivor-secondary.status-9.22'))
  const [shown] = parseShow(drbdFixture(fixture))
  const judged = judgeFreezeMode({ resource, shown, ownRoom: room('a'), peerRoom: () => room('b'), usermodeHelper: 'disabled' })
  const { known } = healthy()
  const volumes = [{ ...volume, ...(judged.hidesResyncOption && { hidesResyncOption: true as const }) }]
  const results = checkAll({ ...known, storage: { ...known.storage, version, volumes } })
  expect(results.find(({ id }) => id === 'VolumeNotice')).toMatchObject({ outcome: 'pass', detail })
})

test('the target of a resync is not told to turn freeze mode on', () => {
  const { known } = healthy()
  const target = { ...volume, hasFreezeMode: false, reasons: ['volume 0 is Inconsistent here'], awaitsDisk: true } as const
  const results = checkAll({ ...known, storage: { ...known.storage, volumes: [target] } })
  expect(results.find(({ id }) => id === 'FreezeModeMissing')?.findings).toMatchObject([{ next: expect.stringMatching(/^it returns/) }])
})
