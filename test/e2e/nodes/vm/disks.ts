/** The two disks that all nodes share: one is a VM's raw block device, the other has a file system with a VM's image file. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../pod/image/run.ts'

export const VMS = ['block', 'file'] as const
export type VmName = (typeof VMS)[number]

export const SECTOR_BYTES = 512
/** Enough for four hours of records. */
const IMAGE_BYTES = 2 ** 16 * SECTOR_BYTES
const BLOCK_BYTES = 4_096

export interface SharedDisk {
  readonly vm: VmName
  readonly file: string
  /** Where the guest's first sector is in the file. */
  readonly offsetBytes: number
}

export async function makeSharedDisks(directory: string): Promise<readonly SharedDisk[]> {
  const inFolder = (program: string, args: string): Promise<string> => run(program, args.split(' '), { directory })
  mkdirSync(join(directory, 'content'), { recursive: true })
  await run('as', ['--32', '-o', 'guest.o', join(import.meta.dirname, 'guest.s')], { directory })
  await inFolder('ld', '-m elf_i386 -Ttext 0x7c00 --oformat binary -o guest guest.o')
  const image = Buffer.alloc(IMAGE_BYTES, 0xff)
  readFileSync(join(directory, 'guest')).copy(image, 0, 0, SECTOR_BYTES)
  for (const name of ['block', 'content/disk.img']) writeFileSync(join(directory, name), image)
  await inFolder('mkfs.ext4', `-q -b ${BLOCK_BYTES} -O ^flex_bg -d content file 64M`)
  const blocks = (await run('debugfs', ['-R', 'blocks disk.img', 'file'], { directory })).split(' ').map(Number)
  const [first = 0] = blocks
  if (blocks.some((block, index) => block !== first + index)) throw new Error('mkfs.ext4 did not store disk.img in one piece')
  return VMS.map((vm) => ({ vm, file: join(directory, vm), offsetBytes: vm === 'file' ? first * BLOCK_BYTES : 0 }))
}
