/** The page of `roomfence ui` in a browser, while a scenario runs: what it answered, one answer after the other, and how it looked. */
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { openBrowser, type Page } from '../../support/browser.ts'

export interface Moment {
  readonly answer: string
  /** What stands below it. */
  readonly text: string
}

export interface PageWatch {
  readonly moments: readonly Moment[]
  /** What the page loads beside its own stream; nothing, as it is one file. */
  readonly foreign: () => Promise<unknown>
  readonly end: () => Promise<void>
}

const PHONE = { width: 390, height: 780 }
const LOOK_EVERY_MS = 200
const READ = `({ answer: document.querySelector('h1')?.textContent ?? '', text: document.getElementById('answer')?.innerText ?? '' })`

/** Starts it as soon as the agent of that node answers. */
export async function linkOf(
  program: readonly string[],
  directory: string,
  node = 'a1',
  more: readonly string[] = [],
): Promise<{ readonly link: string; readonly end: () => void }> {
  const config = join(directory, `${node}.yaml`)
  for (;;) {
    const [file = '', ...before] = program
    const page = spawn(file, [...before, 'ui', '--port', '0', '--config', config, ...more], { stdio: ['pipe', 'pipe', 'ignore'] })
    let printed = ''
    const link = await new Promise<string | undefined>((resolve) => {
      page.on('exit', () => resolve(undefined))
      page.stdout.on('data', (chunk: Buffer) => {
        printed += chunk.toString()
        const [found] = /^http\S+/m.exec(printed) ?? []
        if (found !== undefined) resolve(found)
      })
    })
    if (link !== undefined) return { link, end: () => page.stdin.end() }
    await sleep(existsSync(config) ? 500 : 100)
  }
}

/** A moment is another answer, or the same one for another reason. */
const kindOf = ({ answer, text }: Pick<Moment, 'answer' | 'text'>): string => `${answer} ${text.replaceAll(/\d+/g, '#')}`

export async function watchPage(program: readonly string[], directory: string): Promise<PageWatch> {
  const browser = await openBrowser()
  const { link, end } = await linkOf(program, directory)
  const page: Page = await browser.open(link, PHONE.width, PHONE.height)
  const moments: Moment[] = []
  const over = new AbortController()
  const watching = (async () => {
    while (!over.signal.aborted) {
      const seen = (await page.evaluate(READ)) as Pick<Moment, 'answer' | 'text'>
      const last = moments.at(-1)
      if (seen.answer !== '' && (!last || kindOf(last) !== kindOf(seen))) moments.push(seen)
      await sleep(LOOK_EVERY_MS)
    }
  })()
  return {
    moments,
    foreign: async () =>
      page.evaluate(
        'performance.getEntriesByType("resource").map(({ name }) => new URL(name).pathname).filter((path) => path !== "/live")',
      ),
    end: async () => {
      over.abort()
      await watching
      end()
      await browser.close()
    },
  }
}
