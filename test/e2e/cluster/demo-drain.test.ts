/** The real kubectl against the demo's embedded API server, so that the documented procedures can be tried there. */
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { textAt } from '../../../src/lib/kubernetes/reading.ts'
import { createVm } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { MIGRATION_ANNOTATION } from '../../../src/testbed/stand-ins/cluster/node/live-migration.ts'
import { eventually } from '../../support/cluster-testbed.ts'
import { createFailoverBed } from '../../support/failover-bed.ts'
import { controlPlanePrograms } from './build/programs.ts'
import { isClusterSkipped } from './skip.ts'

test.skipIf(isClusterSkipped())('kubectl drain migrates a VM, and then evicts its old pod', async () => {
  const kubectl = (await controlPlanePrograms(false))('kubectl')
  const [bed, home] = [await createFailoverBed(), mkdtempSync(join(tmpdir(), 'roomfence-drain-'))]
  onTestFinished(async () => bed.close().finally(() => rmSync(home, { recursive: true })))
  const { store, server } = bed
  createVm(store, { name: 'db', runStrategy: 'Always', replicaNodes: ['a1', 'b1'], instanceAnnotations: { [MIGRATION_ANNOTATION]: '500' } })
  const running = () => store.list('virtualmachineinstances').find((one) => textAt(one, 'status', 'phase') === 'Running')
  const before = await eventually('the VM runs', running)
  const node = textAt(before, 'status', 'nodeName')
  writeFileSync(join(home, 'config'), server.kubeconfig('test-token'))
  const env = { HOME: home, KUBECONFIG: join(home, 'config') }
  const { stdout } = await promisify(execFile)(kubectl, ['drain', node, '--delete-emptydir-data', '--timeout=120s'], { env })
  expect(stdout).toContain(`node/${node} drained`)
  expect(running()).toMatchObject({ metadata: { uid: before.metadata.uid }, status: { nodeName: node === 'a1' ? 'b1' : 'a1' } })
})
