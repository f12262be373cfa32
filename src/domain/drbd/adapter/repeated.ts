/** Recognizes that drbdsetup has repeated its last answer. Pure. */
import { createHash } from 'node:crypto'
import { type Chunks, textOf } from '../../../lib/launcher.ts'

/** The parts of each line that do not matter, and the results in which they do. */
interface Noise<T> {
  readonly ignored: RegExp
  readonly unless: (parsed: T) => boolean
}

/**
 * With 200 volumes an answer has a megabyte, and is nearly always the same. It is compared in the pieces in which it arrived, because a
 * string of that size costs a collection of the whole heap.
 */
export class RepeatedAnswer<T> {
  readonly #parse: (text: string) => T
  readonly #noise: Noise<T> | undefined
  #last: { readonly digest: string; readonly parsed: T } | undefined

  constructor(parse: (text: string) => T, noise?: Noise<T>) {
    this.#parse = parse
    this.#noise = noise
  }

  /** @returns the same object as before if nothing has changed. */
  parse(answer: Chunks): T {
    const digest = digestOf(answer, this.#noise?.ignored)
    if (this.#last?.digest !== digest || this.#noise?.unless(this.#last.parsed))
      this.#last = { digest, parsed: this.#parse(textOf(answer)) }
    return this.#last.parsed
  }
}

function digestOf(answer: Chunks, ignored: RegExp | undefined): string {
  const hash = createHash('sha256')
  if (!ignored) return answer.reduce((sum, chunk) => sum.update(chunk), hash).digest('hex')
  let rest = ''
  for (const chunk of answer) {
    const text = rest + chunk.toString('latin1')
    const end = text.lastIndexOf('\n') + 1
    hash.update(text.slice(0, end).replace(ignored, '#'), 'latin1')
    rest = text.slice(end)
  }
  return hash.update(rest.replace(ignored, '#'), 'latin1').digest('hex')
}
