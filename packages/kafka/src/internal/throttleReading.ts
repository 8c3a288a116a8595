/**
 * Counts fetched bytes against the client's quota.
 */
import type { Call } from "../Api.js"

/** The answer's throttle time, for which nothing is read from the client. */
export const throttleReading = ({ client, clientId, session }: Call, sizeBytes: number): number => {
  const waitMs = sizeBytes === 0 ? 0 : (client.takeBytes?.("consumer_byte_rate", clientId, sizeBytes) ?? 0)
  if (waitMs > 0) session.restFor(waitMs)
  return waitMs
}
