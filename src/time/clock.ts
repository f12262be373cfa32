/** The clock of this process, for all parts of the agent that are given the time. Adapter. */

export const nowMs = (): number => performance.now()

/** Only to see whether it is set. */
export const wallMs = (): number => Date.now()

/** Wall-clock time, for records only. */
export const isoTime = (): string => new Date().toISOString()

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** When this process's clock read 0, on the host's monotonic clock: times that outlive the process are kept on that one. */
export const PROCESS_ZERO_MS = Number(process.hrtime.bigint() / 1000n) / 1000 - performance.now()
