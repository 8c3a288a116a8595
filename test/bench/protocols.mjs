/**
 * `npm run bench -- protocols`: MQTT, Kafka, AMQP, RocketMQ and three replicas, each beside its strongest peer.
 * `--cases mqtt,kafka,amqp,rocketmq,replicas` chooses among these parts, and `--peers mosquitto` adds that column. `--before DIR` adds
 * a column for another clone to the MQTT and Kafka tables. EffectMQ has its default durability, unless a row says otherwise.
 *
 * `--write` replaces a part's table and plot in docs/benchmarks.md and its row in the README, as soon as all runs of that part have succeeded.
 */
import { writeFileSync } from "node:fs"
import { benchAmqp } from "./amqp/main.mjs"
import { peers as amqpPeers } from "./amqp/peers.mjs"
import { benchReplication } from "./cluster/replication.mjs"
import { brokers } from "./kafka/brokers.mjs"
import { benchKafka } from "./kafka/main.mjs"
import { benchMqtt } from "./mqtt.mjs"
import { peers as mqttPeers, versionIn } from "./peers.mjs"
import { plotFileOf, ratePlotOf } from "./ratePlots.mjs"
import { median, number, replaceRow, replaceSection, table, today } from "./report.mjs"
import { apacheVersion, benchRocketMq } from "./rocketmq/main.mjs"
import { compare, extremesOf, figureOf, outcomesOf } from "./verdict.mjs"

const page = new URL("../../docs/benchmarks.md", import.meta.url)
const readme = new URL("../../README.md", import.meta.url)
/** Fewer or shorter runs are not published. */
const runsMin = 3
const secondsMin = 3

/**
 * `of` is the case, `figure` the field of a run that is shown, and `name` what the summary calls the row. `work` gives the broker's processor
 * time for one unit of the load. All rates compete for the best and the worst case; of the other rows, those with a `name` are in the summary.
 */
const rate = (of, what, name, more) => ({
  of,
  what,
  name,
  isRate: true,
  unit: "msg/s",
  figure: "value",
  words: ["faster", "slower"],
  ...more
})
const time = (of, what, name, figure = "value") => ({
  of,
  what,
  name,
  unit: "ms",
  figure,
  isLower: true,
  words: ["lower", "higher"]
})
const size = (of, what, name, unit) => ({ of, what, name, unit, figure: "value", isLower: true, words: ["less", "more"] })

const mqttRate = (of, what, name) => rate(of, what, name, { work: (run) => run.cpuMicrosPerMessage })
const amqpRate = (of, what, name) => rate(of, what, name, { figure: "arrived", work: (run) => 1 / run.value })
const kafkaRate = (of, what, name, unit = "records/s") => rate(of, what, name, { unit, work: (run) => run.seconds })
const sendRate = (of, what, name) => rate(of, what, name, { figure: "sent", work: (run) => run.sendCost })
const replicatedRate = (of, what, name, peer) => rate(of, what, name, { figure: "arrived", work: (run) => 1 / run.value, peer })

const peers = {
  flashmq: { label: "FlashMQ", version: mqttPeers.flashmq.version },
  mosquitto: { label: "Mosquitto", version: mqttPeers.mosquitto.version },
  kafka: { label: "Apache Kafka", version: brokers.kafka.version },
  rabbitmq: { label: "RabbitMQ", version: amqpPeers.rabbitmq.version },
  rocketmq: { label: "Apache RocketMQ", version: apacheVersion }
}

/**
 * A row is compared with its own `peer`, or else with the first of `peers`. `optional` peers take part when `--peers` names them,
 * and the clone of `--before` in the parts with `hasEarlierBuild`.
 */
