/**
 * Splits a dead letter whose payload does not fit into one record. An AMQP message can be larger than any record, and its job could
 * otherwise never get past it. The parts are joined when the dead letter is sent again.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { headerText } from "@effectmq/messaging/messages/MessageHeaders"
import { payloadBytesMax } from "@effectmq/messaging/limits/payloadBytesMax"
import type { Content } from "@effectmq/messaging/publisher/BrokerPublisher"
import type { TopicRecord } from "@effectmq/topics/TopicReader"

const partHeader = "dead-letter-part"
const checksumHeader = "dead-letter-crc32c"

/** The checksum is that of the whole payload. It tells apart the parts of dead letters that are stored at the same time. */
export const deadLetterParts = (whole: Content): ReadonlyArray<Content> => {
  const { headers, payload, sourceId } = whole
  if (payload === undefined || payload.length <= payloadBytesMax) return [whole]
  const count = Math.ceil(payload.length / payloadBytesMax)
  const checksum = { name: checksumHeader, value: String(crc32c(payload)) }
  return Array.from({ length: count }, (_, at) => ({
    ...whole,
    payload: payload.subarray(at * payloadBytesMax, (at + 1) * payloadBytesMax),
    headers: [...headers, { name: partHeader, value: `${at + 1}/${count}` }, checksum],
    sourceId: sourceId === undefined ? undefined : sourceIdOf(sourceId, at)
  }))
}

interface Parts {
  /** Equal for the parts of one dead letter. */
  readonly id: string
  readonly count: number
  readonly checksum: number
  readonly byNumber: Map<number, TopicRecord>
}

/** The parts of dead letters that were stored at the same time can be mixed, and in any order. */
const partsAmong = (records: ReadonlyArray<TopicRecord>): ReadonlyArray<Parts> => {
  const all: Array<Parts> = []
  for (const record of records) {
    const [part, checksum] = record.headers.slice(-2)
    if (part?.name !== partHeader || checksum?.name !== checksumHeader) continue
    const [number, count] = (headerText(part.value) ?? "").split("/").map(Number)
    const id = JSON.stringify([count, record.key, record.headers.filter((header) => header !== part)])
    const known = all.find((parts) => parts.id === id && !parts.byNumber.has(number))
    if (known !== undefined) known.byNumber.set(number, record)
    else all.push({ id, count, checksum: Number(headerText(checksum.value)), byNumber: new Map([[number, record]]) })
  }
  return all
}

export const lacksParts = (records: ReadonlyArray<TopicRecord>): boolean =>
  partsAmong(records).some(({ byNumber, count }) => byNumber.size < count)

/** A dead letter, and the records that it is stored in. */
export interface Joined {
  readonly whole: TopicRecord
  readonly stored: ReadonlyArray<TopicRecord>
}

/** Keeps the order of the records. A part stays as it is if another one is missing, or if the checksum is wrong. */
export const joinParts = (records: ReadonlyArray<TopicRecord>): ReadonlyArray<Joined> => {
  const joinedByPart = new Map<TopicRecord, Joined>()
  for (const { byNumber, checksum, count } of partsAmong(records)) {
    if (byNumber.size !== count) continue
    const stored = [...byNumber].sort(([left], [right]) => left - right).map(([, record]) => record)
    const value = Buffer.concat(stored.flatMap((record) => record.value ?? []))
    if (crc32c(value) !== checksum) continue
    const { headers, key, offset, partition, timestampMs } = stored[0]
    const joined = { whole: { partition, offset, timestampMs, key, value, headers: headers.slice(0, -2) }, stored }
    for (const record of stored) joinedByPart.set(record, joined)
  }
  return [...new Set(records.map((record) => joinedByPart.get(record) ?? { whole: record, stored: [record] }))]
}
