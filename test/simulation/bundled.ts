/** The unchanged simulator as one module. It runs several times faster than through the test runner's imports. */
import { buildMutant } from './mutant.ts'

export const { runSchedule, sweep } = await buildMutant([])
