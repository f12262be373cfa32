import { describe, expect, test } from 'vitest'
import { volumeWith } from '../../../../test/support/repair-readings.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { parseShow } from '../adapter/show.ts'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import { commandLine } from '../commands.ts'
import { planAutoPromote } from './loser.ts'

describe('auto-promote', () => {
  const [on, off] = ['true', 'false'].map((value) => parseShow(drbdFixture('show-defaults').replace(/(?<="auto-promote": )\w+/, value))[0])
  const lineOf = (change: Partial<Parameters<typeof planAutoPromote>[0]> = {}) => {
    const view = {
      resource: volumeWith({ b1: {} }),
      shown: on,
      isFenced: true,
      isDemoting: false,
      isOff: false,
      survivorReport: () => [storageEntry('a1')],
    }
    const step = planAutoPromote({ ...view, ...change })
    return step && commandLine(step.command).join(' ')
  }
  const TURN_OFF = 'resource-options pvc-1 --auto-promote=no'

  test('is turned off on a fenced node while no survivor uses the volume, and again after an adjust', () => {
    expect([lineOf(), lineOf({ isOff: true }), lineOf({ isOff: true, shown: off })]).toEqual([TURN_OFF, TURN_OFF, undefined])
  })

  test('stays on while no survivor reports the volume, or one is Primary', () => {
    const reports = [undefined, [], [storageEntry('a1', { isPrimary: true })]]
    expect(reports.map((report) => lineOf({ survivorReport: () => report }))).toEqual([undefined, undefined, undefined])
  })

  test('stays on until the demotion', () => {
    expect(lineOf({ resource: volumeWith({ b1: {} }, { role: 'Primary' }) })).toBeUndefined()
  })

  test('stays off until the kill has ended', () => {
    expect(lineOf({ isFenced: false, isDemoting: true, isOff: true, shown: off })).toBeUndefined()
  })

  test('is turned on after the un-fence, unless an operator had turned it off', () => {
    const lines = [true, false].map((isOff) => lineOf({ isFenced: false, isOff, shown: off }))
    expect(lines).toEqual(['resource-options pvc-1 --auto-promote=yes', undefined])
  })
})
