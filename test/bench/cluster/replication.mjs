/**
 * `npm run bench -- replication`: three replicas beside one node that keeps one copy, and how long clients pause when a shard group changes its owner.
 *
 * Rates are per second of processor time of the busiest node, which is what limits a cluster with a core for each node. Here all share one core and one disk.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { fileURLToPath } from "node:url"
import { connectAsync } from "mqtt"
import { cases as amqpCases } from "../amqp/cases.mjs"
import { cases as mqttCases } from "../cases.mjs"
import { cases as kafkaCases } from "../kafka-limit/cases.mjs"
import { startEffectmq } from "../peers.mjs"
import { cpuSeconds, freePort, start } from "../processes.mjs"
import { median, number, table, writePage } from "../report.mjs"

const here = (path) => fileURLToPath(new URL(path, import.meta.url))

const withNodes = async (count, more, use) => {
  const all = []
  for (let id = 1; id <= count; id++) all.push({ id, rpc: await freePort(), kafka: await freePort(), amqp: await freePort() })
  const cluster = count === 1 ? {} : { "cluster.nodes": all.map(({ id, rpc }) => `${id}@127.0.0.1:${rpc}`).join(","), ...more }
  const nodes = await Promise.all(
    all.map(async (one) => {
      const settings = {
        ...cluster,
        "node.id": one.id,
        "cluster.rpc.port": one.rpc,
        "kafka.tcp.port": one.kafka,
        "amqp.tcp.port": one.amqp
      }
      return { ...one, ...(await startEffectmq({ settings })) }
    })
  )
  try {
    return await use(nodes)
  } finally {
    await Promise.all(nodes.map((node) => node.stop(process.env.BENCH_PROFILES === undefined ? "SIGKILL" : "SIGTERM")))
  }
}

const ask = async ({ adminPort }, path, body) => {
  const post = body && { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) }
  return (await fetch(`http://127.0.0.1:${adminPort}/api/v1/cluster/${path}`, post)).json()
}

const generate = async (nodes, program, options) => {
  const used = () => nodes.map(({ pid }) => cpuSeconds(pid))
  let from
  let busiest
  const onLine = (line) => {
    if (line === "measuring") from = used()
    else if (line === "measured") busiest = Math.max(...used().map((seconds, at) => seconds - from[at]))
  }
  const child = start(1, process.execPath, [here(program), JSON.stringify(options)], { onLine })
  if ((await child.ended) !== 0) throw new Error(`the generator failed: ${child.errors}`)
  const { value } = JSON.parse(child.output)
  return { value: (value * options.durationMs) / 1000 / busiest, arrived: value }
}

const rates = {
  kafka: {
    title: "Kafka: 1 KB records in batches of 1 MB, acks=all",
    run: async (nodes, timing) => {
      const options = { topic: "bench", ...kafkaCases["produce-fsync"].load, ...timing }
      await generate(nodes, "../kafka/load.mjs", { ...options, port: nodes[0].kafka, kind: "fill", batches: 0, configs: {} })
      const { owner = 1 } = (await ask(nodes[0], "groups")).find(({ partitions }) => partitions > 0) ?? {}
      return generate(nodes, "../kafka/load.mjs", { ...options, port: nodes[owner - 1].kafka })
    }
  },
  amqp: {
    title: "AMQP: 10 durable queues with confirms and acks",
    run: (nodes, timing) => generate(nodes, "../amqp/load.mjs", { ...amqpCases.fsync, ...timing, port: nodes[0].amqp })
  },
  mqtt: {
    title: "MQTT: QoS 1 into persistent sessions",
    run: (nodes, timing) => {
      const one = Object.values(mqttCases).find(({ persistent }) => persistent)
      return generate(nodes, "../load.mjs", { ...one, ...timing, port: nodes[0].port, run: "replicated" })
    }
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
  await publish(200)
  longest = 0
  let isOver = false
  const moved = (async () => {
    await disturb(first)
    while ((await ask(second, "groups")).some(({ owner, state }) => owner === 1 || state === "recovering")) await sleep(250)
  })().finally(() => (isOver = true))
  while (!isOver) await publish(10)
  await moved
  await publish(10)
  await client.endAsync(true)
  return longest
}

const drain = (node) => ask(node, "drain", { nodeId: 1 })
const pauses = {
  move: { title: "pause while a node is drained", msMax: 1000, disturb: drain },
  "move-one": { title: "the same with one replica", msMax: 1000, disturb: drain, settings: { "cluster.replicas": 1 } },
  kill: { title: "pause after `kill -9` of the owner", msMax: 5000, disturb: ({ pid }) => process.kill(pid, "SIGKILL") },
  stop: { title: "pause after SIGSTOP of the owner", msMax: 5000, disturb: ({ pid }) => process.kill(pid, "SIGSTOP") }
}

const rateRow = async ({ run, title }, runs, timing) => {
  const [three, one] = [[], []]
  for (let left = runs; left > 0; left--) {
    three.push(await withNodes(3, {}, (nodes) => run(nodes, timing)))
    one.push(await withNodes(1, {}, (nodes) => run(nodes, timing)))
  }
  const of = (results, key) => median(results.map((result) => result[key]))
  const cell = (results) => `${number(of(results, "value"))} msg/s (arrived ${number(of(results, "arrived"))})`
  const ratio = (key) => `${(of(three, key) / of(one, key)).toFixed(2)}x`
  return {
    what: title,
    "three nodes": cell(three),
    "one node": cell(one),
    result: `${ratio("value")} (arrived ${ratio("arrived")})`
  }
}

const pauseRow = async ({ disturb, msMax, settings, title }, runs) => {
  const all = []
  for (let left = runs; left > 0; left--) all.push(await withNodes(3, settings, (nodes) => longestPause(nodes, disturb)))
  const worst = Math.max(...all)
  return {
    what: title,
    "three nodes": `${number(median(all))} ms, worst ${number(worst)}`,
    "one node": "",
    result: `${worst < msMax ? "below" : "NOT below"} ${number(msMax)} ms`
  }
}

export const benchReplication = async ({ chosen, runs, seconds, write, say, machine }) => {
  const names = Object.keys({ ...rates, ...pauses })
  const unknown = chosen?.filter((name) => !names.includes(name)) ?? []
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; there are ${names.join(", ")}`)
    return 2
  }
  const timing = { warmUpMs: 2000, durationMs: seconds * 1000 }
  const rows = []
  for (const name of chosen ?? names) {
    rows.push({ case: name, ...(await (name in rates ? rateRow(rates[name], runs, timing) : pauseRow(pauses[name], runs))) })
    say(`${name}: ${rows.at(-1).result}`)
  }
  say(`\n${table(rows)}`)
  const about = `${new Date().toISOString().slice(0, 10)}, ${runs} runs; ${machine}`
  if (write) writePage(here("../../../docs/benchmarks.md"), rows, about, "replication results")
  return 0
}
