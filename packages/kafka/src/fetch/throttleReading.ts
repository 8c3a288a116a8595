/**
 * Counts fetched bytes against the client's quota. A pause of one connection does not hold back a client that opens another, so, as in Kafka,
 * a client that is over its quota gets no records, and one answer holds at most ten seconds of the quota.
 */
import type { Call } from "../requests/Api.js"

const answerSecondsMax = 10

/** The answer's throttle time, for which nothing is read from the client. */
export const throttleReading = ({ client, clientId, session }: Call, sizeBytes: number): number => {
  const waitMs = client.takeBytes("consumer_byte_rate", clientId, sizeBytes)
  if (waitMs > 0) session.restFor(waitMs)
  return waitMs
}

export const isOverQuota = ({ client, clientId }: Call): boolean => client.takeBytes("consumer_byte_rate", clientId, 0) > 0

export const withinQuota = ({ client, clientId }: Call, bytesMax: number): number => {
  const rate = client.takeBytes.rateOf("consumer_byte_rate", clientId)
  return rate === undefined ? bytesMax : Math.min(bytesMax, Math.ceil(rate * answerSecondsMax))
}
