/** Tells systemd that a unit with `Type=notify` is ready. */
import { spawn } from 'node:child_process'

/** Uses systemd-notify, because Node has no Unix datagram sockets. `otherwise` describes the consequence of a failure. */
export function notifySystemd(otherwise: string): void {
  if (process.env['NOTIFY_SOCKET'] === undefined) return
  spawn('systemd-notify', ['--ready'], { stdio: 'ignore' }).on('error', (error) => {
    process.stderr.write(`roomfence: systemd-notify cannot be run (${error.message}): ${otherwise}\n`)
  })
}
