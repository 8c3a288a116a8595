/**
 * `npm run bench -- size`: what many partitions, queues, sessions and other objects cost, in processor time, stalls and bytes.
 */
import { mkdirSync } from "node:fs"
import { amqpCases } from "./amqpCases.mjs"
import { growthText } from "./growth.mjs"
import { kafkaCases } from "./kafkaCases.mjs"
import { mqttCases } from "./mqttCases.mjs"
import { Run } from "./Run.mjs"

/** Each case has its full `size`, the name of the `objects` that it counts, and `run(run, count)`. `launch` names another program than the command line, and `settings` are those that it needs. */
const cases = { ...kafkaCases, ...amqpCases, ...mqttCases }

/** Returns the finished run, or undefined if it has failed. */
const runCase = async (name, scale, options) => {
  const { launch, objects, run: load, settings, size } = cases[name]
  const { nodeCount, say } = options
  const count = Math.ceil(size * scale)
  say(`\n### ${name}: ${count.toLocaleString("en")} ${objects} on ${nodeCount} ${nodeCount === 1 ? "node" : "nodes"}\n`)
  const run = await Run.start({ launch, ...options, settings: { ...settings, ...options.settings } })
  try {
    await load(run, count)
    return run
  } catch (error) {
    say(`\nFAILED: ${error.stack}`)
    for (const [at, node] of run.cluster.nodes.entries()) say(`The log of node ${at + 1} ends with:\n${node.log().slice(-2000)}`)
  } finally {
    await run.stop()
  }
}

export const benchSize = async ({ chosen = Object.keys(cases), flags, list, machine, say, seconds }) => {
  if (list) {
    for (const [name, { objects, size }] of Object.entries(cases)) say(`${name}: ${size.toLocaleString("en")} ${objects}`)
    return 0
  }
  const scales = (flags.scale ?? "0.1").split(",").map(Number)
  const nodeCounts = (flags.sizes ?? "1").split(",").map(Number)
  const settleSeconds = Number(flags.settle ?? 0)
  const given = (flags.set ?? []).map((text) => /^([^=]+)=(.*)$/.exec(text)?.slice(1))
  const isValid =
    scales.every((scale) => scale > 0) &&
    nodeCounts.every((count) => Number.isInteger(count) && count > 0) &&
    settleSeconds >= 0 &&
    !given.includes(undefined)
  if (!isValid || !chosen.every((name) => Object.hasOwn(cases, name))) {
    say(
      `usage: npm run bench -- size [--cases ${Object.keys(cases)}] [--scale 0.1,1] [--sizes 1,3] [--settle 400] [--set key=value]`
    )
    return 2
  }
  // The nodes are killed, so Node's own flag would write no profile. Each step gets one instead.
  if (flags.profiles !== undefined) {
    mkdirSync(process.env.BENCH_PROFILES, { recursive: true })
    process.env.BENCH_STEP_PROFILES = process.env.BENCH_PROFILES
    delete process.env.BENCH_PROFILES
  }
  say(machine)
  let failures = 0
  for (const name of chosen) {
    for (const nodeCount of nodeCounts) {
      const runs = []
      for (const scale of scales)
        runs.push(await runCase(name, scale, { nodeCount, settings: Object.fromEntries(given), say, seconds, settleSeconds }))
      if (runs.includes(undefined)) failures++
      else if (runs.length > 1) say(`\nFrom scale ${scales[0]} to ${scales.at(-1)}, ${growthText(runs[0], runs.at(-1))}`)
    }
  }
  return failures === 0 ? 0 : 1
}
