/** The command that ends the wait of fenced nodes. Pure. */
import type { RecordedReturn } from './fence.ts'

export function returnCommand(step: RecordedReturn['step'], nodes: readonly string[]): string {
  if (step === 'end-maintenance') return `roomfence end-maintenance --node ${nodes.join(',')} --by NAME`
  const command = `roomfence unfence --node ${nodes.join(',')} --by NAME`
  return step === 'wait' ? `wait: it is retried by itself. To skip every check except the kill: ${command} --force` : command
}
