import { expect, test } from 'vitest'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { bootId, incarnation, nodeId } from '../../../consensus/protocol/ids.ts'
import { type Durable, newDurable } from '../../../consensus/protocol/state.ts'
import { storedStateAsJson, parseStoredState } from './durable.ts'

const fence = fencing(first, 'b1')
const durable = { ...newDurable(bootId('boot-1')), membership: fence }
const written = (lists: Partial<Durable>): unknown =>
  JSON.parse(JSON.stringify(storedStateAsJson({ incarnation: incarnation('a1-1'), durable: { ...durable, ...lists } })))

test('the lists survive a write and a read unchanged', () => {
  const lists: Partial<Durable> = {
    confirmedDeaths: [{ node: nodeId('b1'), epoch: fence.epoch, by: 'ada' }],
    watchdogs: [{ node: nodeId('b1'), fence: fence.epoch, watchdogMs: 5_000, isOfFormerVotes: true }],
  }
  expect(parseStoredState(written(lists)).durable).toMatchObject(lists)
})

test('while they are empty, the file has the format of earlier versions', () => {
  expect(written({})).not.toHaveProperty('durable.confirmedDeaths')
  expect(written({})).not.toHaveProperty('durable.watchdogs')
  expect(parseStoredState(written({})).durable).toEqual(durable)
})
