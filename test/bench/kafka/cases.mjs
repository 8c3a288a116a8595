/**
 * The cases of `npm run bench -- kafka`. `measure` gives one figure; a case with `fill` reads one topic in all its runs.
 * Counts are multiplied by `scale`, which is `--seconds`.
 * `must`: the ratio to Apache Kafka to reach, or with `isLower` to stay below. `orWork`: or at most this share of its processor time.
 */
import { randomBytes } from "node:crypto"
import { writeFileSync } from "node:fs"
import { join } from "node:path"

export const syncsEveryBatch = ["flush.messages", 1]
const neverSyncs = ["effectmq.durability", "os"]

export const largeBatches = ["batch.size=1000000", "linger.ms=10"]

/** The payload comes from a file: the tool takes longer to make up a record than to send it. */
export const produce =
  (count, recordBytes, properties = []) =>
  async ({ folder, run, scale = 1, server, topic }) => {
    const records = Math.ceil(count * scale)
    const file = join(folder, "payload")
    writeFileSync(file, randomBytes(recordBytes / 2).toString("hex"))
    const load = ["--num-records", records, "--throughput", -1, "--payload-file", file]
    const settings = ["--command-property", "acks=all", ...properties]
    const output = await run("ProducerPerformance", "--bootstrap-server", server, "--topic", topic, ...load, ...settings)
    const [, sent, perSecond] = /^(\d+) records sent, ([\d.]+) records\/sec.*99th/.exec(output.at(-1)) ?? []
    if (Number(sent) !== records || output.some((line) => line.includes("Exception"))) throw new Error(output.join("\n"))
    return Number(perSecond)
  }

/** The tool's table as an object. */
const columnsOf = (output) => {
  const at = output.findIndex((line) => line.startsWith("start.time"))
  const values = output.at(-1).split(", ")
  return Object.fromEntries(output[at].split(", ").map((name, index) => [name, Number(values[index])]))
}

let groups = 0

/** Without the time that joining the group takes. */
const consume =
  (count) =>
  async ({ run, scale, server, topic }) => {
    const records = Math.ceil(count * scale)
    const what = ["--topic", topic, "--num-records", records, "--group", `group-${groups++}`]
    const output = await run("ConsumerPerformance", "--bootstrap-server", server, ...what)
    const columns = columnsOf(output)
    if (!(columns["data.consumed.in.nMsg"] >= records)) throw new Error(output.join("\n"))
    return columns["fetch.nMsg.sec"]
  }

const loop =
  (command, count) =>
  async ({ run, scale, server, topic }) =>
    Number((await run(command, server, topic, Math.ceil(count * scale))).at(-1))

/** Every member of a share group must get records before the clock starts, so a short run would never begin. */
const withFullSize = (step) => (context) => step({ ...context, scale: Math.max(context.scale, 4) })

export const cases = {
  "produce-large": {
    title: "produce 1 KiB records, batches of 1 MB",
    unit: "records/s",
    must: 1.3,
    measure: produce(150_000, 1024, largeBatches)
  },
  "produce-small": {
    title: "produce 100-byte records, default batching",
    unit: "records/s",
    must: 1.5,
    orWork: 0.5,
    measure: produce(350_000, 100)
  },
  "produce-synced": {
    title: "the same, and both brokers sync before they answer",
    unit: "records/s",
    must: 1,
    configsByBroker: { kafka: syncsEveryBatch },
    measure: produce(100_000, 100)
  },
  "produce-unsynced": {
    title: "the same, and neither broker syncs before it answers",
    unit: "records/s",
    must: 1,
    configsByBroker: { effectmq: neverSyncs, before: neverSyncs },
    measure: produce(350_000, 100)
  },
  "consume-large": {
    title: "consume 1 KiB records",
    unit: "records/s",
    must: 1,
    fill: produce(250_000, 1024, largeBatches),
    measure: consume(250_000)
  },
  "consume-small": {
    title: "consume 100-byte records",
    unit: "records/s",
    must: 1,
    fill: produce(750_000, 100),
    measure: consume(750_000)
  },
  "produce-keyed": {
    title: "produce 256-byte records with keys, lz4 and idempotence to 24 partitions",
    unit: "records/s",
    must: 1,
    partitions: 24,
    measure: loop("keyed", 150_000)
  },
  "consume-keyed": {
    title: "consume those records",
    unit: "records/s",
    must: 1,
    partitions: 24,
    fill: loop("keyed", 500_000),
    measure: consume(500_000)
  },
  latency: {
    title: "from producer to consumer, one record at a time, p99",
    unit: "ms",
    must: 1,
    isLower: true,
    measure: loop("latency", 500)
  },
  transactions: {
    title: "transactions of 100 records of 100 bytes, one producer",
    unit: "transactions/s",
    must: 1.2,
    measure: loop("transactions", 50)
  },
  "share-group": {
    title: "a share group of 10 accepts 100-byte records",
    unit: "records/s",
    must: 1.2,
    fill: withFullSize(produce(40_000, 100)),
    measure: withFullSize(loop("shares", 40_000))
  }
}
