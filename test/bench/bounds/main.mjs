/**
 * `npm run bench -- bounds`: the processor time of an operation in EffectMQ, beside a bare Node program that does only the unavoidable work.
 * All targets of a case run at the same time and take turns, so that a change in the machine's speed affects them alike. It needs Linux.
 */
import { mkdirSync } from "node:fs"
import { basename, join, resolve } from "node:path"
import { peers } from "../peers.mjs"
import { median, number, table } from "../report.mjs"
import { sum } from "../scale/tasks.mjs"
import { kafkaCases } from "./kafkaCases.mjs"
import { mqttCases } from "./mqttCases.mjs"
import { startBare, startBroker, startPeer, usageOf } from "./targets.mjs"

const cases = { ...mqttCases, ...kafkaCases }
const [own, bare] = ["EffectMQ", "bare Node"]
const warmUpRounds = 1

const startersOf = (one, { roots, settings }) => [
  [own, () => startBroker(one, { settings })],
  ...roots.map((root) => [basename(root), () => startBroker(one, { root, settings })]),
  ...(one.hasBare === false ? [] : [[bare, () => startBare(one)]]),
  ...(one.peers ?? []).filter((name) => peers[name].version() !== undefined).map((name) => [name, () => startPeer(name, one)])
]

/** After each round, adds one sample for each target and operation to `finished`. */
const runCase = async (one, finished, { profiles, runs, scale, ...options }) => {
  const [targets, samples] = [[], []]
  let round = -warmUpRounds
  const contextOf = (target) => ({
    scaled: (count) => Math.ceil(count * scale),
    measure: async (what, count, work, relativeTo) => {
      const { cluster, name } = target
      const isProfiled = profiles !== undefined && round === runs - 1
      const collections = async () => cluster && sum(await cluster.probe("fullCollections"))
      if (isProfiled) await cluster?.probe("startProfile")
      const [collectionsBefore, before] = [await collections(), usageOf(target)]
      const result = await work()
      const used = Object.entries(usageOf(target)).map(([key, value]) => [key, (value - before[key]) / count])
      const figures = { ...Object.fromEntries(used), collections: (await collections()) - collectionsBefore }
      if (isProfiled) await cluster?.probe("stopProfile", join(profiles, `${name}-${what}`.replace(/\W+/g, "-")))
      if (round >= 0) samples.push({ what, name, relativeTo, ...figures })
      return result
    }
  })
  try {
    const started = await Promise.allSettled(
      startersOf(one, options).map(async ([name, begin]) => ({ name, ...(await begin()) }))
    )
    targets.push(...started.flatMap(({ value }) => value ?? []))
    for (const { reason, status } of started) if (status === "rejected") throw reason
    const steps = []
    for (const target of targets) steps.push(await one.prepare(target, contextOf(target)))
    for (; round < runs; round++) {
      for (const step of steps) await step()
      finished.push(...samples.splice(0))
    }
  } finally {
    await Promise.all(targets.map((target) => target.stop()))
  }
}

/** A ratio is the median of the rounds' ratios. It is to the bare program, or to the operation that `relativeTo` names. */
const rowsOf = (samples) => {
  const valuesOf = (what, name, key) => samples.filter((one) => one.what === what && one.name === name).map((one) => one[key])
  const distinct = (key) => [...new Set(samples.map((one) => one[key]))]
  const rowOf = (what, name) => {
    const [relativeTo] = valuesOf(what, name, "relativeTo")
    const ratioOf = (key) => {
      const bases = relativeTo === undefined ? valuesOf(what, bare, key) : valuesOf(relativeTo, name, key)
      return number(median(valuesOf(what, name, key).map((value, round) => value / bases[round])))
    }
    const [main, all, faults] = ["main", "all", "faults"].map((key) => number(median(valuesOf(what, name, key))))
    const collections = sum(valuesOf(what, name, "collections"))
    return {
      operation: what,
      server: name,
      "main threads, µs": main,
      "all threads, µs": all,
      "ratio, main": ratioOf("main"),
      "ratio, all": ratioOf("all"),
      "page faults": faults,
      "full collections in all rounds": Number.isNaN(collections) ? "-" : collections
    }
  }
  return distinct("what").flatMap((what) => distinct("name").map((name) => rowOf(what, name)))
}

export const benchBounds = async ({ chosen = Object.keys(cases), flags, list, machine, runs, say }) => {
  if (list) {
    say(Object.keys(cases).join("\n"))
    return 0
  }
  const [scale, assignments] = [Number(flags.scale ?? 1), flags.set ?? []]
  if (chosen.some((name) => !Object.hasOwn(cases, name)) || !(scale > 0) || !assignments.every((text) => text.includes("="))) {
    say(`--cases are ${Object.keys(cases).join(", ")}; --scale is above 0; --set takes key=value`)
    return 2
  }
  const roots = flags.before?.split(",").map((root) => resolve(root)) ?? []
  const settings = Object.fromEntries(assignments.map((text) => text.split(/=(.*)/s, 2)))
  // The probe profiles the last round, so the brokers must not profile their whole run as well.
  const profiles = process.env.BENCH_PROFILES
  delete process.env.BENCH_PROFILES
  if (profiles !== undefined) mkdirSync(profiles, { recursive: true })
  // Every server removes its files at the exit, in case the run is interrupted.
  process.setMaxListeners(0)
  say(`${machine}; medians of ${runs} rounds, for one operation`)
  const samples = []
  const report = () => samples.length > 0 && say(`\n${table(rowsOf(samples.splice(0)))}`)
  process.prependListener("exit", () => {
    if (samples.length > 0) say("\nThe run was interrupted. This table has only the rounds that were finished.")
    report()
  })
  let failures = 0
  for (const name of chosen) {
    const beganMs = performance.now()
    await runCase(cases[name], samples, { profiles, roots, runs, scale, settings }).catch((error) => {
      failures++
      say(`\n${name} failed. Its table has only the rounds that were finished.\n${error.stack}`)
    })
    report()
    say(`\n${name} took ${Math.round((performance.now() - beganMs) / 1000)} s.`)
  }
  return failures === 0 ? 0 : 1
}
