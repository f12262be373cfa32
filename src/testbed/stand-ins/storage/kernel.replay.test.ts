/** Replays recordings of a real DRBD against the stand-in. A difference that is not listed with its reason fails. */
import { readFileSync } from 'node:fs'
import { afterAll, test, vi } from 'vitest'
import { parse } from 'yaml'
import { closeAll, type Device, type End, frozen, open, pair, written } from '../../../../test/support/storage-testbed.ts'
import { parseStatus } from '../../../domain/drbd/adapter/status.ts'
import { statusObject } from './render.ts'

type States = Readonly<Record<string, string>>

interface Recording {
  readonly name: string
  readonly isFreezeMode: boolean
  readonly tieBreaker?: string
  readonly rrConflict?: 'disconnect'
  readonly steps: readonly (string | { readonly real: States; readonly standIn?: States; readonly because?: string })[]
}

const recordings = parse(readFileSync(new URL('recorded-states.yaml', import.meta.url), 'utf8')) as readonly Recording[]

afterAll(closeAll)

const stateOf = (end: End): string =>
  parseStatus(JSON.stringify([statusObject(end.resource())]))
    .flatMap(({ role, volumes: [disk], suspended, forceIoFailures, connections }) => [
      role,
      disk?.diskState,
      suspended.fencing && 'frozen',
      disk?.hasQuorum === false && 'no-quorum',
      forceIoFailures && 'io-fails',
      ...connections.map((one) => `${one.peer}:${one.connectionState}/${one.peerRole}/${one.volumes[0]?.peerDiskState}`).toSorted(),
    ])
    .filter(Boolean)
    .join(' ')

async function startReplay({ isFreezeMode, tieBreaker, rrConflict }: Recording) {
  const third = tieBreaker === undefined ? {} : { diskless: { node: tieBreaker, room: `room-${tieBreaker[0]}` }, isTieBreaker: true }
  const { network, a, b, diskless, reboot } = await pair({
    freeze: isFreezeMode,
    pingTimeoutMs: 600,
    // The recordings were made with it.
    onSuspendedPrimaryOutdated: 'force-secondary',
    ...third,
    ...(rrConflict && { rrConflict }),
  })
  const endOf = (node: string): End => ({ a1: a, b1: b })[node] ?? diskless ?? a
  const waitUntil = (holds: () => boolean) => vi.waitUntil(holds, { timeout: 20_000, interval: 5 })
  await waitUntil(() => [a, b].every((end) => !stateOf(end).includes('Connecting')))
  const devices = new Map<string, Device>()
  const write = async (node: string): Promise<void> => {
    const device = devices.get(node)
    if (device?.answer.ok === true) await written(device, node)
  }
  const actions: Readonly<Record<string, (node: string) => unknown>> = {
    open: async (node) => {
      devices.set(node, await open(endOf(node)))
      await write(node)
    },
    write,
    close: async (node) => {
      devices.get(node)?.close()
      await waitUntil(() => endOf(node).state().openers === 0)
    },
    cut: () => network.cut('room-a', 'room-b'),
    heal: () => network.healAll(),
    isolate: (node) => network.isolate(node),
    restore: (node) => network.restore(node),
    reboot: (node) => reboot(endOf(node)),
    frozen: (node) => frozen(endOf(node)),
  }
  const run = async ([first = '', ...rest]: readonly string[]) =>
    actions[first] ? actions[first](rest[0] ?? '') : endOf(first).run(...rest)
  return { endOf, run }
}

test.concurrent.for(recordings)('$name', async (recording, { expect }) => {
  const { endOf, run } = await startReplay(recording)
  for (const [index, step] of recording.steps.entries()) {
    if (typeof step === 'string') {
      await run(step.split(' '))
      continue
    }
    expect(step.because === undefined).toBe(step.standIn === undefined)
    const states = () => Object.fromEntries(Object.keys(step.real).map((node) => [node, stateOf(endOf(node))]))
    await expect.poll(states, { timeout: 10_000, interval: 5, message: `step ${index + 1}` }).toEqual({ ...step.real, ...step.standIn })
  }
})
