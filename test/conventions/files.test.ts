/** Committed files contain nothing that is specific to one machine. */
import { describe, expect, test } from 'vitest'
import { committedFiles, modulesIn, textOf } from './files.ts'

/** Put together here, so that this file does not hold what it looks for. */
const machinePaths = ['work', 'root'].map((folder) => `/${folder}/`)
const machinePath = new RegExp(`(?<![\\w.~}*/-])(?:${machinePaths.join('|')})`)

const isRegistryLine = (line: string): boolean => /"resolved": "[\w+]+:|registry\s*=|\b_auth\b|_authToken/.test(line)

const isHookAtTop = (line: string): boolean => /^(?:before|after)(?:Each|All)\(/.test(line)

const linesWith = (file: string, text: string, isWrong: (line: string) => boolean): readonly string[] =>
  text.split('\n').flatMap((line, index) => (isWrong(line) ? [`${file}:${index + 1}: ${line.trim().slice(0, 120)}`] : []))

const isText = (file: string): boolean => !/\.(?:png|gz|ico|woff2?)$/.test(file)

describe('committed files', () => {
  const files = committedFiles()

  test('contain no path of a developer’s machine', () => {
    expect(files.filter(isText).flatMap((file) => linesWith(file, textOf(file), (line) => machinePath.test(line)))).toEqual([])
  })

  test('name no package registry', () => {
    const found = ['package-lock.json', 'package.json', '.npmrc'].flatMap((file) => linesWith(file, textOf(file), isRegistryLine))
    expect(found).toEqual([])
  })

  test('have no top-level hook in a shared test module, where only a worker’s first file would get it', () => {
    const shared = modulesIn('test').filter((file) => !file.endsWith('.test.ts'))
    expect(shared.flatMap((file) => linesWith(file, textOf(file), isHookAtTop))).toEqual([])
  })

  test('include no installed or built file', () => {
    expect(files).toContain('package-lock.json')
    expect(files.filter((file) => /(?:^|\/)(?:node_modules|dist|coverage)\//.test(file))).toEqual([])
  })
})

describe('the checks detect forbidden content', () => {
  test.each([
    [`const folder = '${machinePaths[0]}main'`, true],
    [`cd ${machinePaths[1]}.cache`, true],
    [`"file://${machinePaths[0]}x"`, false],
    [`a rest${machinePaths[0]}ratio`, false],
    [`https://example.com${machinePaths[1]}of`, false],
  ])('%s: %s', (line, isWrong) => {
    expect(machinePath.test(line)).toBe(isWrong)
  })

  test.each([
    ['      "resolved": "https://registry.example/x.tgz",', true],
    ['registry=https://registry.example/', true],
    ['omit-lockfile-registry-resolved=true', false],
  ])('%s: %s', (line, isWrong) => {
    expect(isRegistryLine(line)).toBe(isWrong)
  })

  test.each([
    ['afterEach(async () => {', true],
    ['    afterEach(async () => {', false],
  ])('%s: %s', (line, isWrong) => {
    expect(isHookAtTop(line)).toBe(isWrong)
  })
})
