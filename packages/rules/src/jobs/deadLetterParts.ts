/**
 * Splits a dead letter whose payload does not fit into one record. An AMQP message can be larger than any record, and its job could
 * otherwise never get past it.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { payloadBytesMax } from "@effectmq/messaging/limits/payloadBytesMax"
import type { Content } from "@effectmq/messaging/publisher/BrokerPublisher"

/** The checksum is that of the whole payload. It tells apart the parts of dead letters that are stored at the same time. */
export const deadLetterParts = (whole: Content): ReadonlyArray<Content> => {
  const { headers, payload, sourceId } = whole
  if (payload === undefined || payload.length <= payloadBytesMax) return [whole]
  const count = Math.ceil(payload.length / payloadBytesMax)
  const checksum = { name: "dead-letter-crc32c", value: String(crc32c(payload)) }
  return Array.from({ length: count }, (_, at) => ({
    ...whole,
    payload: payload.subarray(at * payloadBytesMax, (at + 1) * payloadBytesMax),
    headers: [...headers, { name: "dead-letter-part", value: `${at + 1}/${count}` }, checksum],
    sourceId: sourceId === undefined ? undefined : sourceIdOf(sourceId, at)
  }))
}
