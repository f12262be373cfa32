/** Blocks of commands in the pages, and what the pages say of them to the test: comments that no reader sees. Pure. */

/** The loss comes first, while room B still has its VMs. */
export const SCENES = ['room-b is lost', 'room-b runs again', 'room-b is back', 'well', 'the end'] as const
export type Scene = (typeof SCENES)[number]

export interface Block {
  readonly page: string
  /** The number of its first line, starting at 1. */
  readonly line: number
  readonly text: string
  readonly scene: Scene
  /** Why it is left out here. */
  readonly notRun: string | undefined
}

/** `<!-- not run: REASON -->` or `<!-- when SCENE -->`, right before a block. */
const MARK = /^<!-- (?:not run: (?<notRun>.+)|when (?<scene>.+)) -->$/
const COMMAND = /(?:^|[|&(])\s*(?:[A-Z_]+=\S+ )?(?:kubectl|roomfence|\/var\/lib\/roomfence\/roomfence)\s+[-a-z]/m

const isScene = (text: string): text is Scene => (SCENES as readonly string[]).includes(text)

const withoutIndent = (lines: readonly string[]): string => {
  const indent = Math.min(...lines.filter((line) => line.trim() !== '').map((line) => line.length - line.trimStart().length))
  return lines
    .map((line) => line.slice(indent))
    .join('\n')
    .trim()
}

/** Every block of the page that has a command of kubectl or roomfence. Output and files have none at the beginning of a line. */
export const commandBlocks = (page: string, text: string): readonly Block[] =>
  allBlocks(page, text).filter((block) => COMMAND.test(block.text))

export function allBlocks(page: string, text: string): readonly Block[] {
  const lines = text.split('\n')
  const found: Block[] = []
  let before = ''
  for (let index = 0; index < lines.length; index++) {
    const line = lines[index] ?? ''
    const isFence = line.trimStart().startsWith('```')
    const isIndented = /^ {4,}\S/.test(line) && (lines[index - 1] ?? '').trim() === ''
    if (!isFence && !isIndented) {
      if (line.trim() !== '') before = line.trim()
      continue
    }
    const first = isFence ? index + 1 : index
    let end = first
    while (end < lines.length && (isFence ? !lines[end]?.trimStart().startsWith('```') : /^(?: {4}|\s*$)/.test(lines[end] ?? ''))) end++
    const block = withoutIndent(lines.slice(first, end))
    const { notRun, scene = 'well' } = MARK.exec(before)?.groups ?? {}
    if (!isScene(scene)) throw new Error(`${page}:${first}: "when ${scene}"; allowed: ${SCENES.join(', ')}`)
    found.push({ page, line: first + 1, text: block, scene, notRun })
    before = ''
    index = isFence ? end : end - 1
  }
  return found
}
