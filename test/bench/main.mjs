/**
 * `npm run bench -- NAME [options]` runs one benchmark. docs/contributing/benchmarks.md describes the benchmarks, their options and their goals.
 */
import { cpus } from "node:os"
import { resolve } from "node:path"
import { parseArgs } from "node:util"

const parseOrExit = (config) => {
  try {
    return parseArgs(config)
  } catch (error) {
    process.stderr.write(`${error.message}\nSee npm run bench -- --help.\n`)
    return process.exit(2)
  }
}

const { values: options, positionals } = parseOrExit({
  allowPositionals: true,
  options: {
    help: { type: "boolean", short: "h" },
    cases: { type: "string" },
    peers: { type: "string" },
    runs: { type: "string" },
    seconds: { type: "string", default: "5" },
    settle: { type: "string" },
    write: { type: "boolean" },
    before: { type: "string" },
    profiles: { type: "string" },
    list: { type: "boolean" },
    sizes: { type: "string" },
    scale: { type: "string" },
    batches: { type: "string" },
    shrink: { type: "string" },
    minutes: { type: "string" },
    nodes: { type: "string" },
    slow: { type: "string" },
    "sync-ms": { type: "string" },
    "link-ms": { type: "string" },
    processes: { type: "boolean" },
    "per-node": { type: "boolean" },
    set: { type: "string", multiple: true }
  }
})
if (options.profiles !== undefined) process.env.BENCH_PROFILES = resolve(options.profiles)
const say = (text) => process.stdout.write(`${text}\n`)

const others = {
  protocols: async () => (await import("./protocols.mjs")).benchProtocols,
  mqtt: async () => (await import("./mqtt.mjs")).benchMqtt,
  allocator: async () => (await import("./allocator.mjs")).benchAllocator,
  replication: async () => (await import("./cluster/replication.mjs")).benchReplication,
  bounds: async () => (await import("./bounds/main.mjs")).benchBounds,
  cluster: async () => (await import("./cluster/main.mjs")).benchCluster,
  amqp: async () => (await import("./amqp/main.mjs")).benchAmqp,
  "amqp-http": async () => (await import("./amqp/management.mjs")).benchManagement,
  kafka: async () => (await import("./kafka/main.mjs")).benchKafka,
  guards: async () => (await import("./guards/main.mjs")).benchGuards,
  "kafka-limit": async () => (await import("./kafka-limit/main.mjs")).benchKafkaLimit,
  embedded: async () => (await import("./embedded/main.mjs")).benchEmbedded,
  features: async () => (await import("./features/main.ts")).benchFeatures,
  logins: async () => (await import("./logins.mjs")).benchLogins,
  mirror: async () => (await import("./mirror.mjs")).benchMirror,
  simulation: async () => (await import("./simulation.mjs")).benchSimulation,
  size: async () => (await import("./size/main.mjs")).benchSize,
  soak: async () => (await import("./soak/main.mjs")).benchSoak,
  sizing: async () => (await import("./sizing/main.mjs")).benchSizing,
  metadata: async () => (await import("./metadata/main.mjs")).benchMetadata,
  rocketmq: async () => (await import("./rocketmq/main.mjs")).benchRocketMq,
  rules: async () => (await import("./rules/main.mjs")).benchRules,
  "s3-requests": async () => (await import("./storage/requests.mjs")).benchRequests,
  scale: async () => (await import("./scale/main.mjs")).benchScale,
  schemas: async () => (await import("./schemas.mjs")).benchSchemas,
  storage: async () => (await import("./storage/main.mjs")).benchStorage,
  threads: async () => (await import("./threads.mjs")).benchThreads
}
/** Options that only some benchmarks implement. The other benchmarks refuse them. */
const benchmarksByOption = {
  write: ["protocols", "scale", "simulation", "sizing", "soak"],
  peers: ["amqp", "amqp-http", "cluster", "kafka", "mqtt", "protocols", "replication", "rocketmq"],
  before: ["amqp", "bounds", "kafka", "mqtt", "protocols", "scale"],
  list: ["bounds", "features", "mqtt", "rocketmq", "scale", "simulation", "size"],
  sizes: ["scale", "size"],
  scale: ["bounds", "s3-requests", "scale", "size"],
  batches: ["s3-requests"],
  shrink: ["s3-requests"],
  minutes: ["soak"],
  nodes: ["soak"],
  slow: ["scale"],
  "sync-ms": ["amqp", "cluster", "kafka", "mqtt", "replication", "rocketmq", "rules"],
  "link-ms": ["replication"],
  processes: ["scale"],
  "per-node": ["scale"],
  set: ["bounds", "features", "scale", "size"]
}
const [runs, seconds] = [Number(options.runs ?? 5), Number(options.seconds)]
if (options.help || !Object.hasOwn(others, positionals.join()) || !(runs >= 1) || !(seconds > 0)) {
  const flags = "[--cases a,b] [--peers a,b] [--runs n] [--seconds n] [--write] [--before DIR] [--profiles DIR] [--list]"
  say(`usage: npm run bench -- ${Object.keys(others).sort().join("|")} ${flags}`)
  say("docs/contributing/benchmarks.md describes each benchmark and its options.")
  process.exit(options.help ? 0 : 2)
}
for (const [option, names] of Object.entries(benchmarksByOption)) {
  if (options[option] === undefined || names.includes(positionals.join())) continue
  const reason = option === "write" ? "has no page to write to and only prints its table" : `does not take --${option}`
  say(`The benchmark "${positionals.join()}" ${reason}. --${option} is an option of: ${names.join(", ")}.`)
  process.exit(2)
}
const [syncMs, linkMs] = [Number(options["sync-ms"] ?? 0), Number(options["link-ms"] ?? 0)]
if (![syncMs, linkMs].every((ms) => ms >= 0 && ms <= 10_000)) {
  say("--sync-ms and --link-ms take a number from 0 to 10000.")
  process.exit(2)
}
if (syncMs + linkMs > 0) {
  const { setDelays } = await import("./delays/delays.mjs")
  setDelays({ linkMs, syncMs })
  say(`Each sync takes ${syncMs} ms longer, and each message between nodes ${linkMs} ms.`)
}
const machine = `${cpus().length} cores (${cpus()[0]?.model.trim() ?? "unknown"}), Node ${process.versions.node}`
const bench = await others[positionals.join()]()
const [chosen, asked] = [options.cases?.split(","), options.peers?.split(",")]
const before = options.before && resolve(options.before)
const { write, list } = options
process.exit(await bench({ chosen, asked, runs, seconds, write, list, before, say, machine, flags: options }))
