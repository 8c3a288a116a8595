/**
 * SQL rules, with each kind of source and action.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { pooled } from "../../scale/tasks.mjs"
import { type Bench, unique } from "../Bench.ts"
import { type Case, type Cases, payloadSize } from "../Case.ts"
import { amqpConsumer, declareQueue } from "../clients/amqp.ts"
import { createTopic, kafkaConsumer, kafkaProducer } from "../clients/kafka.ts"
import { gateway, mqttSubscriber } from "../clients/mqtt.ts"
import { flow, type Receiver } from "../flows.ts"
import { avroSchema, jsonReadings, registerSchema } from "../readings.ts"

/** Opens a consumer, and returns it with the action that writes to it. */
type Destination = (bench: Bench) => Promise<readonly [action: object, receiver: Receiver]>

const toMqtt: Destination = async (bench) => {
  const topic = unique("out")
  return [{ to: "mqtt", topic }, await mqttSubscriber(bench, topic)]
}

const toQueue: Destination = async (bench) => {
  const queue = await declareQueue(bench)
  return [{ to: "queue", queue }, await amqpConsumer(bench, [queue])]
}

const toTopic: Destination = async (bench) => {
  const topic = await createTopic(bench)
  return [{ to: "topic", topic: topic.name }, kafkaConsumer(bench, topic)]
}

const toAvroTopic: Destination = async (bench) => {
  const [action, receiver] = await toTopic(bench)
  return [{ ...action, schema: await registerSchema(bench, "AVRO", avroSchema) }, receiver]
}

const addRule = async (bench: Bench, sql: string, action: object) => {
  const path = `/rules/${unique("rule")}`
  await bench.call("PUT", path, { sql, actions: [action] })
  bench.onClose(() => bench.call("DELETE", path))
}

const fields = "payload.device AS device, payload.celsius AS celsius, payload.note AS note"

/** A rule starts in the background, and misses the MQTT messages before that. */
const ruleStartMs = 500

const fromMqtt = async (bench: Bench, site: string, select: string, destination: Destination, bytes?: number) => {
  const [action, receiver] = await destination(bench)
  await addRule(bench, `SELECT ${select} FROM "${site}/#"`, action)
  const [publish] = await Promise.all([gateway(bench, site, { payloads: jsonReadings(bytes) }), sleep(ruleStartMs)])
  return flow(publish, receiver)
}

const mqttRule = (what: string, control: string, select: string, destination: Destination): Case => ({
  what,
  control,
  size: payloadSize,
  prepare: (bench, bytes) => fromMqtt(bench, unique("site"), select, destination, bytes)
})

export const ruleCases: Cases = {
  "rule-mqtt": mqttRule("a rule publishes three fields of an MQTT message over MQTT", "mqtt", fields, toMqtt),
  "rule-queue": mqttRule("a rule writes them to a queue", "amqp", fields, toQueue),
  "rule-topic": mqttRule("a rule writes them to a stored topic", "kafka-consumed", fields, toTopic),
  "rule-avro": mqttRule("a rule writes them to a stored topic as Avro", "rule-topic", fields, toAvroTopic),
  "rule-jq": mqttRule("a rule selects with jq", "rule-mqtt", "jq('{c: .celsius}', payload) AS out", toMqtt),
  "rule-filters": {
    what: "as rule-mqtt, while other rules on the same topics compare one field",
    control: "rule-mqtt",
    size: [10, "other rules"],
    prepare: async (bench, count) => {
      const site = unique("site")
      const sqlOf = (index: number) => `SELECT payload.celsius AS c FROM "${site}/#" WHERE c > ${100 + index}`
      await pooled(count, 10, (index) => addRule(bench, sqlOf(index), { to: "mqtt", topic: "alarms" }))
      return fromMqtt(bench, site, fields, toMqtt)
    }
  },
  "rule-between-topics": {
    what: "a rule reads one stored topic and writes another",
    control: "kafka-consumed",
    size: payloadSize,
    prepare: async (bench, bytes) => {
      const [source, [action, receiver]] = [await createTopic(bench), await toTopic(bench)]
      await addRule(bench, `SELECT ${fields} FROM "$topics/${source.name}"`, action)
      return flow(kafkaProducer(bench, source, { payloads: jsonReadings(bytes) }), receiver)
    }
  }
}
