/**
 * Which file writes which field of the state. A file that writes a field for the first time, and a field that is new, are entered here, knowingly: what
 * becomes of it when an epoch is learned, and when the process is started anew, is decided by the group that it is in.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { expect, it } from 'vitest'

const writers: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  // Each by `changeDurable`, which gives the whole to the disk.
  durable: {
    membership: ['learning'],
    promised: ['acceptor', 'learning'],
    accepted: ['acceptor', 'learning'],
    round: ['acceptor', 'proposer'],
    installedEpoch: ['learning'],
    killedEpoch: ['running'],
    freedEpoch: ['running'],
    witnessSeen: ['witness-view'],
    watchdogs: ['learning'],
    bootId: ['running'],
    confirmedDeaths: ['learning', 'proof'],
    powerOrders: ['learning', 'power'],
    distrustedBmcs: ['power'],
    isWatchdogWithdrawn: ['self-reset'],
  },
  disk: {
    version: ['outbox'],
    persistedVersion: ['outbox'],
    waitingAfter: ['slow-saves'],
    failure: ['outbox'],
    unsent: ['outbox'],
  },
  process: {
    broken: ['running'],
    random: ['proposer'],
    lastTickMs: ['step'],
    awakeSinceMs: ['learning', 'running', 'step'],
    droppedAtMs: ['step'],
    taintEpoch: ['step'],
    slowSaveAtMs: ['proposer', 'slow-saves'],
    stalledBy: ['step'],
    contacts: ['contact'],
    joins: ['learning', 'step'],
    doorsAskedAtMs: ['step'],
    sentAtMs: ['running', 'step'],
    sequence: ['step'],
    heartbeatAtMs: ['learning', 'running', 'step'],
    withdrawal: ['running'],
    isLeaving: ['running', 'step'],
    isHostStopping: ['step'],
    majoritySinceMs: ['running'],
    outnumberedAtMs: ['cut-off'],
    nextAttemptAtMs: ['acceptor', 'learning', 'proposal', 'proposer'],
    proposalKey: ['proposal'],
    proposalSinceMs: ['proposal'],
    proposedNodes: ['proposal'],
    lastVeto: ['proposal', 'proposer'],
    vetoedRound: ['acceptor'],
    newerFormatSinceMs: ['agreement'],
    graceFromMs: ['learning', 'running'],
    permitSeenAtMs: ['running'],
    terms: ['self-reset'],
    hasNeverStatedWatchdog: ['self-reset'],
    workloads: ['step'],
    hasHadPermit: ['running'],
    quarantine: ['running'],
    containment: ['running', 'step'],
    isApiReachable: ['step'],
    watchdogMs: ['running', 'step'],
    isInSync: ['step'],
    isRoomBehind: ['step'],
    mayDiverge: ['step'],
  },
  contact: {
    heardAtMs: ['step'],
    aliveAtMs: ['slow-saves'],
    unforcedAtMs: ['step'],
    absence: ['agentless', 'step'],
    exitEndedAtMs: ['agentless', 'step'],
    storageAtMs: ['step'],
    ackedAtMs: ['step'],
    statement: ['step'],
    consentedSinceMs: ['step'],
    incarnation: ['step'],
    copiedAs: ['step'],
    epoch: ['step'],
    inSyncSinceMs: ['learning', 'step'],
    startedAtMs: ['step'],
    unackedSinceMs: ['learning', 'step'],
    versionStatedAs: ['step'],
    outageAtMs: ['cut-off'],
    returnGraceMs: ['cut-off'],
    learnSentAtMs: ['learning'],
    setup: ['step'],
    setupAtMs: ['step'],
  },
  witness: {
    register: ['witness-view'],
    ackedAtMs: ['witness-view'],
    answeredAtMs: ['witness-view'],
    heardAtMs: ['witness-view'],
    backAtMs: ['witness-view'],
    currentSinceMs: ['witness-view'],
    seenAtMs: ['witness-view'],
    memory: ['witness-view'],
    newestFormat: ['witness-view'],
    isStale: ['witness-view'],
    askedAtMs: ['learning', 'witness-view'],
    nextId: ['proposer'],
    pending: ['proposer', 'running', 'witness-view'],
    failure: ['witness-view'],
  },
  // Made by `learning` when an epoch is learned; here, who changes it afterwards.
  epoch: {
    isInstalled: ['learning'],
    installedAtMs: ['learning'],
    grants: ['permit', 'running'],
    grantedUntilMs: ['permit', 'running'],
    carriedUntilMs: ['running'],
    attempt: ['proposer'],
    failedAttempts: ['proposal', 'proposer'],
    slowAttempts: ['proposer'],
    rejected: ['learning'],
    hasWitnessVote: ['proposer'],
    acceptedSinceMs: ['acceptor'],
    registerAcceptedSinceMs: ['witness-view'],
    hasConflict: ['learning'],
  },
  fence: {
    floorMs: ['proof'],
    doors: ['proof'],
    witnessDoorAtMs: ['proposer', 'witness-view'],
    witnessAckedAtMs: ['witness-view'],
    killSeenAtMs: ['last-acked'],
    offSeenAtMs: ['power'],
    offFromMs: ['power'],
  },
  attempt: {
    phase: ['proposer'],
    phaseAtMs: ['proposer'],
    value: ['proposer'],
    highest: ['proposer'],
    hasAdopted: ['proposer'],
    asked: ['proposer'],
    askedAtMs: ['proposer'],
    promises: ['proposer'],
    unbound: ['proposer'],
    ruledOut: ['proposer'],
    accepts: ['proposer'],
    witnessRequestId: ['proposer'],
    swappedAtMs: ['proposer'],
  },
  requests: {
    unfence: ['learning', 'step'],
    confirmedDead: ['learning', 'step'],
    suspension: ['step'],
    maintenance: ['step'],
    format: ['step'],
  },
}

const folder = new URL('./', import.meta.url)
const sources = readdirSync(folder)
  .filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts'))
  .map((name) => ({ name: name.replace(/\.ts$/, ''), text: readFileSync(new URL(name, folder), 'utf8') }))

/** `owner.field = x`, `owner.field.set(x)`: who changes a field names what it belongs to right before it. */
const WRITE =
  /\b(disk|process|contact|witness|epoch|fence|attempt|requests)\.(\w+)(?: (?:[-+?|&*]*)= |\.(?:set|delete|clear|add|push|splice)\()/g
const CHANGE = /changeDurable\(state, out, \{([^;]*?)\}\)/gs
const CONTACT = /contactOf\(state, \w+\)\.(\w+) = /g

function found(): ReadonlyMap<string, readonly string[]> {
  const writes = new Map<string, Set<string>>()
  const add = (owner: string, field: string, file: string): void => {
    const key = `${owner}.${field}`
    writes.set(key, (writes.get(key) ?? new Set()).add(file))
  }
  for (const { name, text } of sources) {
    for (const [, owner = '', field = ''] of text.matchAll(WRITE)) add(owner, field, name)
    for (const [, field = ''] of text.matchAll(CONTACT)) add('contact', field, name)
    for (const [, change = ''] of text.matchAll(CHANGE))
      for (const [, field = ''] of change.replace(/: \{[^}]*\}/g, '').matchAll(/(?:^|,)\s*(\w+)(?=[:,]|\s*$)/g)) add('durable', field, name)
  }
  return new Map([...writes].map(([key, files]) => [key, [...files].toSorted()]))
}

