import { expect, test } from 'vitest'
import { AT_MS, healthy, statusIn, volume } from '../../test/support/known.ts'
import { first } from '../../test/support/protocol-states.ts'
import { JSON_NULL } from '../protocol/json.ts'
import { statusText } from './status.ts'

function textFor(isDryRun: boolean, membership = first): string {
  const { state, configured, storage } = healthy(membership).known
  const status = statusIn({ ...state, brakes: { ...state.brakes, isDryRun } }, AT_MS, {
    configured: { ...configured, hasWitness: false, watchdogMs: () => 60_000 },
    storage: { ...storage, volumes: [{ ...volume, hasFreezeMode: false }] },
    paths: ['node'],
  })
  return statusText(status, false)
}

test('a dry run lists the open decisions in order, each with its cost and a recommendation', () => {
  const decisions = [...textFor(true).matchAll(/^ {2}\d\. (.* \d+ s.*)\n +recommended: \S/gm)].map(([, reason]) => reason)
  const topics = ['No witness', 'watchdog timeout is 60 s', 'lack freeze mode', 'One heartbeat path', 'clock errors']
  expect(decisions).toEqual(topics.map((topic) => expect.stringContaining(topic)))
  expect(textFor(true)).toContain('--set config.isDryRun=false')
})

test('an armed agent lists none', () => {
  expect(textFor(false)).not.toMatch(/recommended:|No witness/)
})

test('a node that every majority needs comes first, because arming restarts its agent', () => {
  const pair = { ...first, members: first.members.filter(({ node }) => node.endsWith('1')) }
  expect(textFor(true, { ...pair, witness: JSON_NULL })).toContain('1. Every majority needs the same node')
  expect(textFor(true, pair)).not.toContain('Every majority')
})
