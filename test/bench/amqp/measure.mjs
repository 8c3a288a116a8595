/**
 * One run of one case on one broker: starts it afresh, lets the generator work, ends both. Only RabbitMQ is shared by runs.
 */
import { fileURLToPath } from "node:url"
import { programIn, remove, temporaryFolder } from "../peers.mjs"
import { cpuSeconds, residentBytes, sleep, start, stop } from "../processes.mjs"
import { withNodes } from "../cluster/nodes.mjs"
import { peers } from "./peers.mjs"

const generatorCore = 1
const load = fileURLToPath(new URL("load.mjs", import.meta.url))

/** Runs the generator; answers its result with the processor time that the broker took meanwhile. */
export const generate = async (broker, options, program = load) => {
  let from
  let brokerCpu
  const used = () => (broker.pids ?? [broker.pid]).reduce((sum, pid) => sum + cpuSeconds(pid), 0)
  const onLine = (line) => {
    if (line === "measuring") from = { at: performance.now(), cpu: used() }
    else if (line === "measured") brokerCpu = (used() - from.cpu) / ((performance.now() - from.at) / 1000)
  }
  const child = start(generatorCore, process.execPath, [program, JSON.stringify({ ...options, port: broker.port })], { onLine })
  const timer = setTimeout(() => stop(child, "SIGKILL"), 280_000)
  const how = await child.ended
  clearTimeout(timer)
  if (how !== 0) throw new Error(`the generator failed (${how}): ${child.errors}`)
  const result = JSON.parse(child.output)
  if (options.unit !== "msg/s") return { ...result, brokerCpu }
  // A busy machine gives the broker less than its core: what counts is how far the time that it got takes it.
  return { ...result, value: result.value / brokerCpu, arrived: result.value, brokerCpu }
}

const memory = async (broker, options) => {
  await sleep(1000)
  const before = residentBytes(broker.pid)
  const result = await generate(broker, options)
  const grown = () => (residentBytes(broker.pid) - before) / 1024 / 1024
  const atOnce = grown()
  // The garbage collector gives memory back once the process is quiet.
  await sleep(30_000)
  return { ...result, atOnce, value: grown() }
}

const recovery = async (options) => {
  const dataDir = temporaryFolder()
  try {
    const before = await peers.effectmq.start({ ...options, dataDir })
    await generate(before, { ...options, kind: "idle", count: 10_000 })
    await generate(before, { ...options, kind: "backlog" })
    await before.stop("SIGKILL")
    const from = performance.now()
    const after = await peers.effectmq.start({ ...options, dataDir })
    await generate(after, { ...options, kind: "recovered" })
    const seconds = (performance.now() - from) / 1000
    await after.stop()
    return { value: seconds }
  } finally {
    remove(dataDir)
  }
}

const compared = (base, other) => ({
  value: base.value / other.value,
  byClock: base.arrived / other.arrived,
  rate: other.value,
  baseRate: base.value
})

const comparisons = {
  /** Three nodes without replicas. The queues are on the first, and the clients on that or the second. */
  remote: async (options) => {
    const settings = {
      "cluster.replicas": 1,
      "amqp.queues.locator": "client-local",
      "amqp.queues.durability": options.durability
    }
    const through = (index) =>
      withNodes(3, settings, (nodes) =>
        generate(
          { port: nodes[index].amqp, pids: nodes.map(({ pid }) => pid) },
          { ...options, unit: "msg/s", warmUpMs: 4000, declarePort: nodes[0].amqp }
        )
      )
    return compared(await through(0), await through(1))
  },
  /** Both at once, so that they meet the same machine. */
  before: async (options) => {
    if (options.before === undefined) throw new Error("name another build with --before DIR")
    const programs = [programIn(options.before), undefined]
    const brokers = await Promise.all(programs.map((program) => peers.effectmq.start({ ...options, program })))
    try {
      return compared(...(await Promise.all(brokers.map((one) => generate(one, { ...options, unit: "msg/s", warmUpMs: 4000 })))))
    } finally {
      await Promise.all(brokers.map((one) => one.stop("SIGKILL")))
    }
  }
}

let rabbit
let rabbitRuns = 0

/** Ends the RabbitMQ that the runs have shared. */
export const stopShared = async () => {
  await rabbit?.stop()
  rabbit = undefined
}

/** RabbitMQ takes longer to start than a run lasts, so the runs that leave no backlog share one, with queues of their own. */
const measureShared = async (options) => {
  rabbit ??= await peers.rabbitmq.start()
  return generate(rabbit, { ...options, run: rabbitRuns++ })
}

export const measure = async (peer, options) => {
  if (peer === "rabbitmq" && ["throughput", "latency"].includes(options.kind)) return measureShared(options)
  if (options.comparison !== undefined) return comparisons[options.comparison](options)
  if (options.kind === "recovery") return recovery(options)
  const broker = await peers[peer].start(options)
  try {
    return await (options.unit === "MiB" ? memory : generate)(broker, options)
  } finally {
    await broker.stop()
  }
}
