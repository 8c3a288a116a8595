/**
 * `npm run bench -- quic [--cases a,b] [--runs n] [--seconds n]`: MQTT over QUIC beside MQTT over TLS, turn about on one broker.
 */
import { fileURLToPath } from "node:url"
import { startEffectmq } from "../peers.mjs"
import { cpuSeconds, freePort, start } from "../processes.mjs"
import { median, number } from "../report.mjs"

const goal = 0.5
const usual = {
  publishers: 4,
  subscribers: 4,
  topics: 4,
  qos: 1,
  payloadBytes: 64,
  window: 100,
  groupWindow: 4000,
  chunkMessagesMax: 500
}

const cases = {
  qos0: { ...usual, qos: 0, title: "QoS 0, 64 B, 4 publishers and 4 subscribers" },
  qos1: { ...usual, title: "QoS 1, 100 in flight" },
  "one-by-one": { ...usual, window: 1, title: "QoS 1, one in flight" },
  large: { ...usual, payloadBytes: 16_384, window: 16, groupWindow: 32, title: "QoS 1, 16 KiB" }
}

/** Messages a second, and for each second of the broker's processor time. */
const measure = async ({ pid }, options) => {
  const used = []
  const onLine = (line) => /^measur(ing|ed)$/.test(line) && used.push(cpuSeconds(pid))
  const child = start(1, process.execPath, [fileURLToPath(new URL("../load.mjs", import.meta.url)), JSON.stringify(options)], {
    onLine
  })
  if ((await child.ended) !== 0) throw new Error(child.errors)
  const { closed, value } = JSON.parse(child.output)
  if (closed > 0) throw new Error(`${closed} clients were disconnected`)
  return { rate: value, perCpu: (value * options.durationMs) / 1000 / (used[1] - used[0]) }
}

export const benchQuic = async ({ chosen = Object.keys(cases), runs, seconds, say }) => {
  const unknown = chosen.filter((name) => !Object.hasOwn(cases, name))
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; there are ${Object.keys(cases).join(", ")}`)
    return 2
  }
  const quicPort = await freePort()
  const broker = await startEffectmq({ isTls: true, settings: { "mqtt.quic.enabled": true, "mqtt.quic.port": quicPort } })
  say("| case | what | QUIC, msg/s | TLS, msg/s | ratio | by processor time | goal | met |")
  say(`${"| --- ".repeat(8)}|`)
  try {
    for (const name of chosen) {
      const [quic, tls] = [[], []]
      for (let run = 0; run < Math.min(runs, 3); run++) {
        const options = { ...cases[name], kind: "throughput", run: `${name}-${run}`, warmUpMs: 700, durationMs: seconds * 1000 }
        quic.push(await measure(broker, { ...options, port: quicPort, isQuic: true }))
        tls.push(await measure(broker, { ...options, port: broker.port, isTls: true }))
      }
      const of = (results, field) => median(results.map((result) => result[field]))
      const ratios = ["rate", "perCpu"].map((field) => of(quic, field) / of(tls, field))
      const cells = [number(of(quic, "rate")), number(of(tls, "rate")), ...ratios.map((ratio) => `${ratio.toFixed(2)}x`)]
      say(`| ${[name, cases[name].title, ...cells, `${goal}x`, Math.min(...ratios) >= goal ? "yes" : "no"].join(" | ")} |`)
    }
  } finally {
    await broker.stop()
  }
  return 0
}
