/**
 * The HTTP APIs and the command line.
 */
import { writeFileSync } from "node:fs"
import { freePort } from "../../processes.mjs"
import { pooled, range } from "../../scale/tasks.mjs"
import { type Bench, type Setup, unique } from "../Bench.ts"
import { type Case, type Cases, payloadSize, type Size, type Step } from "../Case.ts"
import { channelOf, declareQueue } from "../clients/amqp.ts"
import { adminOption, effectmq, running } from "../clients/commands.ts"
import { request } from "../clients/http.ts"
import { createTopic, filledTopic } from "../clients/kafka.ts"
import { mqttSubscriber, openMqtt } from "../clients/mqtt.ts"
import { flow } from "../flows.ts"
import { profilerOf } from "../Profiler.ts"
import { jsonReadings, jsonSchema, registerSchema } from "../readings.ts"
import { startProgram } from "../startProgram.ts"

const calls =
  (call: () => Promise<unknown>, width = 4): Step =>
  async () =>
    (await pooled(5 * width, width, call)).length

const publishing = (what: string, prepare: (bench: Bench, payload: string) => Promise<Step>): Case => ({
  what,
  control: "bare-http",
  size: payloadSize,
  prepare: (bench, bytes) => prepare(bench, String(jsonReadings(bytes)(0)))
})

const reading = (what: string, path: string): Case => ({
  what,
  control: "bare-http",
  size: [2, "requests at a time"],
  prepare: async (bench, width) => calls(() => request(bench.node.adminPort, "GET", path), width)
})

const withRabbitApi: Setup = { settings: () => ({ "amqp.http.enabled": true, "amqp.http.port": 0 }) }

/** A list has all objects of its broker, so each size needs its own. A step is one request. */
const listing = (
  what: string,
  size: Size,
  fill: (bench: Bench, count: number) => Promise<() => Promise<unknown>>,
  setup?: Setup
): Case => ({
  what,
  control: "http-status",
  size,
  prepare: async (bench, count) => {
    const own = await bench.otherBroker(setup)
    const read = await fill(own, count)
    return { step: () => read().then(() => 1), usedMicros: own.clock.usedMicros, profiler: profilerOf(own.cluster) }
  }
})

const declareQueues = async (bench: Bench, count: number) => {
  const channel = await channelOf(bench)
  await pooled(count, 1, () => channel.assertQueue("", { durable: false, exclusive: true }))
}

const recordCounts: Size = [2000, "records"]

const exporting = (format: string): Case => ({
  what: `a record is exported as ${format}`,
  control: "kafka-replay",
  size: recordCounts,
  prepare: async (bench, total) => {
    const [{ count, name }, subject] = [await filledTopic(bench, total), await registerSchema(bench, "JSON", jsonSchema)]
    return () => bench.call("GET", `/topics/${name}/export?format=${format}&subject=${subject}`).then(() => count)
  }
})

/** A file with a tenant that has `count` objects, in equal numbers of four kinds. */
const writePlan = (path: string, tenant: string, count: number) => {
  const names = range(count / 4).map((index) => `object-${index}`)
  const named = (body: object | null) => Object.fromEntries(names.map((name) => [name, body]))
  const objects = {
    topics: named({ partitions: 1 }),
    queues: named(null),
    bindings: names.map((name) => ({ source: "amq.topic", destination: name, routingKey: `${name}.#` })),
    acl: names.map((name) => ({ effect: "allow", who: { user: name }, action: "all", filter: `${name}/#` }))
  }
  writeFileSync(path, JSON.stringify({ tenants: { [tenant]: objects } }))
}

const applying = (what: string, isNewEachTime: boolean): Case => ({
  what,
  control: "command-list",
  size: [40, "objects"],
  prepare: async (bench, count) => {
    const path = bench.path("plan.json")
    const addTenant = () => {
      const tenant = unique("tenant")
      writePlan(path, tenant, count)
      bench.onClose(() => bench.call("DELETE", `/tenants/${tenant}?loss=accept`))
    }
    const workload = running(bench, () => [effectmq, "apply", path, ...adminOption(bench)])
    if (isNewEachTime) return { ...workload, beforeStep: async () => addTenant() }
    addTenant()
    await workload.step()
    return workload
  }
})

