import { afterEach, describe, expect, test, vi } from 'vitest'
import { ApiProbe, type ApiReachability } from './api-probe.ts'

const running: ApiProbe[] = []
afterEach(() => {
  for (const one of running.splice(0)) one.stop()
})

describe('the API server’s reachability', () => {
  test('is unknown at first, is reported when it changes, and a probe that times out counts as a failure', async () => {
    let answer: () => Promise<void> = () => Promise.resolve()
    const changes: (boolean | undefined)[] = []
    const onChange = ({ isReachable }: ApiReachability) => changes.push(isReachable)
    const probe = new ApiProbe({ probe: () => answer(), everyMs: 5, timeoutMs: 50, onChange })
    running.push(probe)
    expect(probe.current()).toEqual({ isReachable: undefined, failure: '' })
    await vi.waitFor(() => expect(changes).toEqual([true]), { timeout: 20_000 })
    answer = () => new Promise(() => undefined)
    await vi.waitFor(() => expect(changes).toEqual([true, false]), { timeout: 20_000 })
    expect(probe.current().failure).toBe('no answer within 50 ms')
    answer = () => Promise.resolve()
    await vi.waitFor(() => expect(changes).toEqual([true, false, true]), { timeout: 20_000 })
  })

  test('is no longer probed after a stop', async () => {
    let calls = 0
    const probe = new ApiProbe({
      probe: () => {
        calls += 1
        return Promise.resolve()
      },
      everyMs: 1,
      timeoutMs: 1000,
    })
    running.push(probe)
    await vi.waitFor(() => expect(calls).toBeGreaterThan(2), { timeout: 20_000 })
    probe.stop()
    const before = calls
    await new Promise((resolve) => setTimeout(resolve, 30))
    expect(calls).toBe(before)
  })
})
