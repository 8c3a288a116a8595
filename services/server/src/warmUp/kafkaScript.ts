/** Warms up Kafka's Produce and Fetch, with batches of three records. */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { integer, payload, rounds, type Script, sized, user } from "./Conversation.js"

const recordsPerBatch = 3
const timeoutMs = 5_000
const fetchBytesMax = 1024 * 1024

const int16 = (value: number): Buffer => integer(value, 2)
const int32 = (value: number): Buffer => integer(value, 4)
const arrayOfOne = int32(1)
const emptyArray = int32(0)
const topic = sized(2, "warm-up")
const partition = int32(0)
/** Every answer begins with it. */
const correlationId = Buffer.from("WARM")

const request = (apiKey: number, version: number, ...fields: ReadonlyArray<Buffer>): Buffer =>
  sized(4, Buffer.concat([int16(apiKey), int16(version), correlationId, sized(2, user), ...fields]))

/** One partition with the default number of replicas, no assignments and no configs. The last byte is `validate_only`. */
const createTopic = request(19, 4, arrayOfOne, topic, int32(1), int16(-1), emptyArray, emptyArray, int32(timeoutMs), Buffer.of(0))

/** Without a transactional id, and with `acks=all`. */
const produceOf = (batch: Uint8Array): Buffer =>
  request(0, 3, int16(-1), int16(-1), int32(timeoutMs), arrayOfOne, topic, arrayOfOne, partition, sized(4, batch))

/** As a consumer that waits for one byte, with `read_uncommitted`. */
const fetchOf = (offset: number): Buffer => {
  const limits = Buffer.concat([int32(-1), int32(timeoutMs), int32(1), int32(fetchBytesMax), Buffer.of(0)])
  return request(1, 4, limits, arrayOfOne, topic, arrayOfOne, partition, int32(0), int32(offset), int32(fetchBytesMax))
}

export const kafkaScript: Script = async (conversation, password) => {
  const saslHandshake = request(17, 1, sized(2, "PLAIN"))
  const saslAuthenticate = request(36, 0, sized(4, `\0${user}\0${password}`))
  for (const one of [saslHandshake, saslAuthenticate, createTopic]) await conversation.send(one).until(correlationId)
  const builder = new RecordBatchBuilder()
  for (let round = 0; round < rounds; round++) {
    for (let index = 0; index < recordsPerBatch; index++) builder.append(Date.now(), undefined, payload)
    await conversation.send(produceOf(builder.finish())).until(correlationId)
    conversation.send(fetchOf(round * recordsPerBatch))
    for (let index = 0; index < recordsPerBatch; index++) await conversation.until(payload)
  }
  return recordsPerBatch * rounds
}
