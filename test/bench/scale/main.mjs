/**
 * `npm run bench -- scale [options]`: how the cost of one operation grows with the number of nodes. It needs Linux.
 *
 *   --sizes 1,3,6,9  numbers of nodes; capacities are relative to the first. The case `simulated` takes 3,6,12 unless sizes are given
 *   --cases a,b      only these cases; --list names them
 *   --scale 0.5      multiplies the number of operations of every case
 *   --runs 9         repeats the measurements on new brokers, and reports the run with the median cost of each operation. The default is 1
 *   --before DIR     also measures the build in another clone, in turns with this one, and prints its capacities
 *   --per-node       every node gets the operations and the MQTT clients that the whole cluster gets otherwise
 *   --processes      a size is the number of processes of one node
 *   --slow 8         for a busy machine: the brokers' clocks and timers run this many times slower, except in the case `idle`
 *   --set key=value  a setting for all brokers (repeatable)
 *   --profiles DIR   write a profile of each measurement and process there
 *   --write          replace those tables of the manual whose cases were all run. It needs sizes that begin with 1
 */
import { mkdirSync } from "node:fs"
import { programIn } from "../peers.mjs"
import { number, table } from "../report.mjs"
import { rounds } from "./cases.mjs"
import { runRound } from "./round.mjs"
import { countSimulated } from "./simulated.mjs"
import { sectionsOf, writeSizingPage } from "./sizingPage.mjs"
import { range } from "./tasks.mjs"

const names = [...rounds.flatMap(({ workloads }) => Object.keys(workloads)), "simulated"]

/** One row for each name and one column for each size. `cell` also receives the row's result at the first size. */
const tableOf = (title, results, { sizes, noun, label, cell }) => {
  if (results.length === 0) return []
  const rows = [...new Set(results.map(({ name }) => name))].map((name) => {
    const found = sizes.map((size) => results.findLast((result) => result.name === name && result.size === size))
    const cells = sizes.map((size, index) => [`${noun} ${size}`, found[index] === undefined ? "-" : cell(found[index], found[0])])
    return { what: label(found.find(Boolean)), ...Object.fromEntries(cells) }
  })
  return [title, "", table(rows), ""]
}

/** For each operation and size, the run in which the busiest main thread used the median time. */
const medianRunsOf = (costs) => {
  const keyOf = ({ name, size }) => `${size} ${name}`
  return [...new Set(costs.map(keyOf))].map((key) => {
    const runs = costs.filter((cost) => keyOf(cost) === key)
    return runs.sort((one, other) => one.mainThread.busiest - other.mainThread.busiest)[Math.floor(runs.length / 2)]
  })
}

const report = ({ costs, earlierCosts, notes }, columns) => {
  const both = ({ total, busiest }) => `${number(total)} / ${number(busiest)}`
  const label = ({ name, per }) => (per === "operation" ? name : `${name}, per ${per}`)
  const capacity = ({ mainThread }, base) => number(base?.mainThread.busiest / mainThread.busiest)
  const ofCosts = (title, cell, results = costs) => tableOf(title, results, { ...columns, label, cell })
  return [
    ...ofCosts("Capacity, relative to the first column:", capacity),
    ...ofCosts("Processor time of the main thread in µs, of all nodes / of the busiest:", ({ mainThread }) => both(mainThread)),
    ...ofCosts("Capacity of the earlier build:", capacity, earlierCosts),
    ...ofCosts("Processor time of the earlier build's main thread in µs:", ({ mainThread }) => both(mainThread), earlierCosts),
    ...ofCosts("Processor time of all threads in µs, of all nodes / of the busiest:", ({ cpu }) => both(cpu)),
    ...ofCosts(
      "Bytes written to files and sockets / to disk:",
      (cost) => `${number(cost.writtenBytes)} / ${number(cost.diskBytes)}`
    ),
    ...tableOf("Memory and idle load, of all nodes / of the highest:", notes, {
      ...columns,
      label: ({ name, unit }) => `${name}, ${unit}`,
      cell: both
    })
  ]
}

const problemOf = ({ chosen, sizes, scale, slow, assignments, write, processes, sections }) => {
  const unknown = chosen.filter((name) => !names.includes(name))
  if (unknown.length > 0) return `unknown: ${unknown.join(", ")}; there are ${names.join(", ")}`
  if (!sizes.every((size) => Number.isInteger(size) && size >= 1)) return "--sizes takes positive whole numbers, such as 1,3,6"
  if (!(scale > 0)) return "--scale must be above 0"
  if (!Number.isInteger(slow) || slow < 1) return "--slow must be a positive whole number"
  if (!assignments.every((text) => text.includes("="))) return "--set takes key=value"
  const isComplete = sizes[0] === 1 && !processes && sections.length > 0
  if (write && !isComplete) return "--write needs all cases of one table, sizes that begin with 1, and no --processes"
  return undefined
}

