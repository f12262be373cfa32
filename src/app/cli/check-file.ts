/** `roomfence check --file`: validates a configuration before a rollout, without an agent or a cluster. */
import { ConfigurationError } from '../../domain/config/errors.ts'
import {
  checkConfiguration,
  decodeText,
  MAX_CONFIGURATION_BYTES,
  parseWitnessConfiguration,
  readConfigurationText,
} from '../../domain/config/load.ts'
import { parseYamlDocuments } from '../../domain/config/yaml-file.ts'
import { readLimitedStream, TooLargeError } from '../../lib/disk/files.ts'
import { type CheckResult, fail, type Finding, runChecks, warn } from '../../report/check.ts'

/** The DaemonSet sets these. */
const EXAMPLE_POD = { NODE_NAME: 'example-node', NODE_IP: '192.0.2.1' }

/** The text can be an agent's file, a witness's file, or manifests that contain the agents' ConfigMap. */
function warningsOf(text: string): readonly string[] {
  const documents = parseYamlDocuments(text, 'configuration')
  if (documents[0]?.has('tlsCertFile') === true) {
    parseWitnessConfiguration(text, process.env)
    return []
  }
  const embedded = documents.map((document) => document.getIn(['data', 'roomfence.yaml'])).filter((value) => typeof value === 'string')
  if (embedded.length === 0 && documents.some((document) => ['apiVersion', 'image', 'config'].some((key) => document.has(key))))
    throw new Error('This file has no agent configuration. For Helm values, run: helm template CHART -f FILE | roomfence check --file -')
  return (embedded.length === 0 ? [text] : embedded).flatMap((one) => checkConfiguration(one, { ...EXAMPLE_POD, ...process.env }).warnings)
}

function findingsIn(text: string): readonly Finding[] {
  try {
    return warningsOf(text).map((warning) => warn(warning, 'agents accept this; see docs/reference/configuration.md'))
  } catch (error) {
    if (!(error instanceof ConfigurationError)) throw error
    return error.problems.map(({ path, seen, allowed }) => fail(`${path}: saw ${seen}`, `allowed: ${allowed}`))
  }
}

export async function checkFile(file: string): Promise<readonly CheckResult[]> {
  const tooLarge = (): Error => new TooLargeError('The input', MAX_CONFIGURATION_BYTES)
  const text =
    file === '-' ? decodeText(await readLimitedStream(process.stdin, MAX_CONFIGURATION_BYTES, tooLarge)) : readConfigurationText(file)
  if (text.trim() === '') throw new Error(`${file === '-' ? 'The input' : file} is empty.`)
  const findings = findingsIn(text)
  const claim = `${file === '-' ? 'the input' : file} is ${findings.some(({ level }) => level === 'fail') ? 'not valid' : 'valid'}`
  return runChecks([{ id: 'ConfigurationInvalid', group: 'configuration', claim, findings: () => findings }], undefined)
}
