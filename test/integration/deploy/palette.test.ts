/** The pack for Palette is the chart: its version, its values, and what Palette asks for beside them. No Palette has seen it. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { inflateSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { chartSchema } from '../../../deploy/chart-values.ts'
import { logo, packJson, packValues, profileOf } from '../../../deploy/palette.ts'
import { deployFolder } from './manifests.ts'

const chartValues = readFileSync(join(deployFolder, 'chart/values.yaml'), 'utf8')
const pack = { version: '1.2.3', image: 'registry.example.com/roomfence', chartValues }

test('its values are those of the chart, with your image', () => {
  const { pack: own, charts } = parse(packValues(pack)) as { pack: object; charts: { roomfence: Record<string, unknown> } }
  expect(own).toMatchObject({ namespace: 'roomfence', content: { images: [{ image: 'registry.example.com/roomfence:1.2.3' }] } })
  const { config, image, ...others } = charts.roomfence
  const shipped = parse(chartValues) as Record<string, unknown>
  expect({ config, ...others }).toEqual({ ...shipped, image: undefined })
  expect(image).toMatchObject({ repository: 'registry.example.com/roomfence' })
  expect(chartSchema.safeParse({ image, ...others }).error?.issues).toBeUndefined()
})

test('the profile has the pack with the same values', () => {
  expect(packJson(pack)).toMatchObject({ layer: 'addon', version: '1.2.3', charts: ['charts/roomfence-1.2.3.tgz'] })
  const { spec } = profileOf(pack, 'our packs') as { spec: { template: { type: string; packs: readonly object[] } } }
  expect(spec.template).toMatchObject({ type: 'add-on', packs: [{ name: 'roomfence', tag: '1.2.3', values: packValues(pack) }] })
})

test('its picture is a PNG of 64 by 64 pixels', () => {
  const picture = logo()
  expect([picture.toString('latin1', 1, 4), picture.readUInt32BE(16), picture.readUInt32BE(20)]).toEqual(['PNG', 64, 64])
  const data = picture.subarray(picture.indexOf('IDAT') + 4, picture.indexOf('IEND') - 8)
  expect(inflateSync(data)).toHaveLength(64 * 65)
})
