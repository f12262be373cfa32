import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { featuredScenarios } from '../../testbed/demo/run/find-scenario.ts'

test('the help of the demo names each of its scenarios', () => {
  const help = execFileSync(process.execPath, [fileURLToPath(new URL('main.ts', import.meta.url)), 'demo', '--help'], { encoding: 'utf8' })
  const scenarios = featuredScenarios()
  const named = help
    .slice(help.indexOf('Scenarios:'))
    .split(/[\s,]+/)
    .filter((word) => scenarios.has(word))
  expect(named.toSorted()).toEqual([...scenarios.keys()].toSorted())
})

test('the help puts every command into a group, with the internal ones last', () => {
  const help = execFileSync(process.execPath, [fileURLToPath(new URL('main.ts', import.meta.url)), '--help'], { encoding: 'utf8' })
  const headings = help.match(/^\S.*:$/gm) ?? []
  expect([headings[1], headings.at(-1)]).toEqual(['Inspect the cluster:', expect.stringMatching(/^Internal/)])
  expect(headings.join()).not.toMatch(/commands/i)
})
