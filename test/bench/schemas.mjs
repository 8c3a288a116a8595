/**
 * `npm run bench -- schemas [--cases validate,export] [--runs N]`, with JSON of 200 bytes.
 *
 * validate: the broker's processor time for MQTT publishes to a bound filter, beside a bare loop that parses and checks the same payloads.
 * export: the peak memory of a broker that exports a topic as Parquet, beside its peak after a tenth. BENCH_EXPORT_MB sets the size.
 */
import { once } from "node:events"
import { createRequire } from "node:module"
import { connect } from "node:net"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { produceErrorAt, produceOf } from "./kafka/frames.mjs"
import * as packets from "./packets.mjs"
import { remove, startEffectmq, temporaryFolder } from "./peers.mjs"
import { cpuSeconds, freePort, peakResidentBytes } from "./processes.mjs"
import { RawClient } from "./RawClient.mjs"
import { median, number, table } from "./report.mjs"

const { Ajv } = createRequire(new URL("../../packages/registry/package.json", import.meta.url))("ajv")

const [text, real] = [{ type: "string" }, { type: "number" }]
const properties = {
  device: text,
  site: text,
  celsius: { ...real, maximum: 100 },
  humidity: real,
  at: { type: "integer" },
  note: text
}
const schema = { type: "object", properties, required: ["device", "celsius", "at"] }

const payloads = Array.from({ length: 1000 }, (_, at) => {
  const reading = {
    device: `device-${at}`,
    site: "north",
    celsius: at / 20,
    humidity: 40.5,
    at: 1_700_000_000_000 + at,
    note: ""
  }
  return Buffer.from(JSON.stringify({ ...reading, note: "x".repeat(200 - JSON.stringify(reading).length) }))
})

const settings = { "kafka.tcp.enabled": false, "amqp.tcp.enabled": false, "registry.http.enabled": false }

const api = async ({ adminPort }, method, path, body) => {
  const answer = await fetch(`http://127.0.0.1:${adminPort}/api/v1/${path}`, { method, body: JSON.stringify(body) })
  if (!answer.ok) throw new Error(await answer.text())
  return answer
}

const register = (broker) =>
  api(broker, "POST", "schemas/readings-value/versions", { type: "JSON", schema: JSON.stringify(schema) })

/** At QoS 0, with a QoS 1 message behind every ten thousand, whose answer is waited for. */
const publish = async (client, prefix, thousands) => {
  const chunk = Buffer.concat(payloads.map((payload, at) => packets.publish(`${prefix}/${at % 100}`, payload, 0)))
  for (let sent = 1; sent <= thousands; sent++) {
    if (!client.socket.write(chunk)) await once(client.socket, "drain")
    if (sent % 10 !== 0) continue
    await new Promise((resolve) => {
      client.onBytes = resolve
      client.write(packets.publish(`${prefix}/0`, payloads[0], 1))
    })
  }
}

/** Microseconds for each of so many thousand messages. */
const timed = async (thousands, usedSeconds, work) => {
  const [fromMs, from] = [performance.now(), usedSeconds()]
  await work()
  return { cpu: ((usedSeconds() - from) * 1000) / thousands, clock: (performance.now() - fromMs) / thousands }
}

const validate = async (runs) => {
  const thousands = 500
  const check = new Ajv().compile(schema)
  const bareLoop = () => {
    for (let round = 0; round < thousands; round++) {
      for (const payload of payloads) if (!check(JSON.parse(payload.toString()))) throw new Error("a payload is not valid")
    }
  }
  const broker = await startEffectmq({ settings })
  try {
    await register(broker)
    const client = await RawClient.open(broker.port, "bench")
    const ofBroker = () =>
      timed(
        thousands,
        () => cpuSeconds(broker.pid),
        () => publish(client, "readings", thousands)
      )
    const results = []
    for (let run = 0; run <= runs; run++) {
      const unbound = await ofBroker()
      await api(broker, "PUT", "schema-bindings/filter/readings%2F%23", { subject: "readings-value", onInvalid: "refuse" })
      const bound = await ofBroker()
      const [{ valid }] = await (await api(broker, "GET", "schema-checks")).json()
      if (valid < thousands * 1000) throw new Error(`only ${valid} messages were checked`)
      await api(broker, "DELETE", "schema-bindings/filter/readings%2F%23")
      results.push({ unbound, bound, bare: await timed(thousands, () => cpuSeconds(process.pid), bareLoop) })
    }
    // The first warms up.
    const of = (which, key = "cpu") => median(results.slice(1).map((one) => one[which][key]))
    const row = (name, what, ours) => {
      const ratio = of("bare") / ours("cpu")
      const ratios = `${ratio.toFixed(2)}x; by the clock ${(of("bare", "clock") / ours("clock")).toFixed(2)}x`
      const figures = { EffectMQ: `${ours("cpu").toFixed(2)} µs`, beside: `${of("bare").toFixed(2)} µs` }
      return { case: name, what, ...figures, ratio: ratios, goal: "0.5x or more", met: ratio >= 0.5 ? "yes" : "no" }
    }
    return [
      row("validate", "what a binding adds to a publish, beside the bare loop", (key) => of("bound", key) - of("unbound", key)),
      row("validate-whole", "the whole MQTT publish with it, from the socket on", (key) => of("bound", key))
    ]
  } finally {
    await broker.stop()
  }
}

