import { expect, test } from 'vitest'
import { judgeVersion, hasNewHandshake } from './version.ts'

test.each([
  ['unsupported', ['8.4.11', '9.0.32-1', '9.1.6']],
  ['faulty', ['9.1.7', '9.1.23', '9.2.2', '9.2.20', '9.3.3', '9.3.4']],
  ['good', ['9.2.21', '9.3.5', '9.3.10', '10.0.0']],
])('%s: %j', (verdict, versions) => expect(new Set(versions.map(judgeVersion))).toEqual(new Set([verdict])))

test('DRBD outdates a replica as the writer resumes since 9.2.20 and 9.3.4', () => {
  const versions = ['9.1.23', '9.2.19', '9.2.20', '9.3.3', '9.3.4', '9.4.0']
  expect(versions.filter(hasNewHandshake)).toEqual(['9.2.20', '9.3.4', '9.4.0'])
})
