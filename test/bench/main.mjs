/**
 * `npm run bench -- mqtt [options]`: measures EffectMQ beside Mosquitto, aedes and FlashMQ on this machine, in one run.
 *
 *   --cases a,b      only these cases; --list names them
 *   --peers a,b      of effectmq, effectmq-2 (in two processes), mosquitto, mosquitto-nodelay, aedes, flashmq
 *   --runs 5         runs per case and peer; the median counts
 *   --seconds 3      measured seconds of a run, after a warm-up of one (latency: five)
 *   --before DIR     measure the build in another clone too, and say what has changed
 *   --write          put the rows into docs/benchmarks.md
 *   --profiles DIR   write a profile of each run of EffectMQ there, which Chromium's developer tools open; the figures are lower then
 *
 * `npm run bench -- amqp` with the same options, the peers being effectmq, rabbitmq and bare: queues, see amqp/main.mjs.
 * `npm run bench -- amqp-http`: listing queues by RabbitMQ's HTTP API, see amqp/management.mjs.
 * `npm run bench -- cluster` with the same options: from one node to another, beside two Mosquittos with a bridge, see cluster/main.mjs.
 * `npm run bench -- replication`: the part of `cluster` with three replicas beside Kafka, RabbitMQ or one node, and the pauses of moves and failovers, see cluster/replication.mjs.
 * `npm run bench -- metadata` with the same options: the metadata of one node and of a cluster, see metadata/main.mjs.
 * `npm run bench -- kafka` with the same options, the peers being effectmq and kafka: Kafka's perf tools, see kafka/main.mjs.
 * `npm run bench -- kafka-limit` with the same options: Kafka beside a bare server that takes the same requests, see kafka-limit/main.mjs.
 * `npm run bench -- rules`: a filter rule beside a bare loop, and rules on other topics, see rules/main.mjs.
 * `npm run bench -- encryption`: a broker that encrypts at rest beside one that does not, see encryption.mjs.
 * `npm run bench -- guards`: an ordinary client beside hostile ones, see guards/main.mjs.
 * `npm run bench -- logins`: a fleet with device secrets or tokens beside an anonymous one, see logins.mjs.
 * `npm run bench -- schemas`: validation beside a bare loop, and the memory of an export, see schemas.mjs.
 * `npm run bench -- quic`: MQTT over QUIC beside TLS, see quic/main.mjs.
 * `npm run bench -- sizing`: what idle connections cost, see sizing/main.mjs.
 * `npm run bench -- storage` with the same options: storage engines beside each other, see storage/main.mjs.
 *
 * Peers take turns within each run, so that a noisy moment hits all of them.
 */
import { cpus, loadavg } from "node:os"
import { resolve } from "node:path"
import { fileURLToPath } from "node:url"
import { parseArgs } from "node:util"
import { cases } from "./cases.mjs"
import { measure } from "./measure.mjs"
import { peers } from "./peers.mjs"
import { pinning } from "./processes.mjs"
import { number, rowOf, table, writePage } from "./report.mjs"

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    cases: { type: "string" },
    peers: { type: "string" },
    runs: { type: "string", default: "5" },
    seconds: { type: "string", default: "3" },
    write: { type: "boolean", default: false },
    before: { type: "string" },
    profiles: { type: "string" },
    list: { type: "boolean", default: false }
  }
})
if (options.profiles !== undefined) process.env.BENCH_PROFILES = resolve(options.profiles)
const say = (text) => process.stdout.write(`${text}\n`)

const others = {
  replication: async () => (await import("./cluster/replication.mjs")).benchReplication,
  cluster: async () => (await import("./cluster/main.mjs")).benchCluster,
  amqp: async () => (await import("./amqp/main.mjs")).benchAmqp,
  "amqp-http": async () => (await import("./amqp/management.mjs")).benchManagement,
  kafka: async () => (await import("./kafka/main.mjs")).benchKafka,
  guards: async () => (await import("./guards/main.mjs")).benchGuards,
  "kafka-limit": async () => (await import("./kafka-limit/main.mjs")).benchKafkaLimit,
  encryption: async () => (await import("./encryption.mjs")).benchEncryption,
  logins: async () => (await import("./logins.mjs")).benchLogins,
  quic: async () => (await import("./quic/main.mjs")).benchQuic,
  sizing: async () => (await import("./sizing/main.mjs")).benchSizing,
  metadata: async () => (await import("./metadata/main.mjs")).benchMetadata,
  rules: async () => (await import("./rules/main.mjs")).benchRules,
  schemas: async () => (await import("./schemas.mjs")).benchSchemas,
  storage: async () => (await import("./storage/main.mjs")).benchStorage
}
if (Object.hasOwn(others, positionals.join())) {
  const machine = `${cpus().length} cores (${cpus()[0]?.model.trim() ?? "unknown"}), Node ${process.versions.node}`
  const bench = await others[positionals.join()]()
  const [runs, seconds] = [Number(options.runs), Number(options.seconds)]
  const [chosen, asked] = [options.cases?.split(","), options.peers?.split(",")]
  process.exit(
    await bench({
      chosen,
      asked,
      runs,
      seconds,
      write: options.write,
      before: options.before && resolve(options.before),
      say,
      machine
    })
  )
}

if (options.list) {
  for (const [name, one] of Object.entries(cases)) say(`${name}: ${one.title}`)
  process.exit(0)
}
const chosen = (options.cases ?? Object.keys(cases).join(",")).split(",")
const asked = (options.peers ?? "effectmq,mosquitto,mosquitto-nodelay,aedes,flashmq").split(",")
if (options.before !== undefined) {
  process.env.BENCH_BEFORE = resolve(options.before)
  asked.push("before")
}
const runs = Number(options.runs)
const seconds = Number(options.seconds)
const unknown = [...chosen.filter((name) => !(name in cases)), ...asked.filter((name) => !(name in peers))]
if (positionals.join() !== "mqtt" || unknown.length > 0 || !(runs >= 1) || !(seconds > 0)) {
  say(
    `usage: npm run bench -- mqtt|amqp|cluster|guards|kafka|kafka-limit|logins|metadata|quic|replication|schemas|sizing|storage [--cases a,b] [--peers a,b] [--runs n] [--seconds n] [--write] [--profiles DIR] [--list]`
  )
  if (unknown.length > 0) say(`unknown: ${unknown.join(", ")}`)
  process.exit(2)
}

const versions = {}
for (const name of asked) {
  const version = peers[name].version()
  if (version === undefined) say(`${name} is not installed here: it is left out`)
  else versions[name] = version
}
const present = Object.keys(versions)
const versionText = present.map((name) => `${name} ${versions[name]}`).join(", ")
const load = loadavg()[0]
const cores = `${cpus().length} cores (${cpus()[0]?.model.trim() ?? "unknown"}), load ${load.toFixed(1)} before`
const machine = `${cores}, Node ${process.versions.node}, ${pinning}`
say(`${versionText}; ${machine}; medians of ${runs} runs of ${seconds} s\n`)
if (load > cpus().length / 4) say("The machine is busy with something else: these figures will be no good.\n")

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
  if (among.length > 0) rows.push(rowOf(name, one, results))
}

say(`\n${table(rows)}`)
if (options.write) {
  const date = new Date().toISOString().slice(0, 10)
  const about = `${date}, ${runs} runs of ${seconds} s`
  writePage(fileURLToPath(new URL("../../docs/benchmarks.md", import.meta.url)), rows, about)
}
process.exit(failures === 0 ? 0 : 1)
