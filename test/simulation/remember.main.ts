/**
 * Keeps a seed that fails now as a schedule that every run of the tests replays (`remembered.jsonl`), shrunk:
 *   node test/simulation/remember.main.ts SEED 'what it found'
 */
import { Option } from 'commander'
import { createProgram, wholeNumber } from '../../src/app/cli/options.ts'
import { runSchedule } from '../../src/testbed/sim/run/run.ts'
import { generate } from '../../src/testbed/sim/schedule/generate.ts'
import type { Profile } from '../../src/testbed/sim/schedule/schedule.ts'
import { shrink } from '../../src/testbed/sim/sweep/shrink.ts'
import { remember } from './remembered.ts'

const program = createProgram('remember')
  .description('keep a seed that fails now as a schedule that the tests replay')
  .argument('<seed>', 'as the sweep printed it', wholeNumber(0, 999_999_999_999))
  .argument('<found>', 'what was wrong, in a few words')
  .addOption(new Option('--profile <profile>').choices(['hostile', 'steady', 'array', 'ordinary', 'linstor']).default('hostile'))
  .parse()
const [seed, found] = program.processedArgs as [number, string]
const { profile } = program.opts<{ profile: Profile }>()
const schedule = generate(seed, profile)
const [violation] = (await runSchedule(schedule)).violations
if (violation) {
  remember({ name: `${profile} ${seed}`, found, schedule: await shrink(schedule, violation.property) })
  process.stdout.write(`kept: ${violation.property}: ${violation.text}\n`)
} else {
  process.stderr.write(`${profile} seed ${seed} fails no more: keep it before the fault is mended\n`)
  process.exitCode = 1
}
