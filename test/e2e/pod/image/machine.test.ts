import { expect, test } from 'vitest'
import { suiteOf } from './base.ts'
import { archiveOf, mirrorArgument } from './machine.ts'

const TARGETS = `https://packages.example.com/apt/ cloud main
http://mirror.example.com/debian/ bookworm main
http://mirror.example.com/debian/ bookworm-updates main
http://mirror.example.com/debian-security/ bookworm-security main`

test('the archive of a suite is found in apt’s sources', () => {
  expect(archiveOf(TARGETS, 'bookworm')).toBe('http://mirror.example.com/debian')
  expect(archiveOf(TARGETS, 'trixie')).toBeUndefined()
})

test.each([
  ['http://mirror.example.com/debian', 'http://mirror.example.com'],
  ['https://example.com/mirrors/debian', 'https://example.com/mirrors'],
  ['http://example.com/bookworm', ''],
])('the archive %s is given to the Dockerfile as "%s"', (archive, argument) => {
  expect(mirrorArgument(archive)).toBe(argument)
})

test('only a slim Debian base can be built locally', () => {
  expect(suiteOf('debian:bookworm-slim')).toBe('bookworm')
  expect(() => suiteOf('alpine:3')).toThrow('the base is alpine:3')
})
