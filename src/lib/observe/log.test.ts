import { expect, test } from 'vitest'
import { createLog } from './log.ts'

test('a line has its level as a word, and names both the agent’s node and the node that it concerns', () => {
  const lines: string[] = []
  createLog('warn', 'a1', (line) => void lines.push(line)).warn({ node: 'b1' }, 'b1 is silent')
  expect(lines[0]).toMatch(/^\{"level":"warn","time":"[^"]+","agent_node":"a1","node":"b1","msg":"b1 is silent"\}\n$/)
})

test('a line includes the details of an error', () => {
  const lines: string[] = []
  createLog('warn', 'a1', (line) => void lines.push(line)).warn({ error: new TypeError('no such pod') }, 'it failed')
  expect(lines[0]).toContain('"message":"no such pod"')
})
