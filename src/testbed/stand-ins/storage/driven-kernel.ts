/** Takes the place of kernel.ts when a storage driver is used: each VM's requests go to a writer of the driver. Run as `driven-kernel.ts SOCKET DRIVER NODE`. */
import { spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { createInterface } from 'node:readline'
import type { LocalRequest } from './kernel.ts'

const [path = '', program = '', node = ''] = process.argv.slice(2)

function startWriter(resource: string) {
  const child = spawn(program, ['write', node, resource])
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  let errors = ''
  child.stderr.on('data', (chunk) => (errors += String(chunk)))
  child.stdin.on('error', () => undefined)
  return { input: child.stdin, errors: () => errors.trim(), nextLine: async () => (await lines.next()).value }
}

async function serve(socket: Socket): Promise<void> {
  const answer = (value: object): void => void socket.write(`${JSON.stringify(value)}\n`)
  let writer: ReturnType<typeof startWriter> | undefined
  socket.on('close', () => writer?.input.end())
  for await (const line of createInterface(socket)) {
    const request = JSON.parse(line) as LocalRequest
    if (request.type === 'open') {
      writer = startWriter(request.resource)
      const disk = await writer.nextLine()
      answer(disk === undefined ? { error: 'EROFS', reason: writer.errors() } : { ok: true, disk })
    } else if (request.type === 'read') {
      let content = ''
      for (let record = await writer?.nextLine(); record; record = await writer?.nextLine()) content += `${record}\n`
      answer({ ok: true, content })
    } else if (request.type === 'write') {
      writer?.input.write(`${request.line}\n`)
      answer((await writer?.nextLine()) === 'ok' ? { ok: true } : { error: 'EIO' })
    }
  }
}

rmSync(path, { force: true })
process.stdin.on('end', () => process.exit(0)).resume()
createServer((socket) => {
  socket.on('error', () => undefined)
  serve(socket).catch(() => socket.destroy())
}).listen(path, () => process.stdout.write('up\n'))
