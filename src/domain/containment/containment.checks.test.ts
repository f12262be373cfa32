import { expect, onTestFinished, test, vi } from 'vitest'
import { Containment } from './containment.ts'

test('a pending pass for single volumes does not replace the periodic check of a pause', async () => {
  const [interval, kill] = [Promise.withResolvers<void>(), Promise.withResolvers<[]>()]
  const sleeps = [interval.promise]
  const onVerified = vi.fn<() => void>()
  const options = { nowMs: () => 0, sleep: () => sleeps.pop() ?? new Promise(() => undefined), killTimeoutMs: 1_000, onVerified }
  const containment = new Containment({} as never, options as never)
  onTestFinished(() => containment.stop())
  vi.spyOn(containment.pods, 'contain').mockResolvedValue([])
  vi.spyOn(containment.pods, 'killVolumeUsers').mockReturnValue(kill.promise)
  await containment.pause()
  void containment.pauseVolumeUsers(() => false)
  for (const end of [() => interval.resolve(), () => kill.resolve([])]) {
    end()
    await new Promise(setImmediate)
  }
  expect(onVerified).toHaveBeenCalledOnce()
})

test('a check that has timed out is superseded when a later one ends the kill', async () => {
  const interval = Promise.withResolvers<void>()
  const sleeps = [Promise.resolve(), new Promise(() => undefined), interval.promise]
  const options = { nowMs: () => 0, sleep: () => sleeps.pop() ?? new Promise(() => undefined), killTimeoutMs: 1_000 }
  const containment = new Containment({} as never, options as never)
  onTestFinished(() => containment.stop())
  const contain = vi.spyOn(containment.pods, 'contain').mockResolvedValue([])
  await containment.kill()
  contain.mockReturnValueOnce(new Promise(() => undefined))
  await containment.pause(true)
  const [, isCurrent] = contain.mock.lastCall
  expect(isCurrent()).toBe(true)
  interval.resolve()
  await new Promise(setImmediate)
  expect([containment.state(), isCurrent()]).toEqual(['paused', false])
})
