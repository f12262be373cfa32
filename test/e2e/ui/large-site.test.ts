/** The page of a site with 1,000 VMs, in a browser. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { documentOf } from '../../../src/app/cli/page/document.ts'
import { partsOf } from '../../../src/app/cli/page/parts.ts'
import { openBrowser } from '../../support/browser.ts'
import { inventoryOf } from '../../support/lost-vms.ts'
import { watched } from '../../support/watched.ts'

const NODES = ['a1', 'a2', 'b1', 'b2']

test('the page of 1,000 VMs fits every width, and its table can be filtered', async () => {
  const vms = Array.from({ length: 1_000 }, (_, index) => [`${'a-very-long-name-'.repeat(index % 4)}vm-${index}`, NODES[index % 4] ?? ''])
  const shell = { inventory: inventoryOf(Object.fromEntries(vms)), reported: () => [] }
  const { overview } = watched({ silentMs: { b2: 9_000 }, shell })
  const folder = mkdtempSync(join(tmpdir(), 'large-site-'))
  const browser = await openBrowser()
  onTestFinished(async () => {
    await browser.close()
    rmSync(folder, { recursive: true })
  })
  writeFileSync(join(folder, 'page.html'), documentOf(partsOf(overview, 'now')))
  const page = await browser.open(`file://${folder}/page.html`, 1_280, 800)
  const shown = async (): Promise<unknown> => page.evaluate('document.getElementById("shown")?.textContent')
  await expect.poll(shown, { timeout: 60_000 }).toBe('1000 of 1000')
  for (const [width, scheme] of [
    [1_280, 'dark'],
    [1_280, 'light'],
    [320, 'dark'],
    [320, 'light'],
  ] as const) {
    await page.emulate({ width, scheme })
    expect(
      await page.evaluate(
        '[document.documentElement.scrollWidth, document.getElementById("vms").scrollWidth].every((one) => one <= innerWidth)',
      ),
    ).toBe(true)
    expect(await page.evaluate('innerWidth')).toBe(width)
    if (process.env['SCREENSHOTS'])
      writeFileSync(join(process.env['SCREENSHOTS'], `large-${width}-${scheme}.png`), await page.screenshot(1_700))
  }
  await page.evaluate('document.getElementById("kind").value = "stopped"; filter()')
  expect(await shown()).toBe('250 of 1000')
  await page.evaluate('document.getElementById("search").value = "B2 vm-999"; filter()')
  expect(await shown()).toBe('1 of 1000')
})
