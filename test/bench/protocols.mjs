/**
 * `npm run bench -- protocols`: MQTT, Kafka and AMQP, each beside its strongest peer. `--cases mqtt,kafka,amqp` chooses among them.
 * `--write` replaces the tables of docs/benchmarks.md and the summary in the README. It takes only a whole run, so the page never mixes two.
 */
import { benchAmqp } from "./amqp/main.mjs"
import { peers as amqpPeers } from "./amqp/peers.mjs"
import { brokers } from "./kafka/brokers.mjs"
import { benchKafka } from "./kafka/main.mjs"
import { benchMqtt } from "./mqtt.mjs"
import { peers as mqttPeers } from "./peers.mjs"
import { median, number, replaceSection, table, today } from "./report.mjs"

const page = new URL("../../docs/benchmarks.md", import.meta.url)
const readme = new URL("../../README.md", import.meta.url)
const runsMin = 3

/** `figure` is the field of a run that is shown, `work` gives the broker's processor time for one unit of the load. */
const rate = (of, what, more) => ({ of, what, unit: "msg/s", figure: "value", words: ["faster", "slower"], ...more })
const time = (of, what, figure = "value") => ({ of, what, unit: "ms", figure, isLower: true, words: ["lower", "higher"] })
const size = (of, what, unit) => ({ of, what, unit, figure: "value", isLower: true, words: ["less", "more"] })

const mqttRate = (of, what, summary) => rate(of, what, { work: (run) => run.cpuMicrosPerMessage, summary })
const amqpRate = (of, what, summary) => rate(of, what, { figure: "arrived", work: (run) => 1 / run.value, summary })
const kafkaRate = (of, what, summary, unit = "records/s") => rate(of, what, { unit, work: (run) => run.seconds, summary })

/** The first of `peers` is the one compared with. Rows with a `summary` are in the README too. */
const protocols = {
  mqtt: {
    title: "MQTT",
    bench: benchMqtt,
    peers: { flashmq: ["FlashMQ", mqttPeers.flashmq], mosquitto: ["Mosquitto", mqttPeers.mosquitto] },
    rows: [
      mqttRate("qos0-pairs", "10 pairs, QoS 0", "QoS 0"),
      mqttRate("qos1-pairs", "10 pairs, QoS 1"),
      mqttRate("qos1-tls", "10 pairs, QoS 1, 1 KiB, TLS"),
      mqttRate("fan-out", "1 publisher, 50 subscribers, QoS 0"),
      mqttRate("persistent", "100 publishers, 10 persistent sessions, QoS 1", "persistent sessions"),
      { ...time("latency-qos0", "p99 at 5,000 msg/s, QoS 0, warm"), summary: "p99" },
      time("latency-qos0", "the same, first 3 seconds", "at first"),
      size("idle", "memory per idle connection, of 15,000", "KiB")
    ]
  },
  kafka: {
    title: "Kafka",
    bench: benchKafka,
    peers: { kafka: ["Apache Kafka", brokers.kafka] },
    rows: [
      kafkaRate("produce-large", "produce 1 KiB records in batches of 1 MB", "large batches"),
      kafkaRate("produce-small", "produce 100-byte records, default batching", "small records"),
      kafkaRate("consume-large", "consume 1 KiB records"),
      kafkaRate("consume-small", "consume 100-byte records"),
      kafkaRate("share-group", "a share group of 10, 100-byte records"),
      kafkaRate("transactions", "transactions of 100 records", undefined, "per second"),
      time("latency", "p99, one record at a time"),
      { ...size("memory", "peak memory over all cases", "MiB"), summary: "memory" }
    ]
  },
  amqp: {
    title: "AMQP 0.9.1",
    bench: benchAmqp,
    peers: { rabbitmq: ["RabbitMQ", amqpPeers.rabbitmq] },
    rows: [
      amqpRate("transient", "10 queues, transient", "transient"),
      amqpRate("persistent", "10 queues, persistent, confirms and acks", "persistent"),
      amqpRate("large", "10 queues, transient, 4 KiB"),
      { ...time("latency", "p99 at 5,000 msg/s, persistent, confirms"), summary: "p99" }
    ]
  }
}