const parts = {
  mqtt: {
    title: "MQTT",
    bench: benchMqtt,
    peers: ["flashmq"],
    optional: ["mosquitto"],
    hasEarlierBuild: true,
    durability: "EffectMQ syncs messages for persistent sessions to disk before PUBACK. Its peers keep them in memory only.",
    rows: [
      mqttRate("qos0-pairs", "10 pairs, QoS 0", "QoS 0"),
      mqttRate("qos1-pairs", "10 pairs, QoS 1", "QoS 1"),
      mqttRate("qos1-devices", "2,000 pairs, QoS 1, one message in flight", "4,000 connections"),
      mqttRate("qos1-one-pair", "one pair, QoS 1, one message in flight", "one pair"),
      mqttRate(
        "qos1-gateways",
        "10 pairs, QoS 1, MQTT 5 with seven properties, 20,000 topics, 120 bytes",
        "properties and 20,000 topics"
      ),
      mqttRate("qos1-large", "10 pairs, QoS 1, 1 KiB", "1 KiB messages"),
      mqttRate("qos1-16k", "10 pairs, QoS 1, 16 KiB, 20 in flight", "16 KiB messages"),
      mqttRate("qos1-tls", "10 pairs, QoS 1, 1 KiB, TLS", "TLS"),
      mqttRate("persistent", "100 publishers, 10 persistent sessions, QoS 1", "persistent sessions"),
      { ...mqttRate("storm-tls", "3,000 devices reconnect over TLS", "TLS reconnects"), unit: "connects/s" },
      time("latency-qos0", "p99 at 5,000 msg/s, QoS 0, warm", "p99"),
      time("latency-qos0", "the same, first 3 seconds", "p99 of the first seconds", "at first"),
      time("fan-out", "p99 in a saturated fan-out to 50", "p99 of the fan-out", "p99 in ms"),
      size("idle", "memory per idle connection, of 15,000", "memory per connection", "KiB")
    ]
  },
  kafka: {
    title: "Kafka",
    bench: benchKafka,
    peers: ["kafka"],
    hasEarlierBuild: true,
    durability:
      "Unless a row says otherwise, EffectMQ syncs to disk before it acknowledges, which is its default. Apache Kafka by default does not.",
    rows: [
      kafkaRate("produce-large", "produce 1 KiB records in batches of 1 MB", "producing large batches"),
      kafkaRate("produce-small", "produce 100-byte records, default batching", "producing small records"),
      kafkaRate("produce-synced", "100-byte records, both brokers sync", "small records, both synced"),
      kafkaRate("produce-unsynced", "100-byte records, neither broker syncs", "small records, neither synced"),
      kafkaRate("consume-large", "consume 1 KiB records", "consuming 1 KiB records"),
      kafkaRate("consume-small", "consume 100-byte records", "consuming small records"),
      kafkaRate("produce-keyed", "produce 256-byte records with keys and lz4 to 24 partitions", "producing keyed records"),
      kafkaRate("consume-keyed", "consume those records", "consuming keyed records"),
      kafkaRate("share-group", "a share group of 10, 100-byte records", "share groups"),
      kafkaRate("transactions", "transactions of 100 records", "transactions", "per second"),
      time("latency", "p99, one record at a time", "p99"),
      size("memory", "peak memory over all cases", "memory", "MiB")
    ]
  },
  amqp: {
    title: "AMQP",
    bench: benchAmqp,
    peers: ["rabbitmq"],
    durability:
      "EffectMQ syncs persistent messages to disk before it confirms them, which is its default. RabbitMQ has classic queues.",
    rows: [
      amqpRate("transient", "10 queues, transient", "transient"),
      amqpRate("fsync", "10 queues, persistent, confirms and acks", "persistent"),
      amqpRate("one-in-flight", "100 queues, persistent, one message in flight", "one message in flight"),
      amqpRate("amqp-1.0", "AMQP 1.0, 10 queues, durable messages", "AMQP 1.0"),
      time("latency", "p99 at 5,000 msg/s, persistent, confirms", "p99")
    ]
  },
  rocketmq: {
    title: "RocketMQ",
    bench: benchRocketMq,
    peers: ["rocketmq"],
    durability:
      "To sync in the background, EffectMQ has the durability `interval`, and Apache RocketMQ its default, `ASYNC_FLUSH`.",
    rows: [
      sendRate("sync", "send 1 KiB, both brokers sync before they answer", "synced sends"),
      sendRate("async", "send 1 KiB, both brokers sync in the background", "unsynced sends"),
      rate("async", "consume those messages", "consuming", { figure: "consumed", work: (run) => run.consumeCost })
    ]
  },
  replicas: {
    title: "three replicas",
    bench: benchReplication,
    peers: ["kafka", "rabbitmq"],
    durability: "EffectMQ and RabbitMQ sync to disk on a majority before they acknowledge. Apache Kafka by default does not.",
    rows: [
      replicatedRate("kafka", "produce 1 KiB records in batches of 1 MB, `acks=all`", "producing to Kafka topics", "kafka"),
      replicatedRate("kafka-synced", "1 KiB records, and Apache Kafka syncs too", "producing with syncs", "kafka"),
      replicatedRate("amqp", "10 quorum queues, confirms and acks", "quorum queues", "rabbitmq")
    ]
  }
}

