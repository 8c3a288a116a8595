/**
 * What a classic consumer says when it joins: version 0, its topics, no user data.
 */
import { ByteWriter } from "@effectmq/bytes/ByteWriter"

export const subscriptionBytes = (topics: ReadonlyArray<string>): Buffer => {
  const writer = new ByteWriter({ sizeBytes: 64 })
  writer.uint16(0)
  writer.uint32(topics.length)
  for (const topic of topics) {
    writer.uint16(Buffer.byteLength(topic))
    writer.utf8(topic)
  }
  writer.uint32(-1)
  return writer.copy()
}
