/**
 * Runs workloads on new brokers, and computes what one operation costs. Each workload runs once to warm up and once to be measured.
 *
 * All figures come from the kernel's counters. The clock is used only to subtract the idle load, which is the lowest that was seen in any
 * pause: in the other pauses the compiler or a checkpoint was still at work. A pause lasts five seconds, because some idle work has that period.
 */
import { join } from "node:path"
import { sleep } from "../processes.mjs"
import { Cluster } from "./Cluster.mjs"
import { openLinks } from "./mqttWorkloads.mjs"
import { sum } from "./tasks.mjs"

const spread = (values) => ({ total: sum(values), busiest: Math.max(...values) })

const costOf = ({ name, per, count, seconds, processes, preallocatedBytes }, pauses) => {
  const all = (usage, key) => sum(usage.map((counters) => counters[key]))
  const idle = (key) => seconds * Math.min(...pauses.map((pause) => all(pause.processes, key) / pause.seconds))
  const micros = (key) => spread(processes.map((counters) => Math.max(0, counters[key] - idle(key) / processes.length) / count))
  const bytes = (key) => Math.max(0, all(processes, key) - idle(key) - preallocatedBytes) / count
  return {
    name,
    per,
    cpu: micros("cpu"),
    mainThread: micros("mainThread"),
    writtenBytes: bytes("writtenBytes"),
    diskBytes: bytes("diskBytes"),
    writeCalls: Math.max(0, all(processes, "writeCalls") - idle("writeCalls")) / count
  }
}

/**
 * Returns `costs` for the measured operations, `notes` for other figures such as memory, and `failures` for the workloads that failed.
 * The first run adds its pauses to `pauses`. A repetition that gets the same list uses them, and does not pause again.
 */
export const runRound = async ({
  workloads,
  isIdle = false,
  scale = 1,
  clientsFactor = 1,
  pauseMs = 5000,
  pauses = [],
  profiles,
  say = () => {},
  ...brokers
}) => {
  const cluster = await Cluster.start(brokers)
  const [measured, notes, failures] = [[], [], []]
  const isRepetition = pauses.length > 0
  const pause = async () => pauses.push(await cluster.usageOf(() => sleep(pauseMs)))
  const note = (name, unit, values) => notes.push({ name, unit, ...spread(values) })
  const profiled = async (name, work) => {
    if (profiles === undefined) return cluster.usageOf(work)
    await cluster.probe("startProfile")
    const usage = await cluster.usageOf(work)
    await cluster.probe("stopProfile", join(profiles, `${cluster.size}-${name.replace(/\W+/g, "-")}`))
    return usage
  }
  const measure = async (name, warmUp, work, per = "operation") => {
    await warmUp()
    const usage = await profiled(name, work)
    say(`size ${cluster.size}: ${name}: ${usage.count} in ${usage.seconds.toFixed(1)} s`)
    measured.push({ name, per, ...usage })
  }
  const context = { cluster, clientsFactor, scale, scaled: (count) => Math.ceil(count * scale), measure, note, profiled }
  try {
    if (!isIdle) await openLinks(cluster)
    for (const [name, workload] of Object.entries(workloads)) {
      await workload(context).catch((error) => failures.push(`${name} failed at size ${cluster.size}: ${error.message}`))
      if (measured.length > 0 && pauses.length === 0) await pause()
    }
    if (measured.length > 0 && !isRepetition) {
      await pause()
      await pause()
      note("open files without clients", "count", cluster.openFiles())
    }
    return { costs: measured.map((usage) => costOf(usage, pauses)), notes, failures }
  } finally {
    await cluster.stop()
  }
}
