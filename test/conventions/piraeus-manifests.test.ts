/** `kubectl apply` deletes the fields that a partial manifest omits, and a mistake in a patch stops the operator. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'

test.each(['install', 'integrations/linstor'])('%s.md leaves the YAML for Piraeus to roomfence piraeus', (name) => {
  const page = readFileSync(new URL(`../../docs/${name}.md`, import.meta.url), 'utf8')
  expect(page).toContain('roomfence piraeus')
  expect(page).not.toMatch(/^ *(?:spec:|apiVersion: piraeus)/m)
})
