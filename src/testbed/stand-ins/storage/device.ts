/** A replica as others use it: the block device that a virtual machine opens, and the state that drbdsetup reads and changes. */
import type { PeerConnection } from './peer-connection.ts'
import type { Fencing, Refusal, ResourceConfig, ResourceState, ThirdEnd } from './state.ts'

export type WriteResult = 'ok' | 'EIO'

export interface Opener {
  readonly command: string
  readonly pid: number
  readonly openedAt: Date
}

export interface Resource {
  readonly config: ResourceConfig
  readonly connection: Pick<PeerConnection, 'accept' | 'stop'>
  /** The second connection, if the volume has a tie-breaker. */
  readonly tieBreaker?: Pick<PeerConnection, 'accept' | 'stop'> | undefined
  state(): ResourceState
  openers(): readonly Opener[]
  /** Opens the device for writing, promoting it if need be. Resolves to what forbids it, if anything does. */
  open(opener: Opener): Promise<Refusal | undefined>
  close(opener: Opener): void
  /** Writes one record; the answer may never come (a frozen device hangs). */
  write(line: string, answer: (result: WriteResult) => void): void
  read(): string
  promote(force: boolean): Promise<Refusal | undefined>
  demote(force: boolean): Refusal | undefined
  resumeIo(): void
  outdate(): Refusal | undefined
  setQuorum(quorum: ResourceState['quorum']): void
  setFencing(fencing: Fencing): void
  connect(discardMyData: boolean): Refusal | undefined
  disconnect(force: boolean): Promise<void>
  /** Changes the connection to the third node, if there is one. */
  setThird(end: Partial<ThirdEnd>): void
}
