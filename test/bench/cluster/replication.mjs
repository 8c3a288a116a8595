/**
 * `npm run bench -- replication`, also part of `cluster`: three replicas beside Apache Kafka, RabbitMQ or one node, and how long clients pause
 * when a shard group changes its owner. `--peers effectmq` leaves the other systems out.
 *
 * Rates are per second of processor time of the busiest node, which is what limits a cluster with a core for each node. Here all share one core and one disk.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { fileURLToPath } from "node:url"
import { connectAsync } from "mqtt"
import { install } from "../../peers/installs.mjs"
import { cases as amqpCases } from "../amqp/cases.mjs"
import { cases as mqttCases } from "../cases.mjs"
import { folderUntilExit } from "../kafka/brokers.mjs"
import { largeBatches, produce, syncsEveryBatch } from "../kafka/cases.mjs"
import { startDriver } from "../kafka/driver.mjs"
import { cpuSeconds, peakResidentBytes, start, writtenBytes } from "../processes.mjs"
import { median, number, table } from "../report.mjs"
import { figureOf } from "../verdict.mjs"
import { kafkaLatency, quorumLatency } from "./latencies.mjs"
import { withKafka, withNodes, withRabbit } from "./nodes.mjs"

const here = (path) => fileURLToPath(new URL(path, import.meta.url))

const ask = async ({ adminPort }, path, body) => {
  const post = body && { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) }
  return (await fetch(`http://127.0.0.1:${adminPort}/api/v1/cluster/${path}`, post)).json()
}

/** Returns how to get the processor time of the busiest node since now. */
const busiestSince = (nodes) => {
  const from = nodes.map(({ pid }) => cpuSeconds(pid))
  return () => Math.max(...nodes.map(({ pid }, at) => cpuSeconds(pid) - from[at]))
}

const generate = async (nodes, program, options) => {
  let used
  let busiest
  const onLine = (line) => {
    if (line === "measuring") used = busiestSince(nodes)
    else if (line === "measured") busiest = used()
  }
  const child = start(1, process.execPath, [here(program), JSON.stringify(options)], { onLine })
  if ((await child.ended) !== 0) throw new Error(`the generator failed: ${child.errors}`)
  const { value } = JSON.parse(child.output)
  return { value: (value * options.durationMs) / 1000 / busiest, arrived: value }
}

let driver
/** Runs a command of Kafka's Java clients. */
const java = (...words) => {
  if (driver === undefined) install("kafka")
  driver ??= startDriver()
  return driver.run(...words)
}

const serversOf = (nodes) => nodes.map(({ kafka }) => `127.0.0.1:${kafka}`).join(",")
const createTopic = (nodes, topic, partitions, configs = []) =>
  java("create", serversOf(nodes), topic, partitions, 3, "min.insync.replicas", 2, ...configs)

/** About what three nodes on one core store. */
const recordsPerSecond = 40_000

/** Each run is so many records of 1 KiB. The first warms up. */
const produceRuns = async (nodes, records, properties, runs) => {
  const context = { folder: folderUntilExit(), run: java, server: serversOf(nodes), topic: "bench" }
  const results = []
  for (let run = 0; run <= runs; run++) {
    const used = busiestSince(nodes)
    const arrived = await produce(records, 1024, properties)(context)
    results.push({
      value: records / used(),
      arrived,
      memory: Math.max(...nodes.map(({ pid }) => peakResidentBytes(pid))) / 2 ** 20
    })
  }
  return results.slice(1)
}

const kafkaRate = (runs, timing, configs) => async (nodes) => {
  await createTopic(nodes, "bench", 1, configs)
  return produceRuns(nodes, Math.ceil((recordsPerSecond * timing.durationMs) / 1000), largeBatches, runs)
}

/** All partitions hold a record; those of the first topic are busy. */
const shardsRate = (topics, partitions, runs) =>
  withNodes(3, {}, async (nodes) => {
    for (let index = 0; index < topics; index++) {
      const topic = index === 0 ? "bench" : `quiet-${index}`
      await createTopic(nodes, topic, partitions)
      await java("touch", serversOf(nodes), topic)
    }
    return produceRuns(nodes, 100_000, [], runs)
  })

