/**
 * `npm run bench -- cluster [options]`: publish on one node, receive on another, beside two Mosquittos joined by a bridge; options as for
 * `mqtt`. Then the cases of replication.mjs.
 *
 * Rates are messages per second of processor time of all brokers together, so that other work on the machine does not count.
 */
import { fileURLToPath } from "node:url"
import { cases as mqttCases } from "../cases.mjs"
import { cpuSeconds, start, stop } from "../processes.mjs"
import { median, number, table } from "../report.mjs"
import { brokers } from "./brokers.mjs"
import { benchReplication, replicationCases } from "./replication.mjs"

const generatorCore = 1
const here = (path) => fileURLToPath(new URL(path, import.meta.url))

const twoProcesses = { sides: ["effectmq-2", "effectmq-1"], isShuffled: true, must: { factor: 0.6 } }

const cases = {
  qos0: {
    ...mqttCases["qos0-pairs"],
    title: "10 publishers on one node, 10 subscribers on another, QoS 0",
    must: { factor: 5, rate: 200_000 }
  },
  qos1: { ...mqttCases["qos1-pairs"], title: "the same, QoS 1, window 100", must: { rate: 100_000 } },
  "latency-qos0": { ...mqttCases["latency-qos0"], title: "p99 from node to node at 5,000 msg/s, QoS 0" },
  "latency-qos1": { ...mqttCases["latency-qos1"], title: "the same, QoS 1" },
  "processes-qos0": { ...mqttCases["qos0-pairs"], ...twoProcesses, title: "`--processes 2`, 10 pairs spread at random, QoS 0" },
  "processes-qos1": { ...mqttCases["qos1-pairs"], ...twoProcesses, title: "the same, QoS 1" }
}

/** What is measured, and what beside it. */
const sidesOf = (one) => one.sides ?? ["effectmq", "mosquitto"]

const measure = async (name, options) => {
  const { pids, port, publisherPort, stop: end } = await brokers[name].start()
  const used = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0)
  let from = 0
  let cpu = 0
  const onLine = (line) => {
    if (line === "measuring") from = used()
    else if (line === "measured") cpu = used() - from
  }
  try {
    const load = JSON.stringify({ ...options, port, publisherPort })
    const child = start(generatorCore, process.execPath, [here("../load.mjs"), load], { onLine })
    const timer = setTimeout(() => stop(child, "SIGKILL"), 60_000)
    const how = await child.ended
    clearTimeout(timer)
    if (how !== 0) throw new Error(`the generator failed (${how}): ${child.errors}`)
    const { value, ...more } = JSON.parse(child.output)
    if (!(value > 0)) throw new Error("nothing was delivered")
    const seconds = options.durationMs / 1000
    return options.kind === "latency" ? { value, ...more, cpu } : { value: (value * seconds) / cpu, arrived: value, ...more, cpu }
  } finally {
    await end()
  }
}

const rowOf = (name, one, results) => {
  const valueOf = (broker) => (results[broker]?.length > 0 ? median(results[broker].map(({ value }) => value)) : undefined)
  const cellOf = (broker) => {
    if (valueOf(broker) === undefined) return "did not work"
    const arrived = results[broker].map((run) => run.arrived).filter((value) => value !== undefined)
    return `${number(valueOf(broker))}${arrived.length > 0 ? ` (arrived ${number(median(arrived))})` : ""}`
  }
  const [ours, other] = sidesOf(one)
  const { factor = 0, rate = 0 } = one.must
  const ratio = valueOf(ours) / valueOf(other)
  const isMet = one.higherIsBetter ? ratio >= factor && valueOf(ours) >= rate : ratio <= factor
  const goals = [...(rate > 0 ? [number(rate)] : []), ...(factor > 0 ? [`${factor}x`] : [])]
  return {
    case: name,
    what: one.title,
    unit: one.unit,
    EffectMQ: cellOf(ours),
    beside: `${brokers[other].name}: ${cellOf(other)}`,
    ratio: Number.isNaN(ratio) ? "" : `${ratio.toFixed(2)}x`,
    goal: one.higherIsBetter ? goals.join(" and ") : "no worse",
    met: Number.isNaN(ratio) ? "" : isMet ? "yes" : "no"
  }
}

const benchForwarding = async ({ chosen, asked, runs, seconds, say }) => {
  const among = (asked ?? Object.keys(brokers)).filter((name) => brokers[name]?.version() !== undefined)
  let failures = 0
  const rows = []
  for (const name of chosen) {
    const one = cases[name]
    const results = Object.fromEntries(among.map((broker) => [broker, []]))
    for (let run = 0; run < runs; run++) {
      for (const broker of sidesOf(one).filter((side) => among.includes(side))) {
        try {
          const options = { ...one, warmUpMs: one.warmUpMs ?? 1500, durationMs: seconds * 1000, run: `${name}-${run}` }
          const result = await measure(broker, options)
          results[broker].push(result)
          const details = Object.entries(result).map(([key, detail]) => `${key} ${number(detail)}`)
          say(`${name} run ${run + 1} ${broker}: ${details.join(", ")}`)
        } catch (error) {
          if (broker !== "mosquitto") failures++
          say(`${name} ${broker}: ${error.message}`)
        }
      }
    }
    rows.push(rowOf(name, one, results))
  }
  say(`\n${table(rows)}`)
  return failures === 0 ? 0 : 1
}

export const benchCluster = async (options) => {
  const names = [...Object.keys(cases), ...replicationCases]
  const { chosen = names, say } = options
  const unknown = chosen.filter((name) => !names.includes(name))
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; there are ${names.join(", ")}`)
    return 2
  }
  const [forwarding, replication] = [chosen.filter((name) => name in cases), chosen.filter((name) => !(name in cases))]
  const code = forwarding.length > 0 ? await benchForwarding({ ...options, chosen: forwarding }) : 0
  return Math.max(code, replication.length > 0 ? await benchReplication({ ...options, chosen: replication }) : 0)
}
