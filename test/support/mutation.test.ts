import { expect, test } from 'vitest'
import { edit, editedText } from './mutation.ts'

const SOURCE = 'const one = () => isOk(a, b)\nexport function two() {\n  return isOk(\n    a,\n    b,\n  )\n}\n'

test('a condition is found in its function, however it is formatted', () => {
  expect(editedText(SOURCE, edit('x.ts#two', 'isOk(a, b)', 'true'))).toBe(
    'const one = () => isOk(a, b)\nexport function two() {\n  return true\n}\n',
  )
})

test.each(['x.ts', 'x.ts#three'])('an ambiguous or missing condition in %s is an error', (place) => {
  expect(() => editedText(SOURCE, edit(place, 'isOk(a, b)', 'true'))).toThrow('must contain it once')
})