/** Each run has queues of its own. The first warms up for longer. */
const quorumRate = (runs, timing) => (nodes) =>
  repeat(runs, (run) => {
    const warmUpMs = run === 0 ? 3 * timing.warmUpMs : timing.warmUpMs
    const options = { ...amqpCases.fsync, ...timing, warmUpMs, run, queueType: "quorum", port: nodes[0].amqp }
    return generate(nodes, "../amqp/load.mjs", options)
  })

const mqttRate = (timing) => (nodes) => {
  const one = Object.values(mqttCases).find(({ persistent }) => persistent)
  return generate(nodes, "../load.mjs", { ...one, ...timing, port: nodes[0].port, run: "replicated" })
}

const repeat = async (runs, run) => {
  const results = []
  while (results.length < runs) results.push(await run(results.length))
  return results
}

/** `ours` and `beside` give the results of their runs. `peer` names the other system. */
const rates = {
  kafka: {
    title: "Kafka: 1 KiB records in batches of 1 MB, acks=all; beside Apache Kafka, which does not sync",
    must: 0.8,
    mustUnsynced: 1.2,
    peer: "kafka",
    ours: (runs, timing) => withNodes(3, {}, kafkaRate(runs, timing)),
    beside: (runs, timing) => withKafka(kafkaRate(runs, timing))
  },
  "kafka-synced": {
    title: "the same, and Apache Kafka also syncs every batch",
    must: 1,
    peer: "kafka",
    ours: (runs, timing) => withNodes(3, {}, kafkaRate(runs, timing)),
    beside: (runs, timing) => withKafka(kafkaRate(runs, timing, syncsEveryBatch))
  },
  amqp: {
    title: "AMQP: 10 quorum queues with confirms and acks; beside RabbitMQ",
    must: 10,
    peer: "rabbitmq",
    ours: (runs, timing) => withNodes(3, {}, quorumRate(runs, timing)),
    beside: (runs, timing) => withRabbit(quorumRate(runs, timing))
  },
  mqtt: {
    title: "MQTT: QoS 1 into persistent sessions; beside one node",
    must: 0.25,
    ours: (runs, timing) => repeat(runs, () => withNodes(3, {}, mqttRate(timing))),
    beside: (runs, timing) => repeat(runs, () => withNodes(1, {}, mqttRate(timing)))
  },
  shards: {
    title: "10,000 partitions, 1,000 of them busy; beside 10 partitions",
    must: 0.7,
    mebibytesMax: 512,
    ours: (runs) => shardsRate(10, 1000, runs),
    beside: (runs) => shardsRate(1, 10, runs)
  }
}

/** The longest time between two stored publishes of a session of node 1, whose client uses node 2. */
const longestPause = async ([first, second], disturb) => {
  const connect = ({ port }) =>
    connectAsync({ host: "127.0.0.1", port, clientId: "probe", clean: false, reconnectPeriod: 20, reconnectOnConnackError: true })
  await (await connect(first)).endAsync()
  const client = (await connect(second)).on("error", () => {})
  await client.subscribeAsync("probe", { qos: 1 })
  let longest = 0
  const publish = async (count) => {
    for (let left = count; left > 0; left--) {
      const from = performance.now()
      await client.publishAsync("probe", "x", { qos: 1 })
      longest = Math.max(longest, performance.now() - from)
    }
  }
  await publish(50)
  longest = 0
  let isOver = false
  const moved = (async () => {
    await disturb(first)
    await untilGroups(second, ({ owner, state }) => owner !== 1 && state !== "recovering")
  })().finally(() => (isOver = true))
  while (!isOver) await publish(10)
  await moved
  await publish(10)
  await client.endAsync(true)
  return longest
}

const untilGroups = async (node, holds) => {
  for (const endMs = Date.now() + 120_000; !(await ask(node, "groups")).every(holds); await sleep(250)) {
    if (Date.now() > endMs) throw new Error("the shard groups did not settle")
  }
}

/** Brings back the node that was stopped or killed, and waits until its groups have returned to it. */
const recover = async (nodes) => {
  for (const node of nodes) {
    if (node.hasEnded()) node.pid = await node.restart()
    else process.kill(node.pid, "SIGCONT")
  }
  for (const node of nodes) await untilGroups(node, ({ state }) => state === "online")
}

const drain = (node) => ask(node, "drain", { nodeId: 1 })
const signal = (name) => (node) => process.kill(node.pid, name)

