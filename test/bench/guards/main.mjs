/**
 * `npm run bench -- guards [--cases a,b]`: beside each hostile case, the longest stretch of work on the broker's main thread, in
 * processor time, the longest round trip of an ordinary client, and the broker's peak memory. Each case has a broker of its own, and runs once.
 */
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { Worker } from "node:worker_threads"
import { Stretches } from "../../support/Stretches.mjs"
import { startEffectmq } from "../peers.mjs"
import { freePort, sleep } from "../processes.mjs"
import { cases } from "./cases.mjs"

const stretchMsMax = 100
const peakMiBMax = 512

const measure = async ({ prepare }) => {
  const [amqpPort, kafkaPort] = [await freePort(), await freePort()]
  const registryPort = await freePort()
  const stretches = new Stretches()
  const settings = { "amqp.tcp.port": amqpPort, "kafka.tcp.port": kafkaPort, "registry.http.port": registryPort }
  const started = await startEffectmq({ settings, nodeFlags: [stretches.nodeFlag] })
  const { pid } = started
  try {
    const run = await prepare({ ...started, amqpPort, kafkaPort, registryPort })
    const bystander = new Worker(new URL("bystander.mjs", import.meta.url), { workerData: { port: amqpPort } })
    await once(bystander, "message")
    stretches.takeLongestMs()
    const remark = await run()
    await sleep(300)
    bystander.postMessage("stop")
    const [clockMs] = await once(bystander, "message")
    const peakMiB = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]) / 1024
    return { stretchMs: stretches.takeLongestMs(), clockMs, peakMiB, remark }
  } finally {
    await started.stop(process.env.BENCH_PROFILES === undefined ? "SIGKILL" : "SIGTERM")
    stretches.remove()
  }
}

export const benchGuards = async ({ chosen = Object.keys(cases), say }) => {
  const unknown = chosen.filter((name) => !Object.hasOwn(cases, name))
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; there are ${Object.keys(cases).join(", ")}`)
    return 2
  }
  say("| case | what | longest stretch, ms of processor time | longest round trip, ms | peak memory, MiB | met |")
  say("| --- ".repeat(6).concat("|"))
  for (const name of chosen) {
    const { clockMs, peakMiB, remark, stretchMs } = await measure(cases[name])
    const what = typeof remark !== "string" ? cases[name].title : `${cases[name].title}; ${remark}`
    const met = stretchMs <= stretchMsMax && peakMiB < peakMiBMax ? "yes" : "no"
    say(`| ${[name, what, ...[stretchMs, clockMs, peakMiB].map(Math.round), met].join(" | ")} |`)
  }
  return 0
}
