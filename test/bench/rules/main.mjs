/**
 * `npm run bench -- rules [--cases other-topics,filter,postgres] [--runs N]`: a filter rule beside a bare loop that parses and checks the same 200-byte JSON, and what
 * rules on other topics cost. Ratios are by processor time; those by the clock stand beside them.
 */
import * as packets from "../packets.mjs"
import { startEffectmq } from "../peers.mjs"
import { cpuMicroseconds } from "../processes.mjs"
import { RawClient } from "../RawClient.mjs"
import { median, number, table } from "../report.mjs"

const chunkMessages = 1000
const filter = "payload.celsius > 80 AND payload.humidity < 20 AND payload.status = 'ok'"

const payloads = Array.from({ length: chunkMessages }, (_, at) => {
  const reading = {
    device: `sensor-${at}`,
    site: "north",
    celsius: 20 + at / 64,
    humidity: at % 100,
    status: "ok",
    at: 1.7e12 + at,
    battery: 3.5
  }
  return Buffer.from(JSON.stringify({ ...reading, note: "n".repeat(190 - JSON.stringify(reading).length) }))
})

/** Microseconds for each message. */
const bare = (chunks) => {
  const [fromMs, fromCpu] = [performance.now(), process.cpuUsage()]
  let matched = 0
  for (let chunk = 0; chunk < chunks; chunk++) {
    for (const payload of payloads) {
      const { celsius, humidity, status } = JSON.parse(payload.toString())
      if (celsius > 80 && humidity < 20 && status === "ok") matched++
    }
  }
  if (matched > 0) throw new Error("a reading matched")
  const { system, user } = process.cpuUsage(fromCpu)
  return {
    cpu: (system + user) / (chunks * chunkMessages),
    clock: ((performance.now() - fromMs) * 1000) / (chunks * chunkMessages)
  }
}

const startBroker = async () => {
  const broker = await startEffectmq({ settings: { "kafka.tcp.enabled": false, "amqp.tcp.enabled": false } })
  const client = await RawClient.open(broker.port, "bench")
  const call = async (method, path, body) => {
    const headers = { "content-type": "application/json" }
    const answer = await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/${path}`, {
      method,
      headers,
      body: JSON.stringify(body)
    })
    if (!answer.ok) throw new Error(await answer.text())
    return answer.json()
  }
  /** At QoS 0; the acknowledgement of one more says that all were handled. */
  const send = async (topic, chunks) => {
    const chunk = Buffer.concat(payloads.map((payload) => packets.publish(topic, payload, 0)))
    const [fromMs, fromCpu] = [performance.now(), cpuMicroseconds(broker.pid)]
    const handled = new Promise((resolve) => {
      client.onBytes = resolve
    })
    for (let at = 0; at < chunks; at++) await new Promise((resolve) => client.socket.write(chunk, resolve))
    client.socket.write(packets.publish("end", Buffer.alloc(0), 1))
    await handled
    const count = chunks * chunkMessages
    return { cpu: (cpuMicroseconds(broker.pid) - fromCpu) / count, clock: ((performance.now() - fromMs) * 1000) / count }
  }
  const addRule = (name, from) =>
    call("PUT", `rules/${name}`, { sql: `SELECT * FROM "${from}" WHERE ${filter}`, actions: [{ to: "mqtt", topic: "hot" }] })
  const stop = () => {
    client.socket.destroy()
    return broker.stop()
  }
  return { addRule, call, pid: broker.pid, send, stop }
}

/** In turns, after one to warm up. */
const compare = async (runs, ours, reference) => {
  const pairs = []
  for (let run = 0; run <= runs; run++) pairs.push([await ours(), await reference()])
  const of = (pick) => median(pairs.slice(1).map(pick))
  return {
    ours: of(([one]) => one.cpu),
    reference: of(([, other]) => other.cpu),
    cpu: of(([one, other]) => other.cpu / one.cpu),
    clock: of(([one, other]) => other.clock / one.clock)
  }
}

export const benchRules = async ({ chosen = ["other-topics", "filter"], runs, say }) => {
  const [ruled, plain] = [await startBroker(), await startBroker()]
  const rows = []
  const add = (name, what, least, { clock, cpu, ours, reference }) =>
    rows.push({
      case: name,
      what,
      "µs a message": number(ours),
      "reference, µs": number(reference),
      "rate, by processor time": cpu === undefined ? "" : `${cpu.toFixed(2)}x`,
      "by the clock": `${clock.toFixed(2)}x`,
      goal: `${least}x`,
      met: (cpu ?? clock) >= least ? "yes" : "no"
    })
  try {
    if (chosen.includes("other-topics")) {
      for (let first = 0; first < 1000; first += 50) {
        await Promise.all(Array.from({ length: 50 }, (_, at) => ruled.addRule(`r${first + at}`, `other/${first + at}/#`)))
      }
      const others = await compare(
        runs,
        () => ruled.send("sensors/1", 3000),
        () => plain.send("sensors/1", 3000)
      )
      add("other-topics", "1,000 rules on other topics, beside a broker without rules", 0.95, others)
    }
    if (chosen.includes("filter")) {
      await plain.addRule("filter", "sensors/#")
      const filtered = await compare(
        runs,
        () => plain.send("sensors/1", 500),
        () => bare(500)
      )
      const { status } = await plain.call("GET", "rules/filter")
      if (status.filtered !== (runs + 1) * 500 * chunkMessages) throw new Error(`the rule filtered ${status.filtered}`)
      add("filter", "the whole broker with a filter rule, beside a bare loop", 0.5, filtered)
    }
    if (chosen.includes("postgres")) {
      const { benchPostgres } = await import("./postgres.mjs")
      const sunk = await benchPostgres(plain, payloads, 200, runs)
      add("postgres", `the PostgreSQL sink, beside a bare loop of batched inserts; ${sunk.memory}`, 0.5, sunk)
    }
  } finally {
    await Promise.all([ruled.stop(), plain.stop()])
  }
  say(table(rows))
  return 0
}
