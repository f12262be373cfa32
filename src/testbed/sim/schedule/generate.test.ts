/** What the profiles have in common, and what only some of them draw. */
import { expect, it } from 'vitest'
import { generate } from './generate.ts'
import type { Schedule, VolumePlan } from './schedule.ts'
import { isFullSite } from './storage-worlds.ts'

const seeds = Array.from({ length: 700 }, (_, i) => 5_000_000 + i)

/** Who belongs, what version runs, and where the replicas are. */
const changes = ({ options, planned }: Schedule): boolean =>
  options.storage !== undefined ||
  options.newestFormat !== undefined ||
  planned.some(({ fault }) => fault.kind === 'move' || fault.kind === 'copy')

it('draws the same schedule for the hostile and steady profiles, except for the changes', () => {
  const plain = Array.from({ length: 5 * seeds.length }, (_, i) => 5_000_000 + i).filter((seed) => !isFullSite(seed))
  const hostile = plain.map((seed) => generate(seed, 'hostile'))
  const steady = plain.map((seed) => generate(seed, 'steady'))
  expect(steady.filter(changes)).toEqual([])
  expect(hostile.filter(changes).length).toBeGreaterThan(60)
  const same = hostile.filter((schedule, i) => JSON.stringify(schedule) === JSON.stringify(steady[i]))
  expect(same.length).toBeGreaterThan(60)
})

it('draws upgrades from format 3 with a rollback, recoveries and false confirmations', () => {
  const schedules = seeds.map((seed) => generate(seed, 'hostile'))
  const installs = ({ planned }: Schedule, format: number): boolean =>
    planned.some(({ fault }) => fault.kind === 'install' && fault.newestFormat === format)
  expect(schedules.filter((one) => one.options.newestFormat === 3 && installs(one, 4) && installs(one, 3)).length).toBeGreaterThan(15)
  const confirmed = schedules.filter(({ planned }) => planned.some(({ fault }) => fault.kind === 'type-confirm-dead'))
  const byTruth = Map.groupBy(confirmed, ({ planned }) => planned.some(({ fault }) => fault.kind === 'power-off'))
  expect(Math.min(byTruth.get(true)?.length ?? 0, byTruth.get(false)?.length ?? 0)).toBeGreaterThan(10)
})

it.each(['hostile', 'ordinary'] as const)('gives at least half of the %s schedules the recommended storage settings', (profile) => {
  const recommended = seeds
    .map((seed) => generate(seed, profile).options)
    .filter(
      ({ isFreezeMode, storage }) => isFreezeMode && !storage?.hasQuorum && storage?.fencing !== 'between-rooms' && !storage?.withHelper,
    )
  expect(recommended.length).toBeGreaterThanOrEqual(seeds.length / 2)
})

it.each(['hostile', 'ordinary'] as const)('gives most %s schedules a diskless VM, and many the events of a full site', (profile) => {
  const schedules = seeds.map((seed) => generate(seed, profile))
  const withVolume = (holds: (volume: VolumePlan) => boolean) =>
    schedules.filter(({ options }) => options.storage?.volumes.some(holds)).length
  const withFault = (text: string) => schedules.filter(({ planned }) => JSON.stringify(planned).includes(text)).length
  expect(withVolume(({ home, replicas }) => !replicas.includes(home))).toBeGreaterThan(seeds.length / 2)
  const others = [withVolume(({ moreDisks }) => moreDisks !== undefined), ...['"snapshot"', '"rebuild"', '"disk-fails"'].map(withFault)]
  expect(Math.min(...others)).toBeGreaterThan(seeds.length / 10)
})

it('runs older and newer DRBD', () => {
  const newer = seeds.filter((seed) => generate(seed, 'hostile').options.hasNewHandshake === true)
  expect(Math.min(newer.length, seeds.length - newer.length)).toBeGreaterThan(seeds.length / 10)
})

it('gives some schedules 40 volumes, and some a detectHostMs within its bounds', () => {
  const worlds = seeds.map((seed) => generate(seed, 'hostile').options)
  expect(worlds.filter(({ vms, storage }) => vms === 40 && storage?.volumes.length === 40).length).toBeGreaterThan(1)
  const timings = worlds.map((one) => one.timings).filter(({ detectHostMs }) => detectHostMs !== undefined)
  expect(timings.length).toBeGreaterThan(50)
  expect(timings.filter(({ detectHostMs = 0, permitMs, detectNodeMs }) => detectHostMs < permitMs || detectHostMs > detectNodeMs)).toEqual(
    [],
  )
})
