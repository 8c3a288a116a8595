/**
 * `npm run bench -- mqtt`: EffectMQ beside Mosquitto, aedes and FlashMQ. docs/contributing/benchmarks.md has the options.
 */
import { cpus, loadavg } from "node:os"
import { cases } from "./cases.mjs"
import { measure } from "./measure.mjs"
import { peers } from "./peers.mjs"
import { pinning } from "./processes.mjs"
import { number, rowOf, table } from "./report.mjs"

const defaultPeers = ["effectmq", "mosquitto", "mosquitto-nodelay", "aedes", "flashmq"]

export const benchMqtt = async ({
  chosen = Object.keys(cases),
  asked = defaultPeers,
  before,
  list,
  machine,
  onCase,
  runs,
  say,
  seconds
}) => {
  if (list) {
    for (const [name, one] of Object.entries(cases)) say(`${name}: ${one.title}`)
    return 0
  }
  const unknown = [...chosen.filter((name) => !(name in cases)), ...asked.filter((name) => !(name in peers))]
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; --list names the cases, and the peers are ${Object.keys(peers).join(", ")}`)
    return 2
  }
  if (before !== undefined) process.env.BENCH_BEFORE = before
  const versions = {}
  for (const name of before === undefined ? asked : [...asked, "before"]) {
    const version = peers[name].version()
    if (version === undefined) say(`${name} is not installed: skipped`)
    else versions[name] = version
  }
  const present = Object.keys(versions)
  const versionText = present.map((name) => `${name} ${versions[name]}`).join(", ")
  const load = loadavg()[0]
  say(`${versionText}; ${machine}, load ${load.toFixed(1)}, ${pinning}; medians of ${runs} runs of ${seconds} s\n`)
  if (load > cpus().length / 4) say("The machine is busy: these figures are unreliable.\n")

  let failures = 0
  const rows = []
  for (const name of chosen) {
    const one = cases[name]
    // The other clone takes part wherever other brokers do.
    const among = present.filter((peer) => one.among === undefined || one.among.includes(peer === "before" ? "mosquitto" : peer))
    const results = Object.fromEntries(among.map((peer) => [peer, []]))
    const broken = new Set()
    for (let run = 0; run < Math.min(runs, one.runsMax ?? runs); run++) {
      for (const peer of among) {
        if (broken.has(peer)) continue
        const timing = { warmUpMs: one.warmUpMs ?? 1000, durationMs: seconds * 1000 }
        try {
          const result = await measure(peer, { ...one, ...timing, run: `${name}-${run}` })
          if (!(result.value > 0)) throw new Error("nothing was delivered")
          results[peer].push(result)
          const { value, ...more } = result
          const details = Object.entries(more).map(([key, detail]) => `${key} ${number(detail)}`)
          say(`${name} run ${run + 1} ${peer}: ${number(value)} ${one.unit} (${details.join(", ")})`)
        } catch (error) {
          broken.add(peer)
          if (peer === "effectmq") failures++
          say(`${name} ${peer}: ${error.message}`)
        }
      }
    }
    onCase?.(name, results)
    if (among.length > 0) rows.push(rowOf(name, one, results))
  }

  if (rows.length > 0) say(`\n${table(rows)}`)
  return failures === 0 ? 0 : 1
}
