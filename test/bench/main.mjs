/**
 * `npm run bench -- protocols`: MQTT, Kafka, AMQP and three replicas, each beside its strongest peer. With `--write` that is docs/benchmarks.md, see protocols.mjs.
 * `npm run bench -- mqtt [options]`: measures EffectMQ beside Mosquitto, aedes and FlashMQ on this machine, in one run.
 *
 *   --cases a,b      only these cases; --list names them
 *   --peers a,b      of effectmq, effectmq-2 (in two processes), mosquitto, mosquitto-nodelay, aedes, flashmq
 *   --runs 5         runs per case and peer; the median counts
 *   --seconds 5      measured seconds of a run, after a warm-up of one (latency: six)
 *   --before DIR     measure the build in another clone too, and say what has changed
 *   --write          put the rows into docs/contributing/benchmarks-features.md
 *   --profiles DIR   write a profile of each run of EffectMQ there, which Chromium's developer tools open; the figures are lower then
 *
 * `npm run bench -- amqp` with the same options, the peers being effectmq, rabbitmq and bare: queues, see amqp/main.mjs.
 * `npm run bench -- amqp-http`: listing queues by RabbitMQ's HTTP API, see amqp/management.mjs.
 * `npm run bench -- cluster` with the same options: from one node to another, beside two Mosquittos with a bridge, see cluster/main.mjs.
 * `npm run bench -- replication`: the part of `cluster` with three replicas beside Kafka, RabbitMQ or one node, and the pauses of moves and failovers, see cluster/replication.mjs.
 * `npm run bench -- scale`: how the cost of an operation grows with the number of nodes; it has options of its own, see scale/main.mjs.
 * `npm run bench -- metadata` with the same options: the metadata of one node and of a cluster, see metadata/main.mjs.
 * `npm run bench -- kafka` with the same options, the peers being effectmq and kafka: Kafka's perf tools, see kafka/main.mjs.
 * `npm run bench -- kafka-limit` with the same options: Kafka beside a bare server that takes the same requests, see kafka-limit/main.mjs.
 * `npm run bench -- rocketmq`: sending and consuming beside Apache RocketMQ, see rocketmq/main.mjs.
 * `npm run bench -- rules`: a filter rule beside a bare loop, and rules on other topics, see rules/main.mjs.
 * `npm run bench -- encryption`: a broker that encrypts at rest beside one that does not, see encryption.mjs.
 * `npm run bench -- guards`: an ordinary client beside hostile ones, see guards/main.mjs.
 * `npm run bench -- logins`: a fleet with device secrets or tokens beside an anonymous one, see logins.mjs.
 * `npm run bench -- schemas`: validation beside a bare loop, and the memory of an export, see schemas.mjs.
 * `npm run bench -- client`: the typed client beside plain KafkaJS and amqplib, see client.mjs.
 * `npm run bench -- quic`: MQTT over QUIC beside TLS, see quic/main.mjs.
 * `npm run bench -- simulation`: simulated seconds of a cluster per processor second, see simulation.mjs.
 * `npm run bench -- sizing`: what idle connections cost, see sizing/main.mjs.
 * `npm run bench -- storage` with the same options: storage engines beside each other, see storage/main.mjs.
 *
 * Peers take turns within each run, so that a noisy moment hits all of them.
 */
import { cpus } from "node:os"
import { resolve } from "node:path"
import { parseArgs } from "node:util"

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    cases: { type: "string" },
    peers: { type: "string" },
    runs: { type: "string", default: "5" },
    seconds: { type: "string", default: "5" },
    write: { type: "boolean", default: false },
    before: { type: "string" },
    profiles: { type: "string" },
    list: { type: "boolean", default: false },
    sizes: { type: "string" },
    scale: { type: "string" },
    slow: { type: "string" },
    processes: { type: "boolean" },
    set: { type: "string", multiple: true }
  }
})
if (options.profiles !== undefined) process.env.BENCH_PROFILES = resolve(options.profiles)
const say = (text) => process.stdout.write(`${text}\n`)

const others = {
  protocols: async () => (await import("./protocols.mjs")).benchProtocols,
  mqtt: async () => (await import("./mqtt.mjs")).benchMqtt,
  replication: async () => (await import("./cluster/replication.mjs")).benchReplication,
  client: async () => (await import("./client.mjs")).benchClient,
  cluster: async () => (await import("./cluster/main.mjs")).benchCluster,
  amqp: async () => (await import("./amqp/main.mjs")).benchAmqp,
  "amqp-http": async () => (await import("./amqp/management.mjs")).benchManagement,
  kafka: async () => (await import("./kafka/main.mjs")).benchKafka,
  guards: async () => (await import("./guards/main.mjs")).benchGuards,
  "kafka-limit": async () => (await import("./kafka-limit/main.mjs")).benchKafkaLimit,
  encryption: async () => (await import("./encryption.mjs")).benchEncryption,
  logins: async () => (await import("./logins.mjs")).benchLogins,
  quic: async () => (await import("./quic/main.mjs")).benchQuic,
  simulation: async () => (await import("./simulation.mjs")).benchSimulation,
  sizing: async () => (await import("./sizing/main.mjs")).benchSizing,
  metadata: async () => (await import("./metadata/main.mjs")).benchMetadata,
  rocketmq: async () => (await import("./rocketmq/main.mjs")).benchRocketMq,
  rules: async () => (await import("./rules/main.mjs")).benchRules,
  scale: async () => (await import("./scale/main.mjs")).benchScale,
  schemas: async () => (await import("./schemas.mjs")).benchSchemas,
  storage: async () => (await import("./storage/main.mjs")).benchStorage
}
const [runs, seconds] = [Number(options.runs), Number(options.seconds)]
if (!Object.hasOwn(others, positionals.join()) || !(runs >= 1) || !(seconds > 0)) {
  const flags = "[--cases a,b] [--peers a,b] [--runs n] [--seconds n] [--write] [--before DIR] [--profiles DIR] [--list]"
  say(`usage: npm run bench -- ${Object.keys(others).sort().join("|")} ${flags}`)
  process.exit(2)
}
const scaleFlag = ["sizes", "scale", "slow", "processes", "set"].find((name) => options[name] !== undefined)
if (scaleFlag !== undefined && positionals.join() !== "scale") {
  say(`--${scaleFlag} is an option of the benchmark "scale" only`)
  process.exit(2)
}
const machine = `${cpus().length} cores (${cpus()[0]?.model.trim() ?? "unknown"}), Node ${process.versions.node}`
const bench = await others[positionals.join()]()
const [chosen, asked] = [options.cases?.split(","), options.peers?.split(",")]
const before = options.before && resolve(options.before)
const { write, list } = options
process.exit(await bench({ chosen, asked, runs, seconds, write, list, before, say, machine, flags: options }))
