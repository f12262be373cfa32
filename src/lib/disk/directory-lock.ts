/**
 * An exclusive lock on a directory. The holder listens on a Unix socket in it. This needs write permission, works across namespaces, and
 * ends with the process. A `lock` file names the holder for operators.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, linkSync, openSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Server } from 'node:net'
import { join } from 'node:path'
import { readOptional } from './files.ts'
import { DurableError, errnoOf, refusedBySystem } from './state-file.ts'

export interface DirectoryLock {
  release(): Promise<void>
}

const LOCK = 'lock.sock'

async function listen(address: string, onWanted: () => void): Promise<Server> {
  const server = createServer((socket) => {
    socket.destroy()
    onWanted()
  })
  // A later error, such as a failed accept, must not end the holder.
  server.on('error', () => {})
  await once(server.listen({ path: address }), 'listening')
  return server.unref()
}

const isAnswered = (address: string): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ path: address }, () => {
      socket.destroy()
      resolve(true)
    })
    // Any other error means that the holder is stalled and its backlog is full.
    socket.on('error', (error) => resolve(!NOBODY.has(errnoOf(error) ?? '')))
  })
const NOBODY: ReadonlySet<string> = new Set(['ECONNREFUSED', 'ENOENT'])

/** Several processes may find a dead holder at once and replace its socket. Each of them listens before it does so, which makes it visible here. */
async function mayOthersTakeIt(directory: string, addressOf: (name: string) => string): Promise<boolean> {
  const others = readdirSync(directory).filter((name) => /^lock-.*\.sock$/.test(name))
  return (await Promise.all(others.map((name) => isAnswered(addressOf(name))))).includes(true)
}

/**
 * @param onWanted somebody else tries to take the directory
 * @throws DurableError `locked`, or what the operating system refused.
 */
export async function lockDirectory(directory: string, onWanted: () => void = () => undefined): Promise<DirectoryLock> {
  const holderFile = join(directory, 'lock')
  const socketFile = join(directory, LOCK)
  const mine = `lock-${randomBytes(6).toString('hex')}.sock`
  const inUse = (): DurableError =>
    new DurableError(
      'locked',
      directory,
      `it is in use by another program (${readOptional(holderFile) ?? 'unknown process'})`,
      'stop that program, or give this one a directory of its own (stateDirectory)',
    )
  let server: Server | undefined
  let folder: number | undefined
  let own: number | undefined
  try {
    folder = openSync(directory, 'r')
    // Addresses of sockets have at most 107 bytes, and directories may have longer names.
    const addressOf = (name: string): string => `/proc/self/fd/${folder}/${name}`
    server = await listen(addressOf(mine), onWanted)
    own = inodeOf(join(directory, mine))
    const isFree = isLinked(join(directory, mine), socketFile)
    if (!isFree && (await isAnswered(addressOf(LOCK)))) throw inUse()
    // The socket belongs to a process that has ended.
    if (!isFree) renameSync(join(directory, mine), socketFile)
    else rmSync(join(directory, mine))
    if ((await mayOthersTakeIt(directory, addressOf)) || inodeOf(socketFile) !== own) throw inUse()
    writeFileSync(holderFile, `process ${process.pid}\n`, { mode: 0o600 })
  } catch (cause) {
    server?.close()
    rmSync(join(directory, mine), { force: true })
    throw cause instanceof DurableError ? cause : refusedBySystem(directory, 'locking the directory', cause)
  } finally {
    if (folder !== undefined) closeSync(folder)
  }
  const held = server
  return {
    release: () =>
      new Promise((resolve) => {
        // Do not remove the socket of a process that has taken the lock since.
        if (inodeOf(socketFile) === own) for (const file of [holderFile, socketFile]) removeIfAllowed(file)
        held.close(() => resolve())
      }),
  }
}

const inodeOf = (file: string): number | undefined => statSync(file, { throwIfNoEntry: false })?.ino

/** Returns false if the target exists. */
function isLinked(from: string, to: string): boolean {
  try {
    linkSync(from, to)
    return true
  } catch (cause) {
    if (errnoOf(cause) === 'EEXIST') return false
    throw cause
  }
}

function removeIfAllowed(file: string): void {
  try {
    rmSync(file, { force: true })
  } catch {
    // The disk became read-only. The leftover socket has no listener, so it does not hold the lock.
  }
}
