/** A token from a file that is replaced while we run. */
import { readSmallFileAsync } from '../disk/files.ts'

const READ_EVERY_MS = 5_000

export class TokenFile {
  readonly #file: string
  #known: string | undefined
  #readAtMs = -Infinity
  #reading: Promise<string> | undefined

  constructor(file: string) {
    this.#file = file
  }

  /** Returns the cached token. Only the first call waits for the disk, for at most `timeoutMs`. */
  async current(timeoutMs: number): Promise<string> {
    const isOld = performance.now() - this.#readAtMs > READ_EVERY_MS
    if (this.#known === undefined) return this.#withTimeout(this.#read(), timeoutMs)
    // If the file is unreadable, keep the old token and let the server judge it.
    if (isOld) this.#read().catch(() => undefined)
    return this.#known
  }

  /** Reads the file again after the token was refused. */
  async reload(timeoutMs: number): Promise<string> {
    return this.#withTimeout(this.#read(), timeoutMs)
  }

  #read(): Promise<string> {
    this.#readAtMs = performance.now()
    this.#reading ??= readSmallFileAsync(this.#file)
      .then((text) => {
        this.#known = text.trim()
        return this.#known
      })
      .finally(() => (this.#reading = undefined))
    return this.#reading
  }

  async #withTimeout(text: Promise<string>, timeoutMs: number): Promise<string> {
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<never>((_, reject) => {
      timer = setTimeout(() => reject(new Error(`${this.#file} was not read within ${timeoutMs} ms`)), timeoutMs)
    })
    return Promise.race([text, late]).finally(() => clearTimeout(timer))
  }
}
