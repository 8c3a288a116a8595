/**
 * `npm run bench -- sizing [--cases SMALL,LARGE] [--write]`: what idle MQTT connections cost a broker of several processes, at two numbers of
 * them. `--cases max`: as many as the limits of this machine allow, and a tenth of them.
 */
import { execSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { freemem } from "node:os"
import { fileURLToPath } from "node:url"
import { startEffectmq } from "../peers.mjs"
import { cpuSeconds, freePort, residentBytes, sleep, start, stop } from "../processes.mjs"
import { number, writeSection } from "../report.mjs"

const processes = 4
const kibGoal = 8
/** Of broker, generator and kernel together, generously. */
const bytesPerPair = 40 * 1024
/** The broker keeps some for its storage. */
const filesReserved = 5000
const idleSeconds = 4
const defaultCounts = [800, 8000]

const treeBytes = (pid) =>
  readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8")
    .split(" ")
    .filter(Boolean)
    .reduce((sum, child) => sum + treeBytes(child), residentBytes(pid))

const startClients = (port, index, count) => {
  let onDone
  const program = fileURLToPath(new URL("clients.mjs", import.meta.url))
  const child = start(1, process.execPath, [program, ...[port, index, count].map(String)], {
    onLine: (line) => line === "done" && onDone()
  })
  const all = (action) =>
    new Promise((resolve, reject) => {
      onDone = resolve
      child.ended.then(() => reject(new Error(child.errors)))
      child.stdin.write(`${action}\n`)
    })
  return { child, all }
}

/** Every subscription is sent to all processes, which takes long: only the small size has them. */
const measure = async (each, subscribes, say) => {
  const count = each * processes
  const broker = await startEffectmq({
    processes,
    settings: { "cluster.rpc.port": await freePort(), "limits.connectionsMax": count, "cluster.nodeTimeoutSeconds": 30 }
  })
  const generators = Array.from({ length: processes }, (_, index) => startClients(broker.port, index, each))
  const timed = async (what, work) => {
    const [atMs, cpu] = [performance.now(), cpuSeconds(broker.pid)]
    await work()
    const result = { seconds: (performance.now() - atMs) / 1000, cpu: cpuSeconds(broker.pid) - cpu, bytes: treeBytes(broker.pid) }
    say(
      `${count} ${what}: ${number(result.seconds)} s, ${number(result.cpu)} s of processor time, ${number(result.bytes / 2 ** 20)} MiB`
    )
    return result
  }
  const all = (action) => timed(action, () => Promise.all(generators.map((generator) => generator.all(action))))
  const idle = () => sleep(2000).then(() => timed("idle", () => sleep(idleSeconds * 1000)))
  try {
    const [empty, connecting, held, pinging] = [await idle(), await all("connect"), await idle(), await all("ping")]
    const subscribing = subscribes ? await all("subscribe") : { bytes: Number.NaN }
    const kib = ({ bytes }) => (bytes - empty.bytes) / count / 1024
    const percent = ({ cpu, seconds }) => (100 * cpu) / seconds
    return {
      connections: count,
      "memory without clients, MiB": empty.bytes / 2 ** 20,
      "memory with them, MiB": held.bytes / 2 ** 20,
      "KiB for each connection": kib(held),
      "KiB with one subscription each": kib(subscribing),
      "connects a second": count / connecting.seconds,
      "connects for each second of processor time": count / connecting.cpu,
      "idle without clients, % of a core": percent(empty),
      "idle with them, % of a core": percent(held),
      "processor time of a keep-alive, µs": (pinging.cpu * 1e6) / count
    }
  } finally {
    await Promise.all([broker.stop(), ...generators.map(({ child }) => stop(child, "SIGKILL"))])
  }
}

export const benchSizing = async ({ chosen, write, say, machine }) => {
  const filesMax = Number(execSync("ulimit -Hn", { encoding: "utf8" })) || Number.POSITIVE_INFINITY
  const most = processes * Math.floor(Math.min(filesMax - filesReserved, freemem() / bytesPerPair / processes, 250_000) / 10) * 10
  const counts = String(chosen) === "max" ? [most / 10, most] : (chosen ?? defaultCounts)
  const [few, many] = counts.map((count) => Math.floor(Number(count) / processes))
  if (counts.length !== 2 || !(few >= 1 && many > few && many * processes <= most)) {
    say(`--cases is max, or two rising numbers of connections. Open files and free memory allow ${Math.max(most, 0)} here.`)
    return 2
  }
  const [small, large] = [await measure(few, true, say), await measure(many, false, say)]
  const added =
    ((large["memory with them, MiB"] - small["memory with them, MiB"]) * 1024) / (large.connections - small.connections)
  const lines = [
    `| ${processes} processes | smaller | larger |`,
    "| --- | --- | --- |",
    ...Object.keys(large).map((name) => `| ${name} | ${number(small[name])} | ${number(large[name])} |`),
    `| KiB for each connection between the two sizes (goal: below ${kibGoal}) | | ${number(added)} |`
  ]
  say(lines.join("\n"))
  if (write) writeSection("sizing", lines, machine)
  return 0
}