const reportOf = (part, present, resultsByCase, before) => {
  const valuesOf = (row, peer, read = (run) => run[row.figure]) => (resultsByCase[row.of]?.[peer] ?? []).map(read)
  const compared = (row, read, how = row) =>
    compare(valuesOf(row, "effectmq", read), valuesOf(row, row.peer ?? part.peers[0], read), how)
  const against = `against ${part.peers.map((peer) => peers[peer].label).join(" and ")}`
  const cells = part.rows.map((row) => ({
    case: row.what,
    unit: row.unit,
    EffectMQ: figureOf(valuesOf(row, "effectmq")),
    ...(before && { [`release ${versionIn(before)}`]: number(median(valuesOf(row, "before"))) }),
    ...Object.fromEntries(present.map((peer) => [peers[peer].label, figureOf(valuesOf(row, peer))])),
    [part.peers.length === 1 ? against : "against the peer"]: compared(row).text,
    "processor time": row.work === undefined ? "" : compared(row, row.work, { isLower: true, words: ["less", "more"] }).text
  }))
  const rates = part.rows.filter((row) => row.isRate).map((row) => ({ name: row.name, ...compared(row) }))
  const others = part.rows
    .filter((row) => !row.isRate && row.name !== undefined)
    .map((row) => `${row.name} ${compared(row).text}`)
  return {
    table: table(cells),
    summary: `${part.title}, ${against}: ${[extremesOf(rates), ...others].join("; ")}.`,
    readmeRow: [part.title, part.peers.map((peer) => peers[peer].label).join(", "), ...outcomesOf(rates)],
    hasAllRows: part.rows.every((row) => !Number.isNaN(compared(row).lead))
  }
}

/** Memory differs little between runs, so it is measured less often. */
const hasAllRuns = (part, resultsByCase, runs) =>
  part.rows
    .filter((row) => row.isRate || row.unit === "ms")
    .every((row) => ["effectmq", row.peer ?? part.peers[0]].every((peer) => resultsByCase[row.of]?.[peer]?.length >= runs))

/** Resolves with false if a run has failed. */
const benchPart = async (name, { asked = [], before: clone, machine, runs, say, seconds, write }) => {
  const part = parts[name]
  const before = part.hasEarlierBuild ? clone : undefined
  const present = [...part.peers, ...(part.optional ?? []).filter((peer) => asked.includes(peer))]
  const resultsByCase = {}
  const onCase = (one, results) => {
    resultsByCase[one] = results
  }
  const chosen = [...new Set(part.rows.map((row) => row.of))].filter((one) => one !== "memory")
  const beganMs = performance.now()
  const code = await part
    .bench({ chosen, asked: ["effectmq", ...present], before, machine, onCase, runs, say, seconds, write })
    .catch((error) => say(`${name}: ${error.message}`))
  const report = reportOf(part, present, resultsByCase, before)
  say(`\n${report.table}\n\n${report.summary}\n\n${name} took ${Math.round((performance.now() - beganMs) / 1000)} s.\n`)
  if (code !== 0 || !report.hasAllRows || !hasAllRuns(part, resultsByCase, runs)) {
    say(`Some runs of ${name} failed or a peer is missing: its table in docs/benchmarks.md is unchanged.\n`)
    return false
  }
  if (!write) return true
  const versions = present.map((peer) => `${peers[peer].label} ${peers[peer].version()}`).join(" and ")
  const about = [
    `EffectMQ ${mqttPeers.effectmq.version()} beside ${versions}, measured on ${today()} on ${machine}.`,
    `Median and range of ${runs} runs with \`--seconds ${seconds}\`.`,
    part.durability
  ]
  replaceSection(page, name, `${report.table}\n\n${about.join("\n")}`)
  writeFileSync(plotFileOf(name), ratePlotOf(name))
  replaceRow(readme, "speed", report.readmeRow)
  return true
}

export const benchProtocols = async (options) => {
  const names = Object.keys(parts)
  const { chosen = names, runs, say, seconds, write } = options
  const refuse = (reason) => {
    say(reason)
    return 2
  }
  if (!chosen.every((name) => names.includes(name))) return refuse(`--cases are ${names.join(", ")}`)
  if (write && (runs < runsMin || seconds < secondsMin))
    return refuse(`--write needs at least ${runsMin} runs of ${secondsMin} s`)
  if (write && chosen.includes("mqtt") && peers.flashmq.version() === undefined)
    return refuse("--write needs flashmq on the PATH")
  let failures = 0
  for (const name of chosen) if (!(await benchPart(name, options))) failures++
  return failures === 0 ? 0 : 1
}