/** These cases measure no capacity. With `--per-node`, `fleet` would also need 10,000 open files for each node. */
const withoutCapacity = ["idle", "fleet", "simulated"]

export const benchScale = async ({ before, chosen: named, list, write, say, machine, flags }) => {
  const chosen = named ?? names.filter((name) => !(flags["per-node"] && withoutCapacity.includes(name)))
  if (list) {
    say(names.join("\n"))
    return 0
  }
  const sizes = (flags.sizes ?? "1,3,6,9").split(",").map(Number)
  const [scale, slow, assignments] = [Number(flags.scale ?? 1), Number(flags.slow ?? 1), flags.set ?? []]
  const sections = sectionsOf(chosen, flags["per-node"])
  const problem = problemOf({ chosen, sizes, scale, slow, assignments, write, processes: flags.processes, sections })
  if (problem !== undefined) {
    say(problem)
    return 2
  }
  const overrides = Object.fromEntries(assignments.map((text) => text.split(/=(.*)/s, 2)))
  // The probe profiles each measurement, so the brokers must not profile their whole run as well.
  const profiles = process.env.BENCH_PROFILES
  delete process.env.BENCH_PROFILES
  if (profiles !== undefined) mkdirSync(profiles, { recursive: true })

  const runs = Number(flags.runs ?? 1)
  const [current, earlier] = [undefined, before].map((clone) => ({
    program: clone && programIn(clone),
    costs: [],
    notes: [],
    pausesByRound: {}
  }))
  const failures = []
  const measure = async ({ costs, notes, pausesByRound, program }, size) => {
    for (const { isIdle, settings, workloads: all } of rounds) {
      const workloads = Object.fromEntries(Object.entries(all).filter(([name]) => chosen.includes(name)))
      if (Object.keys(workloads).length === 0) continue
      const brokers = {
        program,
        size,
        processes: flags.processes,
        slow: isIdle ? 1 : slow,
        settings: { ...settings, ...overrides }
      }
      const load = flags["per-node"] ? { scale: scale * size, clientsFactor: size } : { scale }
      const pauses = (pausesByRound[`${size} ${Object.keys(workloads)}`] ??= [])
      const round = await runRound({ workloads, isIdle, pauses, ...load, profiles, say, ...brokers }).catch((error) => ({
        costs: [],
        notes: [],
        failures: [`${Object.keys(workloads).join(", ")} failed at size ${size}: ${error.message}`]
      }))
      costs.push(...round.costs.map((cost) => ({ size, ...cost })))
      notes.push(...round.notes.map((note) => ({ size, ...note })))
      failures.push(...round.failures)
      for (const failure of round.failures) say(failure)
      for (const { name, mainThread } of round.costs)
        say(`size ${size}: ${name}: ${number(mainThread.busiest)} µs on the busiest node`)
    }
  }
  for (const run of range(runs)) {
    for (const build of before === undefined ? [current] : [current, earlier]) {
      say(`run ${run + 1} of ${build === current ? "this" : "the earlier"} build`)
      for (const size of sizes) await measure(build, size)
    }
  }
  const [costs, earlierCosts, notes] = [medianRunsOf(current.costs), medianRunsOf(earlier.costs), current.notes]
  const simulatedSizes = flags.sizes === undefined ? [3, 6, 12] : sizes.filter((size) => size > 1)
  const simulated = chosen.includes("simulated") && !flags.processes ? await countSimulated(simulatedSizes, say) : []
  const lines = [
    ...report({ costs, earlierCosts, notes }, { sizes, noun: flags.processes ? "processes:" : "nodes:" }),
    ...tableOf(
      "In the simulator, one operation at a time: messages between nodes / bytes written to links and disks:",
      simulated,
      {
        sizes: simulatedSizes,
        noun: "nodes:",
        label: ({ name }) => name,
        cell: ({ messages, bytes }) => `${number(messages)} / ${number(bytes)}`
      }
    )
  ].slice(0, -1)
  say(`\n${lines.join("\n")}`)
  if (failures.length > 0) return 1
  const conditions = [
    ...(runs === 1 ? [] : [`--runs ${runs}`]),
    ...(scale === 1 ? [] : [`--scale ${scale}`]),
    ...(slow === 1 ? [] : [`--slow ${slow}`])
  ]
  const used = [...conditions, ...assignments.map((text) => `--set ${text}`)].join(" ")
  if (write) writeSizingPage(sections, { costs, notes, sizes }, used === "" ? machine : `with \`${used}\`; ${machine}`)
  return 0
}
