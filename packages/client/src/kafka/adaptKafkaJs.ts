/**
 * Two corrections to KafkaJS 2.2.4, which has no options for them. They apply to the whole process.
 */
import type { Compression } from "@effectmq/schemas/record/RecordBatch"
import { unpackBytes, unpackedBytesMax } from "@effectmq/storage/DecompressBatch"
import kafkajs from "kafkajs"
import RequestQueue from "kafkajs/src/network/requestQueue/index.js"

let isAdapted = false

interface Codec {
  compress(encoder: unknown): Promise<Buffer>
  decompress(packed: Buffer): Promise<Buffer>
}

/** The application's codec is tried first, so its other consumers see no change. Many such codecs read only one framing. */
const withFallback = (name: Compression, registered: () => Codec) => (): Codec => ({
  compress: (encoder) => registered().compress(encoder),
  decompress: async (packed) => {
    try {
      return await registered().decompress(packed)
    } catch {
      return decompress(name, packed)
    }
  }
})

/** Fetching an unreadable batch again would not help, so the error ends the subscription. */
const decompress = (name: Compression, packed: Buffer): Buffer => {
  let reason = `it has more than ${unpackedBytesMax} bytes`
  try {
    const records = unpackBytes(name, packed, unpackedBytesMax)
    if (records !== undefined) return records
  } catch (error) {
    reason = (error as Error).message
  }
  throw new kafkajs.KafkaJSNonRetriableError(`a batch cannot be decompressed with ${name}: ${reason}`)
}

/** KafkaJS reads only gzip, but other producers of a topic may use any codec. The application may register its own before or after this. */
const addDecompression = () => {
  const { LZ4, Snappy, ZSTD } = kafkajs.CompressionTypes
  for (const [type, name] of [
    [Snappy, "snappy"],
    [LZ4, "lz4"],
    [ZSTD, "zstd"]
  ] as const) {
    let codec = withFallback(name, kafkajs.CompressionCodecs[type])
    Object.defineProperty(kafkajs.CompressionCodecs, type, {
      get: () => codec,
      set: (registered) => {
        codec = withFallback(name, registered)
      }
    })
  }
}

/** Each connection of KafkaJS checks its queue of requests every millisecond, even while that is empty. */
const stopIdlePolling = () => {
  const { scheduleCheckPendingRequests } = RequestQueue.prototype
  RequestQueue.prototype.scheduleCheckPendingRequests = function (this: RequestQueue) {
    if (this.pending.length > 0) scheduleCheckPendingRequests.call(this)
  }
}

export const adaptKafkaJs = (): void => {
  if (isAdapted) return
  isAdapted = true
  addDecompression()
  stopIdlePolling()
}
