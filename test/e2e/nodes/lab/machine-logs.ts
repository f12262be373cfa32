/** Follows the console of a machine and the logs of its pods from outside, so that both outlive a reset. */
import { closeSync, globSync, linkSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** The last words of a kernel that resets its machine. */
const RESET_MESSAGES = { watchdog: 'softdog: Initiating system reboot', sysrq: 'sysrq: Resetting' }
export type Reset = keyof typeof RESET_MESSAGES

export const resetIn = (line: string): Reset | undefined =>
  (Object.keys(RESET_MESSAGES) as Reset[]).find((cause) => line.includes(RESET_MESSAGES[cause]))

export function every(periodMs: number, stopped: AbortSignal, work: () => void): void {
  const timer = setInterval(work, periodMs)
  stopped.addEventListener('abort', () => clearInterval(timer))
}

export function watchConsole(file: string, stopped: AbortSignal, onLine: (line: string) => void): void {
  const descriptor = openSync(file, 'a+')
  let unfinishedLine = ''
  every(200, stopped, () => {
    const lines = (unfinishedLine + readFileSync(descriptor, 'latin1')).split('\n')
    unfinishedLine = lines.pop() ?? ''
    for (const line of lines) onLine(line)
  })
  stopped.addEventListener('abort', () => closeSync(descriptor))
}

/** The kubelet removes a log with its pod. A hard link keeps it. */
export function keepPodLogs(from: string, to: string, stopped: AbortSignal): void {
  mkdirSync(to)
  every(1_000, stopped, () => {
    for (const file of globSync('*/*/*.log', { cwd: from })) {
      try {
        linkSync(join(from, file), join(to, file.replaceAll('/', '_')))
      } catch {
        // It is linked already, or was removed meanwhile.
      }
    }
  })
}
