import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { OpenVolumeFinder, VolumeFile } from './open-volumes.ts'
import { WorkloadFinder } from './workloads.ts'

const POD = 'pods/one/volumes/kubernetes.io~csi/pvc 1/mount'
const STAGED = 'plugins/kubernetes.io/csi/array.example.com/9f/globalmount'

function createHost(propagation = 'master:1 ') {
  const root = mkdtempSync(join(tmpdir(), 'roomfence-volumes-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const at = (path: string) => join(root, path)
  for (const path of [POD, STAGED, 'sys/dev/block', 'sys/sdb']) mkdirSync(at(path), { recursive: true })
  symlinkSync('../../sdb', at('sys/dev/block/8:16'))
  const pods = { kubeletDirectory: root, localDrivers: ['topolvm.io'] }
  const files = { mountinfo: at('mountinfo'), sysfs: at('sys') }
  let finder = new OpenVolumeFinder(pods, files)
  const startAgent = (bootId: string) => (finder = new OpenVolumeFinder(pods, files, new VolumeFile(root, bootId)))
  const openWith = async (paths: readonly string[], device = '8:16', fileSystem = 'ext4 /dev/sdb rw') => {
    const lines = paths.map((path) => `91 90 ${device} / ${at(path).replaceAll(' ', '\\040')} ro - ${fileSystem}`)
    writeFileSync(at('mountinfo'), [`90 25 8:1 /kubelet ${root} ro ${propagation}- ext4 /dev/sda1 rw`, ...lines].join('\n'))
    return (await finder.find(await new WorkloadFinder(pods).find())).map(({ name }) => name)
  }
  return { at, openWith, startAgent }
}

test('a volume is open until it is unstaged, its unmount has returned and no write is in flight', async () => {
  const { at, openWith } = createHost()
  expect(await openWith([])).toEqual([])
  expect(await openWith([POD, STAGED])).toEqual(['pvc 1', STAGED])
  rmSync(at('pods/one'), { recursive: true })
  expect(await openWith([STAGED])).toEqual([STAGED])
  expect(await openWith([])).toEqual([STAGED])
  rmSync(at(STAGED), { recursive: true })
  writeFileSync(at('sys/sdb/inflight'), '       0        3\n')
  expect(await openWith([])).toEqual([STAGED])
  writeFileSync(at('sys/sdb/inflight'), '       2        0\n')
  expect(await openWith([])).toEqual([])
})

test.each([
  ['DRBD', '147:1000', 'ext4 /dev/drbd1000 rw'],
  ['a read-only file system', '8:16', 'ext4 /dev/sdb ro,norecovery'],
  ['a tmpfs with secrets', '0:51', 'tmpfs tmpfs rw'],
])('%s does not count', async (_, device, fileSystem) => {
  expect(await createHost().openWith([POD, STAGED], device, fileSystem)).toEqual([])
})

test('a volume of a local driver does not count', async () => {
  const { at, openWith } = createHost()
  for (const path of [POD, STAGED]) writeFileSync(at(`${path}/../vol_data.json`), '{"driverName":"topolvm.io"}')
  expect(await openWith([POD, STAGED])).toEqual([])
})

test("without the host's mounts, every prepared volume counts", async () => {
  expect(await createHost('').openWith([])).toEqual(['pvc 1'])
})

test('a hanging unmount stays open across an agent restart, but not across a boot', async () => {
  const { at, openWith, startAgent } = createHost()
  startAgent('boot1')
  await openWith([STAGED])
  await expect.poll(() => new VolumeFile(at(''), 'boot1').inherited, { timeout: 20_000 }).toHaveLength(1)
  startAgent('boot1')
  expect(await openWith([])).toEqual([STAGED])
  startAgent('boot2')
  expect(await openWith([])).toEqual([])
})
