/**
 * `npm run bench -- size`: what many partitions, queues, sessions and other objects cost, in processor time, stalls and bytes.
 */
import { mkdirSync } from "node:fs"
import { amqpCases } from "./amqpCases.mjs"
import { kafkaCases } from "./kafkaCases.mjs"
import { mqttCases } from "./mqttCases.mjs"
import { Run } from "./Run.mjs"

/** Each case has its full `size`, the name of the `objects` that it counts, and `run(run, count)`. */
const cases = { ...kafkaCases, ...amqpCases, ...mqttCases }

export const benchSize = async ({ chosen = Object.keys(cases), flags, list, machine, say, seconds }) => {
  if (list) {
    for (const [name, { objects, size }] of Object.entries(cases)) say(`${name}: ${size.toLocaleString("en")} ${objects}`)
    return 0
  }
  const scale = Number(flags.scale ?? 0.1)
  const nodeCounts = (flags.sizes ?? "1").split(",").map(Number)
  const given = (flags.set ?? []).map((text) => /^([^=]+)=(.*)$/.exec(text)?.slice(1))
  const isValid = scale > 0 && nodeCounts.every((count) => Number.isInteger(count) && count > 0) && !given.includes(undefined)
  if (!isValid || !chosen.every((name) => Object.hasOwn(cases, name))) {
    say(`usage: npm run bench -- size [--cases ${Object.keys(cases)}] [--scale 0.1] [--sizes 1,3] [--set key=value]`)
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
    const { objects, run: load, size } = cases[name]
    const count = Math.ceil(size * scale)
    for (const nodeCount of nodeCounts) {
      say(`\n### ${name}: ${count.toLocaleString("en")} ${objects} on ${nodeCount} ${nodeCount === 1 ? "node" : "nodes"}\n`)
      const run = await Run.start({ nodeCount, settings: Object.fromEntries(given), say, seconds })
      try {
        await load(run, count)
      } catch (error) {
        failures++
        say(`\nFAILED: ${error.stack}`)
        for (const [at, node] of run.cluster.nodes.entries())
          say(`The log of node ${at + 1} ends with:\n${node.log().slice(-2000)}`)
      } finally {
        await run.stop()
      }
    }
  }
  return failures === 0 ? 0 : 1
}
