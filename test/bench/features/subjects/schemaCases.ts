/**
 * Payloads that the broker checks: against a schema, or for being sealed.
 */
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { generateKey, publicKeyOf, seal } from "@effectmq/seal/Seal"
import { type Bench, unique } from "../Bench.ts"
import { type Case, type Cases, payloadSize } from "../Case.ts"
import { amqpConsumer, amqpPublisher, channelOf, declareExchange, declareQueue } from "../clients/amqp.ts"
import { createTopic, kafkaProducer } from "../clients/kafka.ts"
import { mqttPublisher, mqttSubscriber } from "../clients/mqtt.ts"
import { flow } from "../flows.ts"
import { avroSchema, jsonReadings, jsonSchema, type Payloads, protobufSchema, readingOf, registerSchema } from "../readings.ts"

/** Avro and Protobuf write the three fields alike, except for the tags and for the sign bit in a text's length. */
const binaryReadings =
  (hasTags: boolean) =>
  (bytes: number): Payloads =>
  (index) => {
    const { celsius, device, note } = readingOf(index, bytes)
    const writer = new ByteWriter()
    const tag = (value: number) => hasTags && writer.uint8(value)
    const text = (value: string) => {
      writer.unsignedVarint(hasTags ? value.length : 2 * value.length)
      writer.utf8(value)
    }
    tag(0x0a)
    text(device)
    tag(0x11)
    writer.bytes(new Uint8Array(Float64Array.of(celsius).buffer))
    tag(0x1a)
    text(note)
    return writer.copy()
  }

const formats = {
  JSON: { schema: jsonSchema, payloadsOf: jsonReadings },
  AVRO: { schema: avroSchema, payloadsOf: binaryReadings(false) },
  PROTOBUF: { schema: protobufSchema, payloadsOf: binaryReadings(true) }
}

/** Makes the broker check a destination, and returns payloads that pass. */
type Check = (bench: Bench, target: string, name: string, bytes: number) => Promise<Payloads>

const bySchema =
  (type: keyof typeof formats): Check =>
  async (bench, target, name, bytes) => {
    const subject = await registerSchema(bench, type, formats[type].schema)
    await bench.call("PUT", `/schema-bindings/${target}/${name}`, { subject, onInvalid: "refuse", framing: "bare" })
    return formats[type].payloadsOf(bytes)
  }

const bySeal: Check = async (bench, target, name, bytes) => {
  await bench.call("PUT", `/sealed/${target}/${name}`)
  const sealed = Buffer.from(await seal(jsonReadings(bytes)(0), publicKeyOf(await generateKey("bench", "pair"))))
  return () => sealed
}

const overMqtt = (what: string, check: Check): Case => ({
  what: `an MQTT message ${what}`,
  control: "mqtt",
  size: payloadSize,
  prepare: async (bench, bytes) => {
    const topic = unique("checked")
    const payloads = await check(bench, "filter", topic, bytes)
    // MQTT 5 reports a refusal.
    return flow(await mqttPublisher(bench, () => topic, { payloads, version: 5 }), await mqttSubscriber(bench, topic))
  }
})

const overKafka = (what: string, check: Check): Case => ({
  what: `a Kafka record ${what}`,
  control: "kafka",
  size: payloadSize,
  prepare: async (bench, bytes) => {
    const topic = await createTopic(bench)
    return kafkaProducer(bench, topic, { payloads: await check(bench, "topic", topic.name, bytes) })
  }
})

const overAmqp = (what: string, check: Check): Case => ({
  what: `an AMQP message ${what}`,
  control: "amqp",
  size: payloadSize,
  prepare: async (bench, bytes) => {
    const [exchange, queue] = [await declareExchange(bench, "fanout"), await declareQueue(bench)]
    await (await channelOf(bench)).bindQueue(queue, exchange, "")
    const payloads = await check(bench, "exchange", exchange, bytes)
    return flow(await amqpPublisher(bench, () => "", { exchange, payloads }), await amqpConsumer(bench, [queue]))
  }
})

export const schemaCases: Cases = {
  "schema-mqtt-json": overMqtt("with a JSON schema", bySchema("JSON")),
  "schema-mqtt-avro": overMqtt("with an Avro schema", bySchema("AVRO")),
  "schema-mqtt-protobuf": overMqtt("with a Protobuf schema", bySchema("PROTOBUF")),
  "schema-kafka-json": overKafka("with a JSON schema", bySchema("JSON")),
  "schema-kafka-avro": overKafka("with an Avro schema", bySchema("AVRO")),
  "schema-kafka-protobuf": overKafka("with a Protobuf schema", bySchema("PROTOBUF")),
  "schema-amqp-json": overAmqp("with a JSON schema", bySchema("JSON")),
  "sealed-mqtt": overMqtt("that must be sealed", bySeal),
  "sealed-kafka": overKafka("that must be sealed", bySeal),
  "sealed-amqp": overAmqp("that must be sealed", bySeal)
}
