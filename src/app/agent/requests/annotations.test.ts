import { describe, expect, test } from 'vitest'
import { unfenceRequest, unfenceValue } from './annotations.ts'

describe('an un-fence asked for by annotation', () => {
  test.each([
    ['true', { isForced: false, by: 'annotation' }],
    ['fence-7', { isForced: false, by: 'annotation' }],
    ['true,ada', { isForced: false, by: 'ada' }],
    ['true,force', { isForced: true, by: 'annotation' }],
    ['fence-7,force,ada', { isForced: true, by: 'ada' }],
    ['fence-6,ada', undefined],
    ['fence-6,fence-7,ada', undefined],
    ['fence-7, ada', { isForced: false, by: 'ada' }],
    ['ada,true', { isForced: false, by: 'ada' }],
    ['force', { isForced: true, by: 'annotation' }],
    ['force,fence-6', undefined],
    ['true force ada', { isForced: true, by: 'ada' }],
    ['true, ada , force', { isForced: true, by: 'ada' }],
    ['true,ada without force', { isForced: false, by: 'ada without force' }],
    ['true ada without force', { isForced: false, by: 'ada without force' }],
    ['true,force majeure team', { isForced: false, by: 'force majeure team' }],
    ['do not force', undefined],
    ['true,\u001b[2Jada', undefined],
    ['ada', undefined],
    ['', undefined],
  ])('%j is read as %j', (value, request) => {
    expect(unfenceRequest(value, 'fence-7')).toEqual(request)
  })
})

test('a name has at most 253 characters', () => {
  expect(unfenceRequest(`true,${'a'.repeat(253)}`, 'fence-7')).toBeDefined()
  expect(unfenceRequest(`true,${'a'.repeat(254)}`, 'fence-7')).toBeUndefined()
})

test.each(['force', 'air force', 'ada,force'])('the name %j on the command line does not force the un-fence', (name) => {
  expect(unfenceRequest(unfenceValue(name, false), 'fence-7')).toMatchObject({ isForced: false })
})
