/** `count.ts FOLDER REPORTS`: adds up vitest's JSON reports and prints `roomfence: N passed, N failed, N skipped`; exits 1 unless all is well. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

interface Report {
  readonly success: boolean
  readonly numPassedTests: number
  readonly numFailedTests: number
  readonly numPendingTests: number
  readonly numTodoTests: number
  readonly testResults: readonly {
    readonly name: string
    readonly status: string
    readonly message: string
    readonly assertionResults: readonly { readonly title: string; readonly failureMessages: readonly string[] | null }[]
  }[]
}

const [folder = '.', expected] = process.argv.slice(2)
const reports = readdirSync(folder).map((file) => JSON.parse(readFileSync(join(folder, file), 'utf8')) as Report)
const sum = (count: (report: Report) => number): number => reports.reduce((total, report) => total + count(report), 0)
const passed = sum(({ numPassedTests }) => numPassedTests)
// a file that could not even be read as tests has no test to count
const broken = sum(({ testResults }) => testResults.filter(({ status, assertionResults }) => status === 'failed' && assertionResults.length === 0).length)
const failed = sum(({ numFailedTests }) => numFailedTests) + broken
const skipped = sum(({ numPendingTests, numTodoTests }) => numPendingTests + numTodoTests)
// A CI system may keep only the end of the log, so the failures are repeated here.
for (const { name, status, message, assertionResults } of reports.flatMap(({ testResults }) => testResults)) {
  if (status === 'failed') process.stdout.write(`FAILED ${name} ${message.slice(0, 600)}\n`)
  for (const { title, failureMessages } of assertionResults)
    if (failureMessages?.[0] !== undefined) process.stdout.write(`  ${title}: ${failureMessages[0].slice(0, 600)}\n`)
}
process.stdout.write(`roomfence: ${passed} passed, ${failed} failed, ${skipped} skipped\n`)
// all reports, or a run that ended before its report would pass
if (reports.length !== Number(expected) || failed > 0 || passed === 0 || !reports.every(({ success }) => success)) process.exitCode = 1
