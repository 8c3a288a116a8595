/**
 * `npm run bench -- amqp-http [--runs N]`: lists 10,000 queues by the management HTTP API, beside the RabbitMQ of `test:peers`.
 * Meanwhile an AMQP client asks for one queue again and again.
 */
import { connect } from "amqplib"
import { startEffectmq } from "../peers.mjs"
import { cpuSeconds, freePort, sleep } from "../processes.mjs"
import { median, number, table } from "../report.mjs"
import { startRabbit } from "./peers.mjs"

const queueCount = 10_000
const channelCount = 16

const starts = {
  effectmq: (port, httpPort) =>
    startEffectmq({ settings: { "amqp.tcp.port": port, "amqp.http.port": httpPort, "kafka.tcp.enabled": false } }),
  rabbitmq: startRabbit
}

const listOnce = async (broker, httpPort, channel) => {
  let isDone = false
  let waitMs = 0
  const bystander = (async () => {
    while (!isDone) {
      const from = performance.now()
      await channel.checkQueue("queue-0")
      waitMs = Math.max(waitMs, performance.now() - from)
      await sleep(3)
    }
  })()
  const [fromMs, fromCpu] = [performance.now(), cpuSeconds(broker.pid)]
  const answer = await fetch(`http://127.0.0.1:${httpPort}/api/queues/%2F`, {
    headers: { authorization: `Basic ${btoa("guest:guest")}` }
  })
  const bytes = await answer.arrayBuffer()
  const [ms, cpuMs] = [performance.now() - fromMs, 1000 * (cpuSeconds(broker.pid) - fromCpu)]
  isDone = true
  await bystander
  const { length } = JSON.parse(Buffer.from(bytes).toString())
  if (length !== queueCount) throw new Error(`${length} queues were listed`)
  return { ms, cpuMs, waitMs }
}

const measure = async (peer, runs) => {
  const [port, httpPort] = [await freePort(), await freePort()]
  const broker = await starts[peer](port, httpPort)
  try {
    const connection = await connect(`amqp://127.0.0.1:${port}`)
    connection.on("error", () => {})
    const channels = await Promise.all(Array.from({ length: channelCount }, () => connection.createChannel()))
    const declare = async (channel, first) => {
      for (let at = first; at < queueCount; at += channelCount) await channel.assertQueue(`queue-${at}`)
    }
    await Promise.all(channels.map(declare))
    const results = []
    for (let run = 0; run <= runs; run++) results.push(await listOnce(broker, httpPort, channels[0]))
    // The first warms up.
    const of = (key) => results.slice(1).map((one) => one[key])
    return { ms: median(of("ms")), cpuMs: median(of("cpuMs")), waitMs: Math.max(...of("waitMs")) }
  } finally {
    await broker.stop()
  }
}

export const benchManagement = async ({ asked = Object.keys(starts), runs, say }) => {
  const results = {}
  for (const peer of asked) {
    results[peer] = await measure(peer, runs)
    say(`${peer}: ${JSON.stringify(results[peer])}`)
  }
  const { effectmq: ours, rabbitmq: theirs } = results
  if (ours === undefined || theirs === undefined) return 0
  const row = (name, what, key, goal, isMet) => ({
    case: name,
    what,
    unit: "ms",
    EffectMQ: number(ours[key]),
    RabbitMQ: number(theirs[key]),
    ratio: `${(ours[key] / theirs[key]).toFixed(2)}x`,
    goal,
    met: isMet ? "yes" : "no"
  })
  const rows = [
    row("list", "listing 10,000 queues by HTTP", "ms", "less than RabbitMQ", ours.ms < theirs.ms),
    row("list-cpu", "the broker's processor time for that", "cpuMs", "less than RabbitMQ", ours.cpuMs < theirs.cpuMs),
    row("list-wait", "the longest wait of an AMQP client meanwhile", "waitMs", "under 100 ms", ours.waitMs < 100)
  ]
  say(`\n${table(rows)}`)
  return 0
}
