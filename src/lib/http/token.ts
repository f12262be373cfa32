/** A token from a file that is replaced while we run. Adapter. */
import { readSmallFileAsync } from '../disk/files.ts'

export interface Token {
  /** Returns the cached token. Only the first call waits for the disk, for at most `limitMs`. */
  readonly current: (limitMs: number) => Promise<string>
  /** Reads the file again after the token was refused. */
  readonly again: (limitMs: number) => Promise<string>
}

const READ_EVERY_MS = 5_000

export function tokenIn(file: string): Token {
  let known: string | undefined
  let readAtMs = -Infinity
  let reading: Promise<string> | undefined
  const read = (): Promise<string> => {
    readAtMs = performance.now()
    reading ??= readSmallFileAsync(file)
      .then((text) => {
        known = text.trim()
        return known
      })
      .finally(() => (reading = undefined))
    return reading
  }
  const within = async (text: Promise<string>, limitMs: number): Promise<string> => {
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<never>((_, reject) => {
      timer = setTimeout(() => reject(new Error(`${file} was not read within ${limitMs} ms`)), limitMs)
    })
    return Promise.race([text, late]).finally(() => clearTimeout(timer))
  }
  return {
    current: async (limitMs) => {
      const isOld = performance.now() - readAtMs > READ_EVERY_MS
      if (known === undefined) return within(read(), limitMs)
      // If the file is unreadable, keep the old token and let the server judge it.
      if (isOld) read().catch(() => undefined)
      return known
    },
    again: async (limitMs) => within(read(), limitMs),
  }
}
