/**
 * `npm run bench -- embedded [--runs N]`: `startBroker` beside Aedes, each with its defaults, in memory and in a process of its own.
 */
import { fork } from "node:child_process"
import { once } from "node:events"
import mqtt from "mqtt"
import { median, number, table } from "../report.mjs"

const [messages, windowSize] = [50_000, 100]
const payload = Buffer.alloc(64)

/** One publisher and one subscriber at QoS 1. */
const exchange = async (port) => {
  const [publisher, subscriber] = await Promise.all([1, 2].map(() => mqtt.connectAsync(`mqtt://127.0.0.1:${port}`)))
  await subscriber.subscribeAsync("readings", { qos: 1 })
  let [sent, received] = [0, 0]
  // Only a window of messages is on its way, so neither broker reaches the limit of a queue.
  const send = () => sent++ < messages && publisher.publish("readings", payload, { qos: 1 })
  const beganMs = performance.now()
  await new Promise((resolve) => {
    subscriber.on("message", () => (++received === messages ? resolve() : send()))
    for (let count = 0; count < windowSize; count++) send()
  })
  const seconds = (performance.now() - beganMs) / 1000
  await Promise.all([publisher.endAsync(), subscriber.endAsync()])
  return seconds
}

const measure = async (name) => {
  const host = fork(new URL("host.mjs", import.meta.url), [name], { execArgv: [] })
  try {
    const [start] = await once(host, "message")
    if (name === "bare") return start
    const seconds = await exchange(start.port)
    host.send("report")
    const [end] = await once(host, "message")
    return { ...start, rate: messages / seconds, processorRate: (1000 * messages) / (end.processorMs - start.processorMs) }
  } finally {
    host.kill()
  }
}

export const benchEmbedded = async ({ machine, runs, say }) => {
  const resultsByName = { bare: [], aedes: [], effectmq: [] }
  for (let run = 0; run < runs; run++)
    for (const [name, results] of Object.entries(resultsByName)) results.push(await measure(name))
  const of = (name, field) => median(resultsByName[name].map((result) => result[field]))
  const figures = [
    ["processor time until it listens, with Node's own start, ms", (name) => of(name, "processorMs")],
    ["memory above bare Node, MiB", (name) => (of(name, "residentBytes") - of("bare", "residentBytes")) / 2 ** 20],
    ["messages a second", (name) => of(name, "rate")],
    ["messages a second of the broker's processor time", (name) => of(name, "processorRate")]
  ]
  const rows = figures.map(([figure, get]) => {
    const [own, peer] = [get("effectmq"), get("aedes")]
    return { figure, EffectMQ: number(own), Aedes: number(peer), ratio: number(own / peer) }
  })
  say(`${machine}, the median of ${runs} runs\n`)
  say(table(rows))
  return 0
}