/** The nodes are not pinned: a pause includes the work of all three, which have machines of their own in production. */
const withCluster = (settings, use) => withNodes(3, settings, use, false)

/** Each in a new cluster, whose code has never run a move. */
const drainPauses = (settings) => (runs) => repeat(runs, () => withCluster(settings, (nodes) => longestPause(nodes, drain)))

/** In one cluster, which recovers between them. */
const failoverPauses = (runs, pause) =>
  withCluster({}, (nodes) =>
    repeat(runs, async () => {
      await recover(nodes)
      return pause(nodes)
    })
  )

const mqttFailover = (name) => (runs) => failoverPauses(runs, (nodes) => longestPause(nodes, signal(name)))

const pauseWithSessions = () =>
  withCluster({}, async (nodes) => {
    const fleet = { kind: "fleetLeaves", clients: 100_000, atOnce: 1000, messages: 0, port: nodes[0].port }
    await generate(nodes, "../load.mjs", fleet)
    return [await longestPause(nodes, signal("SIGKILL"))]
  })

const kafkaFailover = (name) => {
  const created = new WeakSet()
  const pause = async (nodes) => {
    if (!created.has(nodes)) await createTopic(nodes, "bench", 1)
    created.add(nodes)
    return Number((await java("failover", serversOf(nodes), "bench", name, nodes.map(({ pid }) => pid).join())).at(-1))
  }
  return { msMax: 5000, peer: "kafka", ours: (runs) => failoverPauses(runs, pause), beside: () => withKafka(pause) }
}

/** `ours` gives the pauses of so many runs, `beside` that of one: Apache Kafka's is a time-out, and it takes long to start. */
const pauses = {
  move: { title: "pause while a node is drained", msMax: 1000, runsMax: 3, ours: drainPauses({}) },
  "move-one": { title: "the same with one replica", msMax: 1000, runsMax: 3, ours: drainPauses({ "cluster.replicas": 1 }) },
  kill: { title: "MQTT: pause after `kill -9` of the owner", msMax: 5000, ours: mqttFailover("SIGKILL") },
  stop: { title: "the same after SIGSTOP", msMax: 5000, ours: mqttFailover("SIGSTOP") },
  "kafka-kill": { title: "Kafka: pause after `kill -9` of the leader; beside Apache Kafka", ...kafkaFailover("KILL") },
  "kafka-stop": { title: "the same after SIGSTOP", ...kafkaFailover("STOP") },
  sessions: { title: "MQTT: pause after `kill -9` of the owner of 100,000 sessions", msMax: 10_000, ours: pauseWithSessions }
}

const writes = {
  "written-64k": {
    title: "bytes that a replica writes for a payload byte, batches of 64 KiB",
    batchBytes: 65_536,
    ratioMax: 2.1
  },
  "written-1m": { title: "the same, batches of 1 MB", batchBytes: 1_000_000, ratioMax: 1.15 }
}

/** The first records are not counted, so that about as much waits for a checkpoint at the beginning as at the end. */
const writeRow = ({ batchBytes, ratioMax }, _hasBeside, _runs, timing) =>
  withNodes(3, {}, async (nodes) => {
    await createTopic(nodes, "bench", 1)
    const context = { folder: folderUntilExit(), run: java, server: serversOf(nodes), topic: "bench" }
    const send = (count) => produce(count, 1024, [`batch.size=${batchBytes}`, "linger.ms=10"])(context)
    const written = () => nodes.reduce((sum, { pid }) => sum + writtenBytes(pid), 0)
    const records = Math.ceil((2 * recordsPerSecond * timing.durationMs) / 1000)
    await send(records / 4)
    const before = written()
    await send(records)
    // The leader also sends each byte to the other replicas.
    const ratio = ((written() - before) / (records * 1024) - (nodes.length - 1)) / nodes.length
    return {
      EffectMQ: ratio.toFixed(2),
      beside: "",
      ratio: "",
      goal: `${ratioMax} or less`,
      met: ratio <= ratioMax ? "yes" : "no"
    }
  })

/** The nodes of all brokers share one core. */
const latencies = {
  "kafka-latency": {
    title: "Kafka: median time of one write, acks=all; beside Apache Kafka, which syncs every batch",
    peer: "kafka",
    measure: kafkaLatency,
    beside: withKafka
  },
  "amqp-latency": {
    title: "AMQP: median time of one confirm from a quorum queue; beside RabbitMQ",
    peer: "rabbitmq",
    measure: quorumLatency,
    beside: withRabbit
  }
}
const latencyRatioMax = 0.8

