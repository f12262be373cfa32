/** Shell completion for commands, options and their choices. Pure. */
import type { Command } from 'commander'

/** @param words after the program's name; the last one is being typed, and may be empty */
export function candidates(program: Command, words: readonly string[]): readonly string[] {
  const typed = words.at(-1) ?? ''
  const command = program.commands.find((one) => one.name() === words[0])
  const offered = (): readonly string[] => {
    if (words.length <= 1 || !command) return words.length <= 1 ? program.commands.map((one) => one.name()) : []
    const before = command.options.find(({ short, long }) => [short, long].includes(words.at(-2)))
    return before?.argChoices ?? command.options.map(({ long }) => long ?? '')
  }
  return offered().filter((word) => word !== '' && word.startsWith(typed))
}

export const BASH = `_roomfence() { mapfile -t COMPREPLY < <("$1" complete -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null); }
complete -o default -F _roomfence roomfence
`
