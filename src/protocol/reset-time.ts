/** The watchdog timeout that a node states, and on which its peers base the timed proof. Pure. */

/**
 * The longer of the driver's timeout and what `roomfence watchdog-test` measured. Some boards with Intel's TCO timer reset only at its second
 * expiry, so it counts twice until it has been measured.
 */
export function resetsAfterMs(
  { timeoutMs, identity }: { readonly timeoutMs: number; readonly identity?: string | undefined },
  measured: { readonly timeoutMs: number; readonly afterMs: number } | undefined,
): number {
  if (!measured) return identity === 'iTCO_wdt' ? 2 * timeoutMs : timeoutMs
  // The timeout may have changed since the test, and the delay may be a constant or a factor.
  return Math.ceil(
    Math.max(timeoutMs, timeoutMs + measured.afterMs - measured.timeoutMs, (timeoutMs * measured.afterMs) / measured.timeoutMs),
  )
}
