/** Blocks that V8 counted: named by file and line, and added up where V8 left some out. */
import { describe, expect, it } from 'vitest'
import { addCoverage, countBlocks, coverageOf, describeCoverage } from './coverage.ts'

const TEXT = 'const f = (x) => {\n  if (x) {\n    return 1\n  }\n  return 2\n}\n'
const FILE = 'src/consensus/protocol/step.ts'
const range = (startOffset: number, endOffset: number, count: number) => ({ startOffset, endOffset, count })
const script = (...ranges: ReturnType<typeof range>[]) => ({
  url: `file:///somewhere/${FILE}`,
  functions: [
    { functionName: '', ranges: [range(0, TEXT.length, 1)] },
    { functionName: 'f', ranges: [range(10, 59, 5), ...ranges] },
  ],
})

describe('coverage of the protocol', () => {
  it('counts function bodies and their blocks, but not modules or other files', () => {
    const other = { ...script(), url: 'file:///somewhere/src/testbed/sim/world/world.ts' }
    const coverage = coverageOf([script(range(28, 46, 0), range(46, 58, 5)), other])
    expect(coverage).toEqual({ [FILE]: { covered: ['10-59', '46-58'], uncovered: ['28-46'] } })
    expect(countBlocks(coverage)).toEqual({ covered: 2, total: 3 })
  })

  it('gives a block that a run omits the count of its enclosing block', () => {
    const once = coverageOf([script(range(28, 46, 0), range(46, 58, 5))])
    const always = coverageOf([script(range(46, 58, 0))])
    const never = coverageOf([{ ...script(), functions: [{ functionName: 'f', ranges: [range(10, 59, 0)] }] }])
    expect(addCoverage(once, always)).toEqual({ [FILE]: { covered: ['10-59', '28-46', '46-58'], uncovered: [] } })
    expect(addCoverage(once, never)).toEqual(once)
    expect(addCoverage(never, always)).toEqual(addCoverage(always, never))
    expect(addCoverage({}, once)).toEqual(once)
  })

  it('counts nothing inside a block that never ran', () => {
    const never = coverageOf([script(range(28, 46, 0))])
    const inside = coverageOf([script(range(28, 46, 2), range(34, 44, 0))])
    expect(addCoverage(never, inside)).toEqual({ [FILE]: { covered: ['10-59', '28-46'], uncovered: ['34-44'] } })
  })

  it('lists each block that never ran with its line and first words', () => {
    const coverage = coverageOf([script(range(28, 46, 0))])
    expect(describeCoverage(coverage, () => TEXT)).toEqual([
      'coverage of protocol branches: 1 of 2 (50.0 %)',
      '  src/consensus/protocol/step.ts: 1 of 2',
      '    src/consensus/protocol/step.ts:3-4  return 1',
    ])
  })
})