export const adminCases: Cases = {
  "bare-http": {
    what: "a bare Node server parses a JSON request and answers",
    size: payloadSize,
    prepare: async (bench, bytes) => {
      const [port, payload] = [await freePort(), String(jsonReadings(bytes)(0))]
      const server = await startProgram(bench, "http-server", port, bytes)
      return { ...server, step: calls(() => request(port, "POST", "/", { payload })) }
    }
  },
  "http-mqtt": publishing("an MQTT message is published over HTTP", async (bench, payload) => {
    const topic = unique("commands")
    return flow(
      calls(() => bench.call("POST", "/publish", { topic, payload, qos: 1 })),
      await mqttSubscriber(bench, topic)
    )
  }),
  "http-record": publishing("a record is produced over HTTP", async (bench, payload) => {
    const { name } = await createTopic(bench)
    return calls(() => bench.call("POST", `/records/${name}`, { key: "device", payload }))
  }),
  "http-amqp": publishing("a message is published to a queue over HTTP", async (bench, payload) => {
    const routingKey = await declareQueue(bench)
    return calls(() => bench.call("POST", "/amqp/publish", { exchange: "", routingKey, properties: {}, payload, isText: true }))
  }),
  "http-ready": reading("the readiness probe", "/health/ready"),
  "http-status": reading("a request for the node's status", "/api/v1/status"),
  "http-metrics": listing("a scrape of the metrics", [100, "queues"], async (bench, count) => {
    await declareQueues(bench, count)
    return () => request(bench.node.adminPort, "GET", "/metrics")
  }),
  "http-sessions": listing("the first page of the sessions", [100, "sessions"], async (bench, count) => {
    await pooled(count, 50, () => openMqtt(bench))
    return () => bench.call("GET", "/sessions")
  }),
  "http-rabbitmq-queues": listing(
    "RabbitMQ's list of all queues",
    [100, "queues"],
    async (bench, count) => {
      await declareQueues(bench, count)
      const port = await bench.port("amqp.http")
      return () => request(port, "GET", "/api/queues")
    },
    withRabbitApi
  ),
  "http-search": {
    what: "the dashboard's search for a text passes over a record",
    control: "kafka-replay",
    size: recordCounts,
    prepare: async (bench, total) => {
      const { count, name } = await filledTopic(bench, total)
      return async () => {
        for (let query = ""; ;) {
          const { from, hasOlder } = await bench.get<{ from: string; hasOlder: boolean }>(
            `/records/${name}?contains=absent${query}`
          )
          if (!hasOlder) return count
          query = `&to=${encodeURIComponent(from)}`
        }
      }
    }
  },
  "http-export-jsonl": exporting("jsonl"),
  "http-export-parquet": exporting("parquet"),
  "bare-command": {
    what: "Node starts and ends",
    size: payloadSize,
    prepare: async (bench, bytes) => running(bench, () => ["-e", `"${"x".repeat(bytes)}"`])
  },
  "command-pub": {
    what: "effectmq pub",
    control: "bare-command",
    size: payloadSize,
    prepare: async (bench, bytes) =>
      running(bench, () => [effectmq, "pub", "-p", String(bench.node.mqtt), "-t", "plant", "-q", "1", "-m", "x".repeat(bytes)])
  },
  "command-list": {
    what: "effectmq queue list",
    control: "bare-command",
    size: [10, "queues"],
    prepare: async (bench, count) => {
      const tenant = unique("tenant")
      await bench.put(`/tenants/${tenant}`)
      await pooled(count, 10, (index) => bench.call("PUT", `/amqp/queues/queue-${index}?tenant=${tenant}`, {}))
      return running(bench, () => [effectmq, "queue", "list", "--tenant", tenant, ...adminOption(bench)])
    }
  },
  "command-apply": applying("effectmq apply creates a tenant", true),
  "command-apply-unchanged": applying("effectmq apply finds nothing to change", false)
}
