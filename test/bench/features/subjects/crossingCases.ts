/**
 * Messages that are published by one protocol and consumed by another.
 */
import { type Bench, unique } from "../Bench.ts"
import { type Case, type Cases, payloadSize, type Step } from "../Case.ts"
import { amqpConsumer, amqpPublisher, queueBelow } from "../clients/amqp.ts"
import { createTopic, kafkaConsumer, kafkaProducer } from "../clients/kafka.ts"
import { gateway, mqttSubscriber, usualDeviceCount } from "../clients/mqtt.ts"
import { flow, type Receiver } from "../flows.ts"
import { jsonReadings, type Payloads } from "../readings.ts"

type Protocol = "MQTT" | "Kafka" | "AMQP"

const boundTopic = (bench: Bench, site: string, partitionCount = 1) =>
  createTopic(bench, partitionCount, { "effectmq.mqtt.filter": `${site}/#` })

const senders: Record<Protocol, (bench: Bench, site: string, payloads: Payloads) => Promise<Step>> = {
  MQTT: (bench, site, payloads) => gateway(bench, site, { payloads }),
  Kafka: async (bench, site, payloads) => kafkaProducer(bench, await boundTopic(bench, site), { payloads }),
  AMQP: (bench, site, payloads) =>
    amqpPublisher(bench, (index) => `${site}.device-${index}`, {
      exchange: "amq.topic",
      variantCount: usualDeviceCount,
      payloads
    })
}

const receivers: Record<Protocol, (bench: Bench, site: string) => Promise<Receiver>> = {
  MQTT: (bench, site) => mqttSubscriber(bench, `${site}/#`),
  Kafka: async (bench, site) => kafkaConsumer(bench, await boundTopic(bench, site)),
  AMQP: async (bench, site) => amqpConsumer(bench, [await queueBelow(bench, site)])
}

/** The control is the dearer of the two plain paths. */
const crossing = (from: Protocol, to: Protocol): Case => ({
  what: `a message goes from ${from} to ${to}`,
  control: from === "AMQP" || to === "AMQP" ? "amqp" : "kafka-consumed",
  size: payloadSize,
  prepare: async (bench, bytes) => {
    const site = unique("site")
    const receiver = await receivers[to](bench, site)
    return flow(await senders[from](bench, site, jsonReadings(bytes)), receiver)
  }
})

export const crossingCases: Cases = {
  "cross-mqtt-kafka": crossing("MQTT", "Kafka"),
  "cross-mqtt-amqp": crossing("MQTT", "AMQP"),
  "cross-kafka-mqtt": crossing("Kafka", "MQTT"),
  "cross-kafka-amqp": crossing("Kafka", "AMQP"),
  "cross-amqp-mqtt": crossing("AMQP", "MQTT"),
  "cross-amqp-kafka": crossing("AMQP", "Kafka"),
  "cross-partitions": {
    what: "a message goes from MQTT to one of many partitions",
    control: "cross-mqtt-kafka",
    size: [12, "partitions"],
    prepare: async (bench, count) => {
      const site = unique("site")
      return flow(await gateway(bench, site), kafkaConsumer(bench, await boundTopic(bench, site, count)))
    }
  }
}
