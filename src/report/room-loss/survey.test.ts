import { expect, test } from 'vitest'
import type { Capacity, Fit } from '../../domain/scheduling/capacity.ts'
import { flatten } from '../check.ts'
import { webhookProblems } from './survey.ts'

test.each<readonly [string, string, Fit | undefined, number]>([
  ['stays behind', 'b1', undefined, 1],
  ['finds no node', 'b1', { answer: 'does-not-fit', code: 'NodeAffinity' }, 1],
  ['moves', 'b1', { answer: 'fits' }, 0],
  ['survives', 'a1', undefined, 0],
])('judges a webhook whose only pod %s', (_title, node, fit, obstacles) => {
  const webhook = {
    name: 'policy.example.com',
    configuration: '',
    resources: ['nodes'],
    pods: [{ namespace: 'policy', name: 'hook', node }],
  }
  const fits: Capacity['fits'] = new Map(fit && [['policy/hook', fit]])
  expect(flatten(webhookProblems(new Set(['b1']), [webhook], { fits })).filter(({ code }) => code === 'WebhookLost')).toHaveLength(
    obstacles,
  )
})
