/**
 * `npm run bench -- rocketmq`: sending and consuming 1 KiB by the remoting protocol, beside Apache RocketMQ, which it installs as a test peer.
 *
 * Each broker has one core and is started for each flush policy. Apache's name server shares its broker's process, which has the JVM's own heap size and
 * no proxy. Memory is the peak resident size, with and without the pages of mapped files.
 */
import { spawnSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { install } from "../../peers/installs.mjs"
import { configureApache, javaArguments } from "../../peers/rocketmq/apache.mjs"
import { cpuMicroseconds, freePort, start, stop, untilAccepts, untilReady } from "../processes.mjs"
import { median, number, table } from "../report.mjs"
import { compare, figureOf } from "../verdict.mjs"
import { askRoute, consume, queues, send } from "./load.mjs"

const bin = fileURLToPath(new URL("../../../services/cli/bin/effectmq.js", import.meta.url))
const topic = "bench"
const warmUpSeconds = { send: 8, consume: 4 }

export const apacheVersion = () =>
  /rocketmq-proxy:([\d.]+)/.exec(readFileSync(new URL("../../peers/rocketmq/peers.json", import.meta.url), "utf8"))[1]

const peers = {
  effectmq: async (folder, isSynced) => {
    const [port, adminPort] = [await freePort(), await freePort()]
    const others = ["mqtt.tcp", "mqtt.ws", "kafka.tcp", "amqp.tcp", "amqp.http", "registry.http"].map((name) => `${name}.port=0`)
    const settings = ["rocketmq.enabled=true", `rocketmq.tcp.port=${port}`, `admin.http.port=${adminPort}`, ...others]
    const profile = process.env.BENCH_PROFILES === undefined ? [] : ["--cpu-prof", `--cpu-prof-dir=${process.env.BENCH_PROFILES}`]
    const child = start(0, process.execPath, [
      ...profile,
      bin,
      "start",
      "--data-dir",
      folder,
      ...settings.flatMap((one) => ["--set", one])
    ])
    await untilAccepts(child, port)
    const body = JSON.stringify({ partitions: queues, durability: isSynced ? "fsync" : "interval" })
    await untilReady(
      child,
      async () => (await fetch(`http://127.0.0.1:${adminPort}/api/v1/topics/${topic}`, { method: "PUT", body })).ok
    )
    await askRoute(port, topic)
    return { child, port }
  },
  rocketmq: async (folder, isSynced) => {
    install("rocketmq")
    const ports = { nameServer: await freePort(), broker: await freePort(), replication: await freePort(), grpc: 0, proxy: 0 }
    configureApache(folder, ports, { flushDiskType: isSynced ? "SYNC_FLUSH" : "ASYNC_FLUSH" })
    const words = ["-c", 'cd "$0" && exec java "$@"', folder, ...javaArguments("rocketmq", "AllInOne", folder)]
    const child = start(0, "sh", words, { env: { ROCKETMQ_HOME: folder } })
    await untilReady(child, async () => child.output.includes("all serve"))
    return { child, port: ports.broker }
  }
}

const residentMiB = (pid, field) =>
  Number(new RegExp(`${field}:\\s+(\\d+) kB`).exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]) / 1024

const measure = async (peer, isSynced, runs, seconds) => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-bench-"))
  const { child, port } = await peers[peer](folder, isSynced)
  const result = { memory: 0, resident: 0 }
  const sampler = setInterval(() => {
    result.memory = Math.max(result.memory, residentMiB(child.pid, "RssAnon"))
    result.resident = residentMiB(child.pid, "VmHWM")
  }, 200)
  try {
    for (const [name, load] of Object.entries(isSynced ? { send } : { send, consume })) {
      await load(port, topic, warmUpSeconds[name])
      const figures = []
      for (let run = 0; run < runs; run++) {
        const [beganMs, used] = [performance.now(), cpuMicroseconds(child.pid)]
        const count = await load(port, topic, seconds)
        figures.push({ rate: (1000 * count) / (performance.now() - beganMs), cost: (cpuMicroseconds(child.pid) - used) / count })
      }
      const rates = figures.map(({ rate }) => rate)
      result[name] = { figures, rates, cost: median(figures.map(({ cost }) => cost)) }
    }
    return result
  } finally {
    clearInterval(sampler)
    await stop(child, peer === "effectmq" ? "SIGTERM" : "SIGKILL")
    rmSync(folder, { recursive: true, force: true })
  }
}

const times = (ratio) => (Number.isNaN(ratio) ? "-" : `${ratio.toFixed(2)}x`)

const rateRow = (name, own, other) => ({
  case: name,
  EffectMQ: figureOf(own?.rates ?? []),
  "Apache RocketMQ": figureOf(other?.rates ?? []),
  ratio: compare(own?.rates ?? [], other?.rates ?? [], { words: ["faster", "slower"] }).text,
  "µs of processor a message": `${number(own?.cost)} and ${number(other?.cost)}`,
  "ratio by processor": times(other?.cost / own?.cost),
  goal: "at least 1x"
})

const cases = { async: false, sync: true }

/** One entry for each run, as `protocols` reads them. */
const runsOf = ({ consume, send }) =>
  send.figures.map(({ cost, rate }, run) => {
    const consumed = consume?.figures[run]
    return { sent: rate, sendCost: cost, consumed: consumed?.rate, consumeCost: consumed?.cost }
  })

export const benchRocketMq = async (options) => {
  const { asked = Object.keys(peers), chosen = Object.keys(cases), list, onCase, runs, say, seconds } = options
  if (list) {
    say(Object.keys(cases).join("\n"))
    return 0
  }
  spawnSync("taskset", ["-a", "-c", "-p", "1", String(process.pid)])
  const rows = []
  for (const name of chosen) {
    const results = {}
    for (const peer of asked) results[peer] = await measure(peer, cases[name], runs, seconds)
    onCase?.(name, Object.fromEntries(asked.map((peer) => [peer, runsOf(results[peer])])))
    const { effectmq: own, rocketmq: other } = results
    rows.push(rateRow(`send, ${name} flush: messages a second`, own?.send, other?.send))
    if (!cases[name]) rows.push(rateRow("consume: messages a second", own?.consume, other?.consume))
    for (const [field, what] of Object.entries({ memory: "memory without mapped files", resident: "resident memory" })) {
      rows.push({
        case: `${what}, ${name} flush: MiB`,
        EffectMQ: number(own?.[field]),
        "Apache RocketMQ": number(other?.[field]),
        ratio: times(own?.[field] / other?.[field]),
        "µs of processor a message": "-",
        "ratio by processor": "-",
        goal: "at most 0.33x"
      })
    }
  }
  say(table(rows))
  return 0
}
