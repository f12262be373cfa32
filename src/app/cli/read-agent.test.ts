import { expect, onTestFinished, test, vi } from 'vitest'
import { answerAndPrint } from './read-agent.ts'

const answer = { by: 'ada\u001b[2J\u009b31m\r\u202eZoë' }

async function printedAs(output: 'text' | 'json' | 'yaml'): Promise<string> {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true)
  onTestFinished(() => write.mockRestore())
  await answerAndPrint(
    async () => answer,
    output,
    ({ by }) => `by\t${by}\n`,
  )
  return String(write.mock.lastCall?.[0])
}

test('control characters in an answer are spelled out, and other text stays', async () => {
  expect(await printedAs('text')).toBe('by\tada\\u001b[2J\\u009b31m\\u000d\\u202eZoë\n')
  expect(await printedAs('yaml')).not.toMatch(/(?!\n)\p{Cc}/u)
})

test('JSON has no control characters, and keeps its value', async () => {
  const printed = await printedAs('json')
  expect(printed).not.toMatch(/(?!\n)\p{Cc}/u)
  expect(JSON.parse(printed)).toEqual(answer)
})
