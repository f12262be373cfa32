/** Stores which BMC system belongs to which node, so that a fence needs no API server. Adapter shell. */
import { join } from 'node:path'
import { openDurableStore } from '../../disk/durable-store.ts'
import type { Log } from '../../observe/log.ts'
import type { Machine } from './machine-identity.ts'
import { fieldsOf, textField } from '../../disk/fields.ts'

export interface Binding extends Machine {
  readonly node: string
  /** A changed address invalidates the binding. */
  readonly url: string
  readonly path: string
}

export interface KeptBindings {
  readonly of: (node: string, url: string) => Binding | undefined
  readonly keep: (binding: Binding) => Promise<void>
  readonly drop: (node: string) => Promise<void>
  readonly close: () => Promise<void>
}

const mayBeEmpty = (value: unknown): string => (typeof value === 'string' ? value : '')

/** @throws Error naming the field. */
function parseBindings(value: unknown): readonly Binding[] {
  if (!Array.isArray(value)) throw new Error('the bindings are no list')
  return value.map((one: unknown) => {
    const fields = fieldsOf(one, 'a binding')
    return {
      node: textField(fields, 'node'),
      url: textField(fields, 'url'),
      path: textField(fields, 'path'),
      uuid: mayBeEmpty(fields['uuid']),
      serial: mayBeEmpty(fields['serial']),
    }
  })
}

const isSame = (one: Binding | undefined, other: Binding): boolean =>
  one !== undefined && one.url === other.url && one.path === other.path && one.uuid === other.uuid && one.serial === other.serial

export async function openBindings(stateDirectory: string, log: Log): Promise<KeptBindings> {
  const store = await openDurableStore<readonly Binding[]>({
    directory: join(stateDirectory, 'bmcs'),
    name: 'bmcs',
    parse: parseBindings,
    isReplaceable: true,
  })
  if (store.loaded.kind === 'damaged')
    log.error({ error: store.loaded.error }, 'the saved list of BMCs cannot be read: discovering them again')
  const kept = new Map((store.loaded.kind === 'value' ? store.loaded.value : []).map((binding) => [binding.node, binding]))
  return {
    of: (node, url) => {
      const binding = kept.get(node)
      return binding?.url === url ? binding : undefined
    },
    keep: async (binding) => {
      if (isSame(kept.get(binding.node), binding)) return
      kept.set(binding.node, binding)
      await store.save([...kept.values()])
    },
    drop: async (node) => {
      if (kept.delete(node)) await store.save([...kept.values()])
    },
    close: async () => store.close(),
  }
}
