import { describe, expect, test } from 'vitest'
import { unfenceRequest } from './annotations.ts'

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
    ['ada', undefined],
    ['', undefined],
  ])('%j is read as %j', (value, request) => {
    expect(unfenceRequest(value, 'fence-7')).toEqual(request)
  })
})
