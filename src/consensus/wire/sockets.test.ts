import { expect, onTestFinished, test } from 'vitest'
import { boundAll, DropCounter, droppedIn, plainAddress } from './sockets.ts'

test('kernel drops are counted for this process’s ports, over IPv4 and IPv6', () => {
  const table = [
    '   sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode ref pointer drops',
    ' 1096: 00000000:2654 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 40711 2 0000000000000000 17',
    ' 1097: 00000000:2655 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 40712 2 0000000000000000 5',
    ' 1098: 00000000000000000000000000000000:2656 00000000000000000000000000000000:0000 07 00000000:00000000 00:00000000 00000000 0 0 40713 2 0 3',
    '',
  ].join('\n')
  expect(droppedIn(table, new Set([0x2654]))).toBe(17)
  expect(droppedIn(table, new Set([0x2654, 0x2656]))).toBe(20)
  expect(droppedIn('', new Set([1]))).toBe(0)
})

test('an IPv4 address keeps its usual form on a dual-stack socket', () => {
  expect(['::ffff:10.0.0.1', '10.0.0.1', 'fd00::1'].map((address) => plainAddress(address))).toEqual(['10.0.0.1', '10.0.0.1', 'fd00::1'])
})

test.each(['127.0.0.1', '::'])(
  'drops of a socket on %s appear at the next check, and drops of other sockets do not',
  async (listenHost) => {
    const paths = ['full', 'idle'].map((name) => ({ name, listenHost, listenPort: 0 }))
    const sockets = [...(await boundAll(paths)).values()]
    onTestFinished(() => sockets.forEach((socket) => socket.close()))
    const counters = sockets.map((socket) => new DropCounter([socket]))
    const [full] = sockets
    const flood = (): void => {
      // Nobody takes a packet before this turn ends.
      for (let packet = 0; packet < 50; packet += 1)
        full?.send(Buffer.alloc(1_000), full.address().port, listenHost === '::' ? '::1' : listenHost)
    }
    full?.setRecvBufferSize(1)
    const seen = [0, 1, 2].map((floods) => {
      if (floods > 0) flood()
      return counters.map((counter) => counter.count())
    })
    const [none, first = [], second = []] = seen
    expect(none).toEqual([0, 0])
    expect([first[0], second[0]].map((count = 0) => count > 0)).toEqual([true, true])
    expect(second[0]).toBeGreaterThan(first[0] ?? 0)
    expect([first[1], second[1]]).toEqual([0, 0])
  },
)
