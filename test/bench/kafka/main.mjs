/**
 * `npm run bench -- kafka`: EffectMQ beside Apache Kafka, driven by Kafka's own perf tools. All brokers stay up for all cases and take turns.
 * A run is a fixed amount of work, in proportion to `--seconds`.
 */
import { spawnSync } from "node:child_process"
import { install } from "../../peers/installs.mjs"
import { cpuSeconds, peakResidentBytes } from "../processes.mjs"
import { median, number, table } from "../report.mjs"
import { brokers, earlierBuildIn, folderUntilExit } from "./brokers.mjs"
import { cases } from "./cases.mjs"
import { startDriver } from "./driver.mjs"

const warmUpRuns = 1
const memory = { title: "peak resident memory over all cases", unit: "MiB", must: 0.5, isLower: true }

/** The runs of a case for each broker: the figure, and the broker's processor time. */
const measureCase = async (name, running, { folder, run, runs, say, scale }) => {
  const one = cases[name]
  const results = running.map(() => [])
  for (let round = -warmUpRuns; round < runs; round++) {
    for (const [index, broker] of running.entries()) {
      const server = `127.0.0.1:${broker.port}`
      const topic = one.fill === undefined ? `${name}-${round + warmUpRuns}` : name
      const context = { folder, run, scale, server, topic }
      if (one.fill === undefined || round === -warmUpRuns) {
        await run("create", server, topic, one.partitions ?? 1, 1, ...(one.configsByBroker?.[broker.key] ?? []))
        await one.fill?.(context)
      }
      // Nobody is measured while the system writes what the other left in its cache.
      spawnSync("sync", ["-f", folder])
      const before = cpuSeconds(broker.pid)
      const value = await one.measure(context)
      const seconds = cpuSeconds(broker.pid) - before
      if (round >= 0) results[index].push({ value, seconds })
      const which = round < 0 ? "warm-up" : `run ${round + 1}`
      say(`${name} ${which} ${broker.name}: ${number(value)} ${one.unit}, ${seconds.toFixed(2)} s of processor time`)
      if (one.fill === undefined || round === runs - 1) await run("delete", server, topic)
    }
  }
  return results
}

const mediansOf = (all) => ({ value: median(all.map(({ value }) => value)), seconds: median(all.map(({ seconds }) => seconds)) })

const rowOf = (name, { isLower, must, orWork, title, unit }, resultsByBroker) => {
  const [ours, theirs, earlier] = ["effectmq", "kafka", "before"].map(
    (broker) => resultsByBroker[broker] && mediansOf(resultsByBroker[broker])
  )
  const [ratio, work] = [ours?.value / theirs?.value, ours?.seconds / theirs?.seconds]
  const isMet = isLower ? ratio < must : ratio >= must || work <= orWork
  const text = (value) => (Number.isNaN(value) ? "" : value.toFixed(2))
  return {
    case: name,
    what: title,
    unit,
    EffectMQ: number(ours?.value),
    ...(earlier && { "earlier build": number(earlier.value) }),
    "Apache Kafka": number(theirs?.value),
    ratio: text(ratio),
    "ratio of processor time": text(work),
    goal: `${isLower ? "below " : ""}${must}${orWork === undefined ? "" : `, or ${orWork} of the processor time`}`,
    met: Number.isNaN(ratio) ? "" : isMet ? "yes" : "no"
  }
}

export const benchKafka = async ({
  chosen = Object.keys(cases),
  asked = Object.keys(brokers),
  before,
  onCase,
  runs,
  seconds,
  say
}) => {
  const unknown = [...chosen.filter((name) => !(name in cases)), ...asked.filter((name) => !(name in brokers))]
  if (unknown.length > 0 || !(runs >= 1)) {
    say(`--cases are ${Object.keys(cases).join(", ")}; --peers are ${Object.keys(brokers).join(", ")}; --runs is 1 or more`)
    return 2
  }
  install("kafka")
  const [folder, driver, running, rows] = [folderUntilExit(), startDriver(), [], []]
  const entries = [...asked.map((name) => [name, brokers[name]]), ...(before ? [["before", earlierBuildIn(before)]] : [])]
  const byBroker = (results) => Object.fromEntries(entries.map(([name], index) => [name, results[index]]))
  try {
    for (const [key, broker] of entries) running.push({ key, ...broker, ...(await broker.start()) })
    for (const name of chosen) {
      const results = await measureCase(name, running, { folder, run: driver.run, runs, say, scale: seconds })
      onCase?.(name, byBroker(results))
      rows.push(rowOf(name, cases[name], byBroker(results)))
    }
    const peaks = running.map(({ pid }) => [{ value: peakResidentBytes(pid) / 1024 / 1024 }])
    onCase?.("memory", byBroker(peaks))
    const peak = rowOf("memory", memory, byBroker(peaks))
    if (Object.keys(cases).every((name) => chosen.includes(name))) rows.push(peak)
    else rows.push({ ...peak, what: "peak resident memory over these cases" })
  } finally {
    await Promise.all([driver, ...running].map((one) => one.stop()))
  }
  say(`\n${table(rows)}`)
  return 0
}
