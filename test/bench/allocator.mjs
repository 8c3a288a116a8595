/**
 * `npm run bench -- allocator`: what it costs to make the C library give freed memory back. A broker of 512 MiB stores a fixed volume, once
 * with the thresholds that `effectmq start` sets, and once with the library's defaults, which keep freed buffers for reuse.
 */
import { randomBytes } from "node:crypto"
import { readFileSync } from "node:fs"
import { connect as connectAmqp } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connectAsync } from "mqtt"
import { allocatorVariables } from "../../services/cli/dist/launcher/heapFlag.js"
import { startEffectmq } from "./peers.mjs"
import { cpuSeconds, freePort, residentBytes } from "./processes.mjs"
import { median } from "./report.mjs"

const mebibyte = 1024 * 1024
const budgetBytes = 512 * mebibyte

const mqtt = async ({ port }) => {
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { clientId: "bench", clean: false, reconnectPeriod: 0 })
  await client.subscribeAsync("bench", { qos: 1 })
  return { send: (body) => client.publishAsync("bench", body, { qos: 1 }), close: () => client.endAsync(true) }
}

const amqp = async ({ amqpPort }) => {
  const connection = await connectAmqp(`amqp://127.0.0.1:${amqpPort}`, { noDelay: true })
  const channel = await connection.createConfirmChannel()
  await channel.assertQueue("bench")
  await channel.consume("bench", (message) => channel.ack(message))
  const send = (body) =>
    new Promise((resolve, reject) =>
      channel.sendToQueue("bench", body, { persistent: true }, (error) => (error ? reject(error) : resolve()))
    )
  return { send, close: () => channel.recover().then(() => connection.close()) }
}

const kafka = async ({ kafkaPort }) => {
  const client = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING })
  const producer = client.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  return { send: (value) => producer.send({ topic: "bench", messages: [{ value }] }), close: () => producer.disconnect() }
}

const cases = {
  "mqtt-small": { open: mqtt, sizeBytes: 500, count: 30_000, concurrency: 100 },
  "mqtt-large": { open: mqtt, sizeBytes: 500_000, count: 600, concurrency: 5 },
  "amqp-large": { open: amqp, sizeBytes: 500_000, count: 600, concurrency: 5 },
  "kafka-large": { open: kafka, sizeBytes: 500_000, count: 600, concurrency: 5 }
}

const pageFaults = (pid) => Number(readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ")[7])

const measure = async ({ concurrency, count, open, sizeBytes }, env) => {
  const [amqpPort, kafkaPort] = [await freePort(), await freePort()]
  const settings = {
    "node.memoryBytes": budgetBytes,
    "node.warmUp": false,
    "amqp.tcp.port": amqpPort,
    "kafka.tcp.port": kafkaPort
  }
  const broker = await startEffectmq({ settings, env, isPinned: false })
  try {
    const [{ close, send }, body] = [await open({ port: broker.port, amqpPort, kafkaPort }), randomBytes(sizeBytes)]
    const sendMany = (left) =>
      Promise.all(
        Array.from({ length: concurrency }, async () => {
          while (left-- > 0) await send(body)
        })
      )
    await send(body)
    await sendMany(count / 3)
    const before = { faults: pageFaults(broker.pid), seconds: cpuSeconds(broker.pid) }
    await sendMany(count)
    const [faults, seconds] = [pageFaults(broker.pid) - before.faults, cpuSeconds(broker.pid) - before.seconds]
    const residentMib = residentBytes(broker.pid) / mebibyte
    await close()
    return { faults: faults / count, microseconds: (1e6 * seconds) / count, residentMib }
  } finally {
    await broker.stop()
  }
}

export const benchAllocator = async ({ chosen, runs, say, machine }) => {
  say("| case | thresholds | page faults for each message | µs of processor time for each message | resident MiB |")
  say("| --- | --- | --- | --- | --- |")
  for (const [name, one] of Object.entries(cases)) {
    if (chosen !== undefined && !chosen.includes(name)) continue
    for (const [label, env] of Object.entries({ default: {}, set: allocatorVariables({}, budgetBytes) })) {
      const results = []
      for (let run = 0; run < runs; run++) results.push(await measure(one, env))
      const figure = (key, digits) => median(results.map((result) => result[key])).toFixed(digits)
      say(`| ${name} | ${label} | ${figure("faults", 1)} | ${figure("microseconds", 0)} | ${figure("residentMib", 0)} |`)
    }
  }
  say(machine)
  return 0
}
