/**
 * Waiting for conditions. Tests never sleep for a fixed time and hope.
 */
const stepMsMin = 10
const stepMsMax = 50

/** A condition often asks a broker, so a long wait polls less often and leaves the processor to that broker. */
const stepMsAfter = (waitedMs: number): number => Math.min(Math.max(waitedMs / 20, stepMsMin), stepMsMax)

/** Resolves once `condition` holds; throws naming `what` when it does not within the limit. */
export const until = async (
  condition: () => boolean | Promise<boolean>,
  what: string | (() => string),
  limitMs = 20_000
): Promise<void> => {
  const startedAtMs = performance.now()
  while (!(await condition())) {
    const waitedMs = performance.now() - startedAtMs
    if (waitedMs > limitMs) {
      throw new Error(`not within ${limitMs} ms: ${typeof what === "string" ? what : what()}`)
    }
    await new Promise((resolve) => setTimeout(resolve, stepMsAfter(waitedMs)))
  }
}
