/**
 * Reads one partition for an old consumer. As in Kafka, the headers and the markers of transactions are left out. The messages are not
 * compressed, so they can begin at the wanted offset and end at the fetch's limit, however large the stored batch is.
 */
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { batchCompression, batchEndOffset, batchHasAppendTime, batchIsControl } from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { FetchEntry } from "../sessions/FetchSet.js"
import { type EntryRead, readEntry } from "./readEntry.js"
import { charge } from "../requests/turns.js"
import { messageBytesOf, oldErrorCodeOf, writeMessage } from "../codec/MessageSet.js"

const timestampsSince = 2
/** The clock is read once for so many bytes of records, because that costs as much as a tenth of a small record's conversion. */
const pacedBytes = 4096

/** The process holds one decompressed batch at a time, however many consumers there are. */
const alone = inTurns(1)

/** The memory budget counts only the set's own bytes, so it must not keep a much larger buffer alive. */
const setOf = (writer: ByteWriter): Buffer => (writer.position < 0.75 * writer.buffer.length ? writer.copy() : writer.view())

/** Only the first message may exceed `bytesMax`. */
const convert = async (batches: ReadonlyArray<Uint8Array>, from: number, bytesMax: number, magic: number) => {
  // A message is about a fifth larger than a small record that is not compressed.
  const expectedBytes = Math.ceil(1.25 * batches.reduce((sum, { length }) => sum + length, 0))
  const [writer, pace] = [new ByteWriter({ sizeBytes: Math.min(expectedBytes, bytesMax) }), new Steps("kafka.read-message-set")]
  const record = new RecordCursor()
  let [messageCount, unpackedBytes, unpacedBytes] = [0, 0, 0]
  for (const batch of batches) {
    if (batchIsControl(batch)) continue
    record.reset(batchCompression(batch) === "none" ? batch : await decompressBatchAsync(batch))
    while (record.next()) {
      unpacedBytes += record.end - record.start
      if (unpacedBytes >= pacedBytes) {
        unpacedBytes = 0
        if (pace.isTimeOver()) await pace.pause()
      }
      if (record.offset < from) continue
      if (messageCount > 0 && writer.position + messageBytesOf(record, magic) > bytesMax)
        return { set: setOf(writer), messageCount, isCut: true }
      writeMessage(writer, record, magic, batchHasAppendTime(batch))
      messageCount++
    }
    // Headers take time to decompress, but no room in the answer.
    unpackedBytes += record.bytes.length
    if (messageCount > 0 && unpackedBytes > bytesMax) break
  }
  return { set: setOf(writer), messageCount, isCut: unpackedBytes > bytesMax }
}

export const readMessageSet = Effect.fnUntraced(function* (entry: FetchEntry, call: Call, bytesMax: number) {
  const magic = call.version < timestampsSince ? 0 : 1
  for (;;) {
    const read: EntryRead = yield* readEntry(entry, call, bytesMax)
    const last = read.batches.at(-1)
    if (last === undefined) return { ...read, errorCode: oldErrorCodeOf(read.errorCode) }
    const conversion = Effect.tryPromise({ try: () => convert(read.batches, entry.offset, bytesMax, magic), catch: String })
    const converted = yield* alone(Effect.uninterruptible(Effect.catch(conversion, Effect.succeed)))
    if (typeof converted === "string") {
      call.log("warn", "records cannot be converted for an old Kafka client", {
        topic: entry.topic,
        partition: entry.index,
        error: converted
      })
      return { ...read, errorCode: ErrorCode.corruptMessage, batches: [], sizeBytes: 0 }
    }
    const { isCut, messageCount, set } = converted
    if (messageCount > 0)
      return { ...read, batches: [set], sizeBytes: set.length, messageCount, hasMore: isCut || read.hasMore === true }
    // The old format cannot move a consumer past offsets that have no message. The entry lasts only for this request.
    entry.offset = Math.max(entry.offset + 1, batchEndOffset(last))
    yield* charge(call)
  }
})
