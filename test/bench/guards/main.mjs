/**
 * `npm run bench -- guards [--cases a,b] [--write]`: beside each hostile case, the longest round trip of an ordinary client and the broker's peak
 * memory. Each case has a broker of its own, and runs once.
 */
import { once } from "node:events"
import { readFileSync, writeFileSync } from "node:fs"
import { Worker } from "node:worker_threads"
import { startEffectmq } from "../peers.mjs"
import { freePort, sleep } from "../processes.mjs"
import { cases } from "./cases.mjs"

const roundTripMsMax = 100
const peakMiBMax = 512

const measure = async ({ prepare }) => {
  const [amqpPort, kafkaPort] = [await freePort(), await freePort()]
  const started = await startEffectmq({ settings: { "amqp.tcp.port": amqpPort, "kafka.tcp.port": kafkaPort } })
  const { pid } = started
  try {
    const run = await prepare({ ...started, amqpPort, kafkaPort })
    const bystander = new Worker(new URL("bystander.mjs", import.meta.url), { workerData: { pid, port: amqpPort } })
    await once(bystander, "message")
    const remark = await run()
    await sleep(300)
    bystander.postMessage("stop")
    const [longest] = await once(bystander, "message")
    const peakMiB = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]) / 1024
    return { ...longest, peakMiB, remark }
  } finally {
    await started.stop(process.env.BENCH_PROFILES === undefined ? "SIGKILL" : "SIGTERM")
  }
}

export const benchGuards = async ({ chosen = Object.keys(cases), write, say, machine }) => {
  const unknown = chosen.filter((name) => !Object.hasOwn(cases, name))
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; there are ${Object.keys(cases).join(", ")}`)
    return 2
  }
  const lines = [
    "| case | what | longest round trip, ms | in processor time, ms | peak memory, MiB | met |",
    "| --- ".repeat(6).concat("|")
  ]
  say(lines.join("\n"))
  for (const name of chosen) {
    const { clockMs, cpuMs, peakMiB, remark } = await measure(cases[name])
    const what = typeof remark !== "string" ? cases[name].title : `${cases[name].title}; ${remark}`
    const met = clockMs < roundTripMsMax && peakMiB < peakMiBMax ? "yes" : "no"
    lines.push(`| ${[name, what, ...[clockMs, cpuMs, peakMiB].map(Math.round), met].join(" | ")} |`)
    say(lines.at(-1))
  }
  if (write) {
    const page = new URL("../../../docs/benchmarks-features.md", import.meta.url)
    const results = `\n\n${lines.join("\n")}\n\n${new Date().toISOString().slice(0, 10)}; ${machine}.\n\n`
    const between = /(?<=<!-- guards results: begin -->)[\s\S]*(?=<!-- guards results: end -->)/
    writeFileSync(
      page,
      readFileSync(page, "utf8").replace(between, () => results)
    )
  }
  return 0
}
