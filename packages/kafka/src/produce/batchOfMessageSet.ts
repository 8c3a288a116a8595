/**
 * Converts the message set of an old producer into one record batch with the same codec.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { Compression } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { repackBatch, unpackBytesAsync, unpackRecords } from "@effectmq/storage/DecompressBatch"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { BatchProblem } from "../records/checkBatch.js"
import { messagesOf } from "../codec/MessageSet.js"

/** Each compressed message is a call to the thread pool, so it counts as at least this much. */
const wrapperBytesMin = 16 * 1024

const tooLarge = (bytesMax: number) => ({
  errorCode: ErrorCode.messageTooLarge,
  message: `the messages have more than ${bytesMax} bytes when decompressed`
})

const convert = async (set: Buffer, bytesMax: number): Promise<Buffer | BatchProblem> => {
  const [builder, pace] = [new RecordBatchBuilder(), new Steps("kafka.batch-of-message-set")]
  let codec: Compression = "none"
  let leftBytes = bytesMax - set.length
  for (const outer of messagesOf(set)) {
    if (leftBytes <= 0) return tooLarge(bytesMax)
    let messages: Iterable<typeof outer> = [outer]
    if (outer.codec !== "none") {
      codec = outer.codec
      const inner = await unpackBytesAsync(codec, outer.value ?? Buffer.alloc(0), leftBytes)
      if (inner === undefined) return tooLarge(bytesMax)
      leftBytes -= Math.max(inner.length, wrapperBytesMin)
      messages = messagesOf(inner)
    }
    for (const message of messages) {
      if (message.codec !== "none") throw new BytesError("a compressed message contains another")
      builder.append(message.timestampMs, message.key, message.value)
      if (pace.isDue()) await pace.pause()
    }
  }
  if (builder.count === 0) throw new BytesError("there is no message")
  const batch = builder.finish()
  return codec === "none" ? batch : repackBatch(batch, unpackRecords(batch, 0) as Buffer, codec)
}

/** It can hold a few times `bytesMax`, so the caller runs one conversion at a time. */
export const batchOfMessageSet = (set: Buffer, bytesMax: number): Promise<Buffer | BatchProblem> =>
  convert(set, bytesMax).catch((error) => {
    if (!(error instanceof BytesError)) throw error
    return { errorCode: ErrorCode.corruptMessage, message: `the messages cannot be read: ${error.message}` }
  })