it('each state field is written only by the files that the table names', () => {
  const expected = Object.entries(writers).flatMap(([owner, fields]) =>
    Object.entries(fields).flatMap(([field, files]) => (files.length === 0 ? [] : [[`${owner}.${field}`, files] as const])),
  )
  expect(Object.fromEntries(found())).toEqual(Object.fromEntries(expected))
})

it.each([
  ['state', 'Durable', 'durable'],
  ['state', 'DiskWrites', 'disk'],
  ['process', 'ProcessState', 'process'],
  ['process', 'Contact', 'contact'],
  ['process', 'WitnessView', 'witness'],
  ['epoch', 'EpochState', 'epoch'],
  ['epoch', 'FenceView', 'fence'],
  ['epoch', 'Attempt', 'attempt'],
  ['state', 'Requests', 'requests'],
])('in %s.ts, the table covers every mutable field of %s', (file, type, owner) => {
  const [, body = ''] =
    new RegExp(`export interface ${type} \\{\n(.*?)\n\\}`, 's').exec(sources.find(({ name }) => name === file)?.text ?? '') ?? []
  // What is readonly may change only inside: a map or a set, and what is on disk is exchanged as a whole.
  const fields = [...body.matchAll(/^ {2}(readonly )?(\w+)\??: ?(.*)$/gm)]
    .filter(([, isReadonly, , what = '']) => owner === 'durable' || !isReadonly || /^(Map|Set)<|\[\]$/.test(what) || what === '')
    .map(([, , name = '']) => name)
  expect(fields.length).toBeGreaterThan(0)
  expect(fields.toSorted()).toEqual(Object.keys(writers[owner] ?? {}).toSorted())
})
