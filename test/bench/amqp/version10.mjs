/**
 * The case `amqp-1.0` of `npm run bench -- amqp`: the load of `fsync` by AMQP 1.0, beside the RabbitMQ of `test:peers` and beside
 * EffectMQ's own 0.9.1.
 */
import { fileURLToPath } from "node:url"
import { median, number, table } from "../report.mjs"
import { cases } from "./cases.mjs"
import { generate } from "./measure.mjs"
import { peers } from "./peers.mjs"

const load10 = fileURLToPath(new URL("load10.mjs", import.meta.url))

const contenders = [
  { name: "EffectMQ, 1.0", start: peers.effectmq.start, load: load10 },
  { name: "EffectMQ, 0.9.1", start: peers.effectmq.start, factor: 0.7 },
  { name: "RabbitMQ, 1.0", start: peers.rabbitmq.start, load: load10, factor: 10, peer: "rabbitmq" }
]

export const benchVersion10 = async ({ asked, onCase, runs, say, seconds }) => {
  const options = { warmUpMs: 2000, durationMs: seconds * 1000, ...cases.fsync }
  const present = contenders.filter(({ peer = "effectmq" }) => asked.includes(peer)).map((one) => ({ ...one, results: [] }))
  for (let run = 1; run <= runs; run++) {
    for (const { load, name, results, start } of present) {
      const broker = await start(options)
      const result = await generate(broker, options, load).finally(() => broker.stop())
      results.push(result)
      say(`amqp-1.0 run ${run} ${name}: ${number(result.arrived)} msg/s, ${number(result.value)} by processor time`)
    }
  }
  const ofVersion10 = present.filter(({ load }) => load === load10)
  onCase?.("amqp-1.0", Object.fromEntries(ofVersion10.map(({ peer = "effectmq", results }) => [peer, results])))
  const rateOf = ({ results }, key) => median(results.map((result) => result[key]))
  const rows = present.map((one) => {
    const ratio = (key) => rateOf(present[0], key) / rateOf(one, key)
    const isCompared = one.factor !== undefined
    return {
      case: one.name,
      "msg/s by the clock": number(rateOf(one, "arrived")),
      "by processor time": number(rateOf(one, "value")),
      "first row to this, clock": isCompared ? `${ratio("arrived").toFixed(2)}x` : "",
      "processor time": isCompared ? `${ratio("value").toFixed(2)}x` : "",
      goal: isCompared ? `${one.factor}x` : "",
      met: isCompared ? (ratio("arrived") >= one.factor ? "yes" : "no") : ""
    }
  })
  say(`\n${table(rows)}`)
}