/** A loss is bold. */
const verdict = (ours, theirs, { isLower, words: [better, worse] }) => {
  const lead = isLower ? theirs / ours : ours / theirs
  if (!Number.isFinite(lead)) return "-"
  const factor = Math.max(lead, 1 / lead)
  if (factor < 1.05) return "level"
  const text = `${factor.toFixed(factor < 10 ? 1 : 0)}x`
  return lead > 1 ? `${text} ${better}` : `**${text} ${worse}**`
}

const reportOf = ({ peers, rows, title }, resultsByCase) => {
  const [strongest] = Object.keys(peers)
  const [name] = peers[strongest]
  const medianOf = (row, peer, read = (run) => run[row.figure]) => median((resultsByCase[row.of]?.[peer] ?? []).map(read))
  const compared = (row, read, how = row) => verdict(medianOf(row, "effectmq", read), medianOf(row, strongest, read), how)
  const cells = rows.map((row) => ({
    case: row.what,
    unit: row.unit,
    EffectMQ: number(medianOf(row, "effectmq")),
    ...Object.fromEntries(Object.entries(peers).map(([peer, [label]]) => [label, number(medianOf(row, peer))])),
    [`against ${name}`]: compared(row),
    "processor time": row.work === undefined ? "" : compared(row, row.work, { isLower: true, words: ["less", "more"] })
  }))
  const headlines = rows.filter((row) => row.summary !== undefined).map((row) => `${row.summary} ${compared(row)}`)
  return { table: table(cells), summary: `- ${title}, against ${name}: ${headlines.join(", ")}.` }
}

const isComplete = (resultsByCase, runs, peer) =>
  Object.values(resultsByCase).every((results) => results.effectmq?.length >= runs && results[peer]?.length >= runs)

export const benchProtocols = async ({ chosen = Object.keys(protocols), machine, runs, say, seconds, write }) => {
  const refuse = (reason) => {
    say(reason)
    return 2
  }
  const names = Object.keys(protocols)
  if (!chosen.every((name) => names.includes(name))) return refuse(`--cases are ${names.join(", ")}`)
  if (write && (runs < runsMin || !names.every((name) => chosen.includes(name)))) {
    return refuse(`--write needs all protocols and at least ${runsMin} runs`)
  }
  if (write && Object.values(protocols.mqtt.peers).some(([, peer]) => peer.version() === undefined)) {
    return refuse("--write needs flashmq and mosquitto on the PATH")
  }
  const reports = {}
  let isWhole = true
  for (const name of chosen) {
    const { bench, peers, rows } = protocols[name]
    const cases = [...new Set(rows.map((row) => row.of))].filter((one) => one !== "memory")
    const resultsByCase = {}
    const onCase = (one, results) => {
      resultsByCase[one] = results
    }
    const asked = ["effectmq", ...Object.keys(peers)]
    const code = await bench({ chosen: cases, asked, machine, onCase, runs, say, seconds, write })
    // Kafka's bench hands over medians, and throws when a run fails.
    isWhole &&= code === 0 && isComplete(resultsByCase, name === "kafka" ? 1 : runs, asked[1])
    reports[name] = reportOf(protocols[name], resultsByCase)
  }
  for (const report of Object.values(reports)) say(`\n${report.table}\n\n${report.summary}`)
  if (!isWhole) {
    say("\nSome runs failed or a peer is missing: docs/benchmarks.md is unchanged.")
    return 1
  }
  if (!write) return 0
  const versions = names
    .flatMap((name) => Object.values(protocols[name].peers))
    .map(([label, peer]) => `${label} ${peer.version()}`)
  const about = `EffectMQ ${mqttPeers.effectmq.version()} beside ${versions.join(", ")}.`
  replaceSection(
    page,
    "run",
    `${about}\nMeasured on ${today()}, on ${machine}. Medians of ${runs} runs; timed runs last ${seconds} s.`
  )
  for (const name of names) replaceSection(page, name, reports[name].table)
  replaceSection(readme, "speed", names.map((name) => reports[name].summary).join("\n"))
  return 0
}
