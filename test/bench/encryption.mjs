/**
 * `npm run bench -- encryption`: a broker that encrypts at rest beside one that does not, turn about, under the loads of `kafka-limit` and `mqtt`.
 */
import { randomBytes } from "node:crypto"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { cases as mqttCases } from "./cases.mjs"
import { cases as kafkaCases } from "./kafka-limit/cases.mjs"
import { measureBroker } from "./kafka-limit/main.mjs"
import { measure } from "./measure.mjs"
import { remove, temporaryFolder } from "./peers.mjs"
import { median, number, table } from "./report.mjs"

const goal = 0.75

const kafka = (title, one) => ({ title, unit: one.unit, run: (timing, settings) => measureBroker(one, timing, settings) })

const produce = kafkaCases["produce-fsync"]

const cases = {
  "mqtt-persistent": {
    title: "MQTT, QoS 1 into 10 persistent sessions, 64 bytes",
    unit: "msg/s",
    run: async (timing, settings) => {
      const { brokerCpu, value } = await measure("effectmq", { ...mqttCases.persistent, ...timing, run: "encryption", settings })
      return { value, cores: brokerCpu }
    }
  },
  "produce-small": kafka("Kafka, one record of 100 bytes a request, 100 connections", kafkaCases["one-record-fsync"]),
  "produce-16k": kafka("Kafka, batches of 16 KB", { ...produce, load: { ...produce.load, records: 16, connections: 10 } }),
  "produce-1m": kafka("Kafka, batches of 1 MB", produce),
  "consume-tail": kafka("Kafka, consume what came last, batches of 1 MB", kafkaCases["consume-tail"]),
  "consume-cold": kafka("Kafka, consume from segments", { ...kafkaCases["consume-cold"], batches: 400 })
}

const percent = (ratio) => `${Math.round(ratio * 100)}%`

export const benchEncryption = async ({ chosen = Object.keys(cases), runs, seconds, say }) => {
  const unknown = chosen.filter((name) => !(name in cases))
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; there are ${Object.keys(cases).join(", ")}`)
    return 2
  }
  const folder = temporaryFolder()
  process.on("exit", () => remove(folder))
  const keyFile = join(folder, "master.key")
  writeFileSync(keyFile, randomBytes(32).toString("base64"))
  const timing = { warmUpMs: 1500, durationMs: seconds * 1000 }
  const rows = []
  for (const name of chosen) {
    const { run, title, unit } = cases[name]
    const pairs = []
    for (let turn = 0; turn < runs; turn++) {
      const [plain, encrypted] = [await run(timing, {}), await run(timing, { "encryption.keyFile": keyFile })]
      const byWork = encrypted.value / encrypted.cores / (plain.value / plain.cores)
      pairs.push({ plain: plain.value, encrypted: encrypted.value, byWork })
      say(
        `${name} run ${turn + 1}: ${number(encrypted.value)} of ${number(plain.value)} ${unit}, ${percent(byWork)} by processor time`
      )
    }
    const [plain, encrypted, byWork] = ["plain", "encrypted", "byWork"].map((key) => median(pairs.map((pair) => pair[key])))
    rows.push({
      case: name,
      what: title,
      plain: `${number(plain)} ${unit}`,
      encrypted: number(encrypted),
      ratio: percent(encrypted / plain),
      "by processor time": percent(byWork),
      goal: percent(goal),
      met: Math.min(encrypted / plain, byWork) >= goal ? "yes" : "no"
    })
  }
  say(`\n${table(rows)}`)
  return 0
}
