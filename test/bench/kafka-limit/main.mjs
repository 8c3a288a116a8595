/**
 * `npm run bench -- kafka-limit`: EffectMQ beside a bare server that takes the same requests from the same generator and only does what must be
 * done, turn about in one run. The generator runs on the other core.
 */
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { remove, startEffectmq, temporaryFolder } from "../peers.mjs"
import { cpuSeconds, freePort, residentBytes, start, stop, untilAccepts } from "../processes.mjs"
import { median, number, table } from "../report.mjs"
import { cases } from "./cases.mjs"

const topic = "bench"
const [brokerCore, generatorCore] = [0, 1]
const here = (path) => fileURLToPath(new URL(path, import.meta.url))

/** Runs the generator; with `pid` the result also says how much of its core that process used meanwhile. */
const load = async (options, pid) => {
  let from
  let cores
  const onLine = (line) => {
    if (pid === undefined) return
    if (line === "measuring") from = { at: performance.now(), cpu: cpuSeconds(pid) }
    else if (line === "measured") cores = (cpuSeconds(pid) - from.cpu) / ((performance.now() - from.at) / 1000)
  }
  const child = start(generatorCore, process.execPath, [here("../kafka/load.mjs"), JSON.stringify({ topic, ...options })], {
    onLine
  })
  const how = await child.ended
  if (how !== 0) throw new Error(`the generator failed (${how}): ${child.errors}`)
  return { ...JSON.parse(child.output), cores }
}

const measureBroker = async (one, timing) => {
  const port = await freePort()
  const settings = {
    "kafka.tcp.port": port,
    "kafka.groups.initialDelayMs": 0,
    "mqtt.tcp.enabled": false,
    "amqp.tcp.enabled": false
  }
  const broker = await startEffectmq({ settings })
  try {
    const { batches = 0, partitions, readBatches = batches, topics } = one
    const options = { port, partitions, topics, ...timing, ...one.load }
    const { batchBytes } = await load({ ...options, kind: "fill", batches, configs: { "effectmq.durability": one.sync } })
    const until = readBatches * (one.load.recordsPerBatch ?? 1)
    const result = await load({ ...options, from: 0, until, batchBytes }, broker.pid)
    return { ...result, memory: residentBytes(broker.pid) / 1024 / 1024 }
  } finally {
    await broker.stop()
  }
}

const measureLimit = async (one, timing) => {
  const port = await freePort()
  const folder = temporaryFolder()
  const file = join(folder, "log")
  const bytes = one.load.source === "file" ? 256 * 1024 * 1024 : 0
  if (bytes > 0) await start(undefined, "dd", ["if=/dev/zero", `of=${file}`, "bs=1M", `count=${bytes / 1024 / 1024}`]).ended
  const child = start(brokerCore, process.execPath, [
    here("limit.mjs"),
    String(port),
    topic,
    file,
    one.sync,
    one.load.source ?? "memory"
  ])
  try {
    await untilAccepts(child, port)
    const options = { port, ...one.load, ...timing, from: 0, until: 200_000, batchBytes: 1_010_000 }
    return await load(options, child.pid)
  } finally {
    await stop(child)
    remove(folder)
  }
}

const percent = (ratio) => `${Math.round(ratio * 100)}%`

const goalOf = ({ mebibytesMax, must, mustReach, mustStayBelow, unit }, ours, ratio, memory) => {
  if (mebibytesMax !== undefined) {
    return { goal: `${percent(must)} of the limit, ${number(mebibytesMax)} MiB`, met: ratio >= must && memory <= mebibytesMax }
  }
  if (must !== undefined) return { goal: `${must * 100}% of the limit`, met: ratio >= must }
  if (mustReach !== undefined) return { goal: `${number(mustReach)} ${unit}`, met: ours >= mustReach }
  return mustStayBelow === undefined ? { goal: "" } : { goal: `below ${mustStayBelow} ${unit}`, met: ours < mustStayBelow }
}

export const benchKafkaLimit = async ({ chosen = Object.keys(cases), runs, seconds, say }) => {
  const unknown = chosen.filter((name) => !(name in cases))
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; there are ${Object.keys(cases).join(", ")}`)
    return 2
  }
  const timing = { warmUpMs: 1000, durationMs: seconds * 1000 }
  const rows = []
  for (const name of chosen) {
    const one = cases[name]
    const hasLimit = one.must !== undefined
    const [ours, limits, ratiosByWork] = [[], [], []]
    for (let run = 0; run < runs; run++) {
      const result = await measureBroker(one, timing)
      ours.push(result)
      if (hasLimit) {
        const { cores, value } = await (one.beside === undefined ? measureLimit(one, timing) : measureBroker(one.beside, timing))
        limits.push(value)
        ratiosByWork.push(result.value / result.cores / (value / cores))
      }
      const more = result.p50 === undefined ? "" : `, p50 ${number(result.p50)}`
      const beside = hasLimit ? `, limit ${number(limits.at(-1))} (${percent(ratiosByWork.at(-1))} by processor time)` : ""
      say(
        `${name} run ${run + 1}: ${number(result.value)} ${one.unit}, ${result.cores.toFixed(2)} cores${more}${beside}, ${number(result.memory)} MiB of memory`
      )
    }
    const [value, memory, p50, p99] = ["value", "memory", "p50", "p99"].map((key) => median(ours.map((result) => result[key])))
    const figures = [`${number(value)} ${one.unit}`]
    if (p99 > 0) figures.push(`p99 ${number(p99)}`)
    if (p50 > 0) figures.push(`p50 ${number(p50)}`)
    if (one.mebibytesMax !== undefined) figures.push(`${number(memory)} MiB`)
    const limit = hasLimit ? median(limits) : undefined
    const ratio = limit === undefined ? undefined : value / limit
    const { goal, met } = goalOf(one, value, ratio, memory)
    rows.push({
      case: name,
      what: one.title,
      EffectMQ: figures.join(", "),
      limit: limit === undefined ? "" : number(limit),
      ratio: ratio === undefined ? "" : percent(ratio),
      "by processor time": ratio === undefined ? "" : percent(median(ratiosByWork)),
      goal,
      met: met === undefined ? "" : met ? "yes" : "no"
    })
  }
  say(`\n${table(rows)}`)
  return 0
}