const batchRecords = 4000

/** The same Kafka batch again and again, which costs the broker little more than writing it. */
const fill = async (port, topic, batches) => {
  const builder = new RecordBatchBuilder()
  for (let at = 0; at < batchRecords; at++) builder.append(Date.now(), `readings/${at % 100}`, payloads[at % payloads.length])
  const request = produceOf(topic, [0], Buffer.from(builder.finish()))
  const socket = connect(port, "127.0.0.1")
  let [sent, answered, unread] = [0, 0, Buffer.alloc(0)]
  for (; sent < Math.min(16, batches); sent++) socket.write(request)
  for await (const chunk of socket) {
    unread = Buffer.concat([unread, chunk])
    for (
      ;
      unread.length >= 4 && unread.length >= 4 + unread.readInt32BE(0);
      unread = unread.subarray(4 + unread.readInt32BE(0))
    ) {
      const error = unread.readInt16BE(4 + produceErrorAt(topic))
      if (error !== 0) throw new Error(`the broker answered a batch with error ${error}`)
      if (++answered === batches) return
      if (sent++ < batches) socket.write(request)
    }
  }
  throw new Error("the broker closed the connection")
}

const exportTopic = async (_runs, say) => {
  const megabytes = Number(process.env.BENCH_EXPORT_MB ?? 1000)
  const batches = Math.ceil((megabytes * 5000) / batchRecords)
  const records = batches * batchRecords
  const dataDir = temporaryFolder()
  const using = async (more, work) => {
    const broker = await startEffectmq({ settings: { ...settings, ...more }, dataDir })
    return work(broker).finally(broker.stop)
  }
  try {
    const port = await freePort()
    await using({ "kafka.tcp.enabled": true, "kafka.tcp.port": port }, async (broker) => {
      await register(broker)
      await api(broker, "PUT", "topics/readings", {})
      const { clock } = await timed(
        1000,
        () => 0,
        () => fill(port, "readings", batches)
      )
      say(`${number(records)} records stored in ${clock.toFixed(0)} s`)
    })
    // A new process, so that the peak is the export's. All row groups are alike: a tenth of the bytes is a tenth of the records.
    const peaks = await using({}, async (broker) => {
      const peaks = []
      let bytes = 0
      const download = async () => {
        for await (const { length } of (await api(broker, "GET", `topics/readings/export?range=0:0-${records}`)).body) {
          bytes += length
          peaks.push({ bytes, megabytes: peakResidentBytes(broker.pid) / 1e6 })
        }
      }
      const { clock, cpu } = await timed(records / 1000, () => cpuSeconds(broker.pid), download)
      say(
        `${number(bytes)} bytes of Parquet: ${cpu.toFixed(1)} µs of processor time for each record, ${clock.toFixed(1)} by the clock`
      )
      return peaks
    })
    const { bytes, megabytes: whole } = peaks.at(-1)
    const tenth = peaks.find((one) => one.bytes >= bytes / 10).megabytes
    const figures = { EffectMQ: `${number(whole)} MB`, beside: `${number(tenth)} MB`, ratio: `${(whole / tenth).toFixed(2)}x` }
    const what = `peak memory for exporting ${number(megabytes)} MB, beside the peak after a tenth of it`
    return [{ case: `export-${megabytes}`, what, ...figures, goal: "1.1x or less", met: whole <= 1.1 * tenth ? "yes" : "no" }]
  } finally {
    remove(dataDir)
  }
}

const cases = { validate, export: exportTopic }

export const benchSchemas = async ({ chosen = Object.keys(cases), runs, say }) => {
  const rows = []
  for (const name of chosen) {
    if (!Object.hasOwn(cases, name)) throw new Error(`there is no case ${name}`)
    rows.push(...(await cases[name](runs, say)))
  }
  say(table(rows))
  return 0
}