const latencyRow = async ({ beside, measure }, hasBeside, runs, timing) => {
  const own = await withNodes(3, {}, measure(runs, timing))
  const other = hasBeside ? await beside(measure(runs, timing)) : []
  const ratio = median(own) / median(other)
  return {
    EffectMQ: `${figureOf(own)} ms`,
    beside: hasBeside ? `${figureOf(other)} ms` : "",
    ratio: hasBeside ? `${ratio.toFixed(2)}x` : "",
    goal: `${latencyRatioMax}x or less`,
    met: hasBeside ? (ratio <= latencyRatioMax ? "yes" : "no") : ""
  }
}

export const replicationCases = Object.keys({ ...rates, ...latencies, ...writes, ...pauses })

const rateRow = async (
  { beside, mebibytesMax, must, mustUnsynced, ours, peer = "beside" },
  hasBeside,
  runs,
  timing,
  onResults
) => {
  const own = await ours(runs, timing)
  const other = hasBeside ? await beside(runs, timing) : []
  onResults({ effectmq: own, [peer]: other })
  const of = (results, key) => median(results.map((result) => result[key]))
  const cell = (results) => `${number(of(results, "value"))} msg/s (arrived ${number(of(results, "arrived"))})`
  const ratio = (key) => of(own, key) / of(other, key)
  const memory = mebibytesMax && own.at(-1).memory
  const verdict = (factor) => (ratio("value") >= factor && !(memory >= mebibytesMax) ? "yes" : "no")
  return {
    EffectMQ: `${cell(own)}${memory ? `, ${number(memory)} MiB a node` : ""}`,
    beside: hasBeside ? cell(other) : "",
    ratio: hasBeside ? `${ratio("value").toFixed(2)}x (arrived ${ratio("arrived").toFixed(2)}x)` : "",
    goal: `${must}x${memory ? `, below ${mebibytesMax} MiB` : ""}${mustUnsynced ? `; with durability \`os\` ${mustUnsynced}x` : ""}`,
    met: hasBeside ? `${verdict(must)}${mustUnsynced ? `; ${verdict(mustUnsynced)}` : ""}` : ""
  }
}

const pauseRow = async ({ beside, msMax, ours, runsMax }, hasBeside, runs) => {
  const all = await ours(Math.min(runs, runsMax ?? runs))
  const worst = Math.max(...all)
  const other = hasBeside ? await beside() : undefined
  return {
    EffectMQ: `${number(median(all))} ms, worst of ${all.length}: ${number(worst)}`,
    beside: hasBeside ? `${number(other)} ms` : "",
    ratio: hasBeside ? `${(worst / other).toFixed(2)}x` : "",
    goal: `below ${number(msMax)} ms${hasBeside ? " and below Kafka" : ""}`,
    met: worst < Math.min(msMax, other ?? msMax) ? "yes" : "no"
  }
}

export const benchReplication = async ({ chosen = replicationCases, asked, onCase, runs, seconds, say }) => {
  const unknown = chosen.filter((name) => !replicationCases.includes(name))
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; there are ${replicationCases.join(", ")}`)
    return 2
  }
  const timing = { warmUpMs: 2000, durationMs: seconds * 1000 }
  const rows = []
  for (const name of chosen) {
    const one = rates[name] ?? latencies[name] ?? writes[name] ?? pauses[name]
    const hasBeside = one.beside !== undefined && (one.peer === undefined || asked?.includes(one.peer) !== false)
    try {
      const row = await (name in rates ? rateRow : name in latencies ? latencyRow : name in writes ? writeRow : pauseRow)(
        one,
        hasBeside,
        runs,
        timing,
        (results) => onCase?.(name, results)
      )
      rows.push({ case: name, what: one.title, ...row })
      say(`${name}: ${row.EffectMQ}${hasBeside ? `; beside it ${row.beside}` : ""}`)
    } catch (error) {
      say(`${name}: ${error.message}`)
    }
  }
  await driver?.stop()
  if (rows.length === 0) return 1
  say(`\n${table(rows)}`)
  return rows.length === chosen.length ? 0 : 1
}
