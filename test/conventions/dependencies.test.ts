/** Every dependency has its reason, and its exact version. */
import { expect, test } from 'vitest'
import { textOf } from './files.ts'

interface Package {
  readonly dependencies?: Readonly<Record<string, string>>
  readonly devDependencies: Readonly<Record<string, string>>
}

const namesIn = (page: string): readonly string[] => [...page.matchAll(/^\| `([^`]+)` \| .{4,} \|$/gm)].map(([, name = '']) => name)
const { dependencies, devDependencies } = JSON.parse(textOf('package.json')) as Package

test('docs/develop/dependencies.md has one line for each dependency', () => {
  expect(namesIn(textOf('docs/develop/dependencies.md')).toSorted()).toEqual(Object.keys(devDependencies).toSorted())
})

test('the package has no run-time dependencies, because it ships a bundle', () => {
  expect(dependencies).toBeUndefined()
})

test('no required package is limited to one platform', () => {
  const { packages } = JSON.parse(textOf('package-lock.json')) as {
    packages: Record<string, { os?: unknown; cpu?: unknown; optional?: true }>
  }
  expect(Object.entries(packages).filter(([, { os, cpu, optional }]) => (os ?? cpu) !== undefined && optional !== true)).toEqual([])
})

test('a line without a reason does not count', () => {
  expect(namesIn('| `left-pad` |  |\n| `zod` | one schema for what comes in |')).toEqual(['zod'])
})

test('versions are exact', () => {
  expect(
    Object.entries(devDependencies).filter(([, version]) => !version.startsWith('file:') && !/^\d+\.\d+\.\d+(?:-[\w.]+)?$/.test(version)),
  ).toEqual([])
})
