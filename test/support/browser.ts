/** A headless Chromium, by the few commands of its DevTools protocol that a test of a page needs. */
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export interface Browser {
  readonly open: (url: string, width: number, height: number) => Promise<Page>
  readonly close: () => Promise<void>
}

export interface Page {
  readonly navigate: (url: string) => Promise<void>
  /** The value of an expression in the page; a JSON value. */
  readonly evaluate: (expression: string) => Promise<unknown>
  /** PNG, as high as the page is, or so many pixels at most. */
  readonly screenshot: (maxHeight: number) => Promise<Buffer>
  /** Renders the page in greyscale. */
  readonly withoutColours: () => Promise<void>
  readonly emulate: (how: { readonly width: number; readonly scheme: 'light' | 'dark'; readonly media?: 'print' }) => Promise<void>
}

const PROGRAM = process.env['CHROMIUM'] || 'chromium'
const FLAGS = [
  '--headless=new',
  '--remote-debugging-port=0',
  '--disable-gpu',
  '--hide-scrollbars',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--ignore-certificate-errors',
  // Without it Chromium does not start as root.
  ...(process.getuid?.() === 0 ? ['--no-sandbox'] : []),
]

interface Answer {
  readonly id?: number
  readonly result?: Readonly<Record<string, unknown>>
  readonly error?: { readonly message: string }
}

function addressOf(browser: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    let printed = ''
    browser.on('error', reject)
    browser.on('exit', () => reject(new Error(`${PROGRAM} ended: ${printed}`)))
    browser.stderr?.on('data', (chunk: Buffer) => {
      printed += chunk.toString()
      const [, address] = /DevTools listening on (\S+)/.exec(printed) ?? []
      if (address !== undefined) resolve(address)
    })
  })
}

export async function openBrowser(): Promise<Browser> {
  const profile = mkdtempSync(join(tmpdir(), 'roomfence-browser-'))
  const program = spawn(PROGRAM, [...FLAGS, `--user-data-dir=${profile}`, 'about:blank'], { stdio: ['ignore', 'ignore', 'pipe'] })
  const socket = new WebSocket(await addressOf(program))
  await new Promise((resolve, reject) => {
    socket.addEventListener('open', resolve)
    socket.addEventListener('error', reject)
  })
  const asked = new Map<number, (answer: Answer) => void>()
  socket.addEventListener('message', ({ data }) => {
    const answer = JSON.parse(String(data)) as Answer
    if (answer.id !== undefined) asked.get(answer.id)?.(answer)
  })
  const ask = (method: string, params: object = {}, sessionId?: string): Promise<Readonly<Record<string, unknown>>> =>
    new Promise((resolve, reject) => {
      const id = asked.size + 1
      asked.set(id, ({ result, error }) => (error ? reject(new Error(`${method}: ${error.message}`)) : resolve(result ?? {})))
      socket.send(JSON.stringify({ id, method, params, sessionId }))
    })
  return {
    open: async (url, firstWidth, height) => {
      let width = firstWidth
      const { targetId } = await ask('Target.createTarget', { url: 'about:blank' })
      const { sessionId } = await ask('Target.attachToTarget', { targetId, flatten: true })
      const here = async (method: string, params?: object) => ask(method, params, String(sessionId))
      const size = async (pixels: number) =>
        here('Emulation.setDeviceMetricsOverride', { width, height: pixels, deviceScaleFactor: 1, mobile: width < 600 })
      await size(height)
      await here('Page.navigate', { url })
      const evaluate: Page['evaluate'] = async (expression) => {
        const { result } = await here('Runtime.evaluate', { expression, returnByValue: true })
        return (result as { readonly value?: unknown } | undefined)?.value
      }
      return {
        evaluate,
        navigate: async (next) => void (await here('Page.navigate', { url: next })),
        emulate: async ({ scheme, media = '', ...how }) => {
          ;({ width } = how)
          await size(height)
          await here('Emulation.setEmulatedMedia', { media, features: [{ name: 'prefers-color-scheme', value: scheme }] })
        },
        withoutColours: async () => void (await here('Emulation.setEmulatedVisionDeficiency', { type: 'achromatopsia' })),
        screenshot: async (maxHeight) => {
          await size(Math.min(maxHeight, Number(await evaluate('document.documentElement.scrollHeight'))))
          const { data } = await here('Page.captureScreenshot', { format: 'png' })
          await size(height)
          return Buffer.from(String(data), 'base64')
        },
      }
    },
    close: async () => {
      const hasEnded = new Promise((resolve) => program.once('exit', resolve))
      program.kill()
      await hasEnded
      socket.close()
      rmSync(profile, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 })
    },
  }
}
