/**
 * Connectors and mirrors. The other broker of a connector is the same one, so its figure includes a plain delivery.
 */
import { globSync, mkdirSync, readFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { parquetMetadata } from "hyparquet"
import { startPostgres } from "../../../peers/sinks/PostgresPeer.mjs"
import { freePort } from "../../processes.mjs"
import { sum } from "../../scale/tasks.mjs"
import { KafkaClient } from "../../size/KafkaClient.mjs"
import { type Bench, eventually, unique } from "../Bench.ts"
import { type Case, type Cases, payloadSize, type Step } from "../Case.ts"
import { amqpConsumer, amqpPublisher, amqpUrl, declareQueue } from "../clients/amqp.ts"
import { serve } from "../clients/http.ts"
import { createTopic, kafkaConsumer, kafkaProducer } from "../clients/kafka.ts"
import { mqttPublisher, mqttSubscriber } from "../clients/mqtt.ts"
import { Arrivals, flow, polling } from "../flows.ts"
import { importSupport } from "../importSupport.ts"
import { jsonReadings, jsonSchema, registerSchema } from "../readings.ts"
import { startProgram } from "../startProgram.ts"

const addConnector = (bench: Bench, body: object) => bench.put(`/connectors/${unique("connector")}`, body)

const webhook = (what: string, control: string, options: object, requestCount: number): Case => ({
  what,
  control,
  size: payloadSize,
  prepare: async (bench, bytes) => {
    const [topic, arrivals] = [await createTopic(bench), new Arrivals()]
    const port = await serve(bench, (body) => arrivals.add(String(body).trim().split("\n").length))
    await addConnector(bench, { type: "webhook", url: `http://127.0.0.1:${port}/`, topic: topic.name, ...options })
    return flow(kafkaProducer(bench, topic, { payloads: jsonReadings(bytes), requestCount }), arrivals)
  }
})

/** A bridge starts in the background, and misses the MQTT messages before that. */
const bridgeStartMs = 1000
const lookEveryMs = 50

/** Records are produced to a new topic, until the status of a connector with these options counts them as sent. */
const throughConnector = async (bench: Bench, bytes: number, options: object): Promise<Step> => {
  const [topic, path] = [await createTopic(bench), `/connectors/${unique("connector")}`]
  await bench.put(path, { ...options, topic: topic.name })
  let sentCount = 0
  const countSent = async () => {
    await sleep(lookEveryMs)
    const countBefore = sentCount
    sentCount = (await bench.get<{ status?: { sent: number } }>(path)).status?.sent ?? countBefore
    return sentCount - countBefore
  }
  return flow(kafkaProducer(bench, topic, { payloads: jsonReadings(bytes), requestCount: 100 }), polling(countSent))
}

export const connectorCases: Cases = {
  "bare-webhook": {
    what: "a bare Node program posts a message",
    size: payloadSize,
    prepare: async (bench, bytes) => startProgram(bench, "http-client", await serve(bench, () => {}), bytes)
  },
  "connector-webhook": webhook("a record goes to a webhook in a request of its own", "bare-webhook", {}, 1),
  "connector-webhook-batch": webhook("a record goes to a webhook in a batch", "kafka-consumed", { batch: "jsonl" }, 20),
  "connector-mqtt": {
    what: "a bridge forwards an MQTT message",
    control: "mqtt",
    size: payloadSize,
    prepare: async (bench, bytes) => {
      const [site, url] = [unique("site"), `mqtt://127.0.0.1:${bench.node.mqtt}`]
      await addConnector(bench, { type: "mqtt", url, filter: `${site}/#`, remotePrefix: "far/" })
      await sleep(bridgeStartMs)
      const publish = await mqttPublisher(bench, () => `${site}/oven`, { burst: 1000, payloads: jsonReadings(bytes) })
      return flow(publish, await mqttSubscriber(bench, `far/${site}/#`))
    }
  },
  "connector-shovel": {
    what: "a shovel moves a message to another queue",
    control: "amqp",
    size: payloadSize,
    prepare: async (bench, bytes) => {
      const [from, to] = [await declareQueue(bench), await declareQueue(bench)]
      await addConnector(bench, { type: "shovel", from: { queue: from }, to: { url: amqpUrl(bench), queue: to } })
      const publish = await amqpPublisher(bench, () => from, { burst: 1000, payloads: jsonReadings(bytes) })
      return flow(publish, await amqpConsumer(bench, [to]))
    }
  },
  "connector-kafka": {
    what: "a connector sends a record to a Kafka topic",
    control: "kafka-consumed",
    size: payloadSize,
    prepare: async (bench, bytes) => {
      const [from, to, url] = [await createTopic(bench), await createTopic(bench), `kafka://127.0.0.1:${bench.node.kafka}`]
      await addConnector(bench, { type: "kafka", url, remoteTopic: to.name, topic: from.name })
      return flow(kafkaProducer(bench, from, { payloads: jsonReadings(bytes), requestCount: 20 }), kafkaConsumer(bench, to))
    }
  },
  "connector-parquet": {
    what: "a record goes to a Parquet file, with a JSON schema",
    control: "kafka-consumed",
    size: payloadSize,
    prepare: async (bench, bytes) => {
      const [topic, folder, seen] = [await createTopic(bench), bench.path("parquet"), new Set<string>()]
      mkdirSync(folder)
      const schema = await registerSchema(bench, "JSON", jsonSchema)
      await addConnector(bench, { type: "parquet", folder, topic: topic.name, flushSeconds: 1, schema })
      const countNewRows = async () => {
        await sleep(lookEveryMs)
        const paths = globSync(`${folder}/date=*/**/*.parquet`).filter((path) => !seen.has(path))
        for (const path of paths) seen.add(path)
        return sum(paths.map((path) => Number(parquetMetadata(new Uint8Array(readFileSync(path)).buffer).num_rows)))
      }
      return flow(kafkaProducer(bench, topic, { payloads: jsonReadings(bytes), requestCount: 100 }), polling(countNewRows))
    }
  },
  "connector-iceberg": {
    what: "the same, and the file is committed to an Iceberg table",
    control: "connector-parquet",
    size: payloadSize,
    prepare: async (bench, bytes) => {
      const { startMemoryCatalog } = await importSupport("startMemoryCatalog")
      const catalog = await startMemoryCatalog({ onStop: (stop) => bench.onClose(stop) })
      const [folder, schema] = [bench.path("lake"), await registerSchema(bench, "JSON", jsonSchema)]
      mkdirSync(folder)
      const iceberg = { catalog, table: "plant.readings" }
      return throughConnector(bench, bytes, { type: "parquet", folder, flushSeconds: 1, schema, iceberg })
    }
  },
  "connector-postgres": {
    what: "a record becomes a row in PostgreSQL",
    control: "kafka-consumed",
    size: payloadSize,
    prepare: async (bench, bytes) => {
      const server = await startPostgres(await freePort())
      bench.onClose(server.stop)
      await server.query("CREATE TABLE readings (device text, celsius float8, humidity int, at bigint, note text)")
      return throughConnector(bench, bytes, { type: "postgres", url: server.url, table: "readings" })
    }
  },
  mirror: {
    what: "a mirror copies a record from another broker, whose time does not count, and it is consumed",
    control: "kafka-consumed",
    size: payloadSize,
    prepare: async (bench, bytes) => {
      const source = await bench.otherBroker()
      const topic = await createTopic(source)
      await bench.put(`/mirrors/${topic.name}`, { brokers: [`127.0.0.1:${source.node.kafka}`], topics: [topic.name] })
      const client = new KafkaClient(bench)
      await eventually(() => client.offsets(topic.partitions))
      return flow(kafkaProducer(source, topic, { payloads: jsonReadings(bytes), requestCount: 20 }), kafkaConsumer(bench, topic))
    }
  }
}
