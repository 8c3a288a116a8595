/**
 * Asks a broker for the id of a topic. A topic that is deleted and created again has another id.
 *
 * Metadata responses carry the id from version 10 on, but KafkaJS stops at version 6. So this file encodes that one request itself.
 */
import kafkajs, { type Broker } from "kafkajs"
import Decoder from "kafkajs/src/protocol/decoder.js"
import Encoder from "kafkajs/src/protocol/encoder.js"

interface Sender {
  readonly connectionPool: { send(exchange: { request: object; response: object }): Promise<string> }
}

const topicIdBytes = 16
const topicAuthorizationFailed = 29

const encodeRequest = (topic: string): Encoder =>
  new Encoder()
    .writeUVarInt(0) // the header's tagged fields
    .writeUVarInt(2) // one topic
    .writeBuffer(Buffer.alloc(topicIdBytes))
    .writeUVarIntString(topic)
    .writeUVarInt(0) // the topic's tagged fields
    .writeBuffer(Buffer.alloc(3)) // no automatic creation, and no authorized operations of the cluster or the topic
    .writeUVarInt(0)

const skipTaggedFields = (decoder: Decoder): void => {
  for (let count = decoder.readUVarInt(); count > 0; count--) {
    decoder.readUVarInt()
    decoder.forward(decoder.readUVarInt())
  }
}

const decodeResponse = (payload: Buffer, topic: string): string => {
  const decoder = new Decoder(payload)
  skipTaggedFields(decoder)
  decoder.forward(4) // throttle time
  for (let brokers = decoder.readUVarInt() - 1; brokers > 0; brokers--) {
    decoder.forward(4) // node id
    decoder.readUVarIntString() // host
    decoder.forward(4) // port
    decoder.readUVarIntString() // rack
    skipTaggedFields(decoder)
  }
  decoder.readUVarIntString() // cluster id
  decoder.forward(4) // controller id
  decoder.readUVarInt() // one topic
  const code = decoder.readInt16()
  if (code !== 0) {
    const type = code === topicAuthorizationFailed ? "TOPIC_AUTHORIZATION_FAILED" : "UNKNOWN_TOPIC_OR_PARTITION"
    throw Object.assign(new kafkajs.KafkaJSError(`the topic ${topic} cannot be described (error ${code})`), { type })
  }
  decoder.readUVarIntString() // name
  return decoder.readBytes(topicIdBytes).toString("base64url")
}

export const fetchTopicId = (broker: Broker, topic: string): Promise<string> =>
  (broker as unknown as Sender).connectionPool.send({
    request: { apiKey: 3, apiVersion: 10, apiName: "Metadata", encode: () => encodeRequest(topic) },
    response: { decode: (payload: Buffer) => payload, parse: (payload: Buffer) => decodeResponse(payload, topic) }
  })
