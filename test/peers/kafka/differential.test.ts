/**
 * The same requests go to Apache Kafka and to EffectMQ, and the answers are compared. A sequence that differs is shrunk before it is shown.
 */
import { readFileSync } from "node:fs"
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { type BatchPlan, buildBatch, codecs, splitBatches } from "../../../packages/kafka/test/support/batches.js"
import { isFull } from "../../support/Full.js"
import { until } from "../../support/Until.js"
import { runTool, startEffectMq, startKafka } from "./KafkaPeer.js"
import { isKnown, knownDifferences } from "./knownDifferences.js"
import { differences, observed, observedBatch } from "./observed.js"
import { baseMs, mixes, type Operation, operationsOf } from "./operations.js"
import { Runner } from "./Runner.js"

const brokers: Array<{ readonly port: number; readonly stop: () => Promise<void> }> = []
let runners: ReadonlyArray<Runner> = []
beforeAll(async () => {
  brokers.push(await startKafka())
  brokers.push(await startEffectMq())
  runners = await Promise.all(brokers.map(({ port }) => Runner.open(port)))
})
afterAll(async () => {
  for (const { client } of runners) client.socket.destroy()
  for (const { stop } of brokers) await stop()
})

let runs = 0

/** The operations up to the first that is answered differently; undefined where none is. */
const compare = async (operations: ReadonlyArray<Operation>, isPipelined: boolean) => {
  const prefix = `run${++runs}-`
  const [kafka, ours] = await Promise.all(runners.map((runner) => runner.run(operations, prefix, isPipelined)))
  for (const [index, operation] of operations.entries()) {
    const found = differences(observed(kafka[index]), observed(ours[index]), operation.api).filter(
      (one) => !isKnown(one, operation)
    )
    if (found.length > 0) return { found, operations: operations.slice(0, index + 1) }
  }
  return undefined
}

const shrunk = async (operations: ReadonlyArray<Operation>, isPipelined: boolean) => {
  let failure = await compare(operations, isPipelined)
  if (failure === undefined) return undefined
  for (const size of [16, 4, 1]) {
    for (let end = failure.operations.length - 1; end > 0; end -= size) {
      const fewer: ReadonlyArray<Operation> = failure.operations.filter((_, index) => index < end - size || index >= end)
      failure = (await compare(fewer, isPipelined)) ?? failure
    }
  }
  return [...failure.found, ...failure.operations].map((line) => JSON.stringify(line)).join("\n")
}

describe.each(Object.entries(mixes))("%s", (_, mix) => {
  it.each(Array.from({ length: isFull ? 100 : 20 }, (_, index) => index + 1))("seed %i", async (seed) => {
    expect(await shrunk(operationsOf(mix, seed, 60), seed % 2 === 0)).toBeUndefined()
  })
})

it("every known difference is documented", () => {
  const page = readFileSync(new URL("../../../docs/reference/protocols/kafka.md", import.meta.url), "utf8")
  expect(knownDifferences.map(({ documented }) => documented).filter((phrase) => !page.includes(phrase))).toEqual([])
})

describe("compaction", () => {
  /** The first record is replaced by the last but one, so it goes last. The last ends Kafka's segment. */
  const plansOf = (random: SeededRandom): ReadonlyArray<BatchPlan> => {
    const sequences = new Map<number, number>()
    const plans = Array.from({ length: 40 }, (): BatchPlan => {
      const record = () =>
        [`k${random.int(0, 30)}`, random.chance(0.3) ? null : random.int(0, 300), baseMs + random.int(0, 50)] as const
      const records = Array.from({ length: random.int(1, 5) }, record)
      const producerId = random.int(-5, 12)
      const baseSequence = sequences.get(producerId) ?? 0
      sequences.set(producerId, baseSequence + records.length)
      return {
        codec: random.pick(codecs),
        records,
        producer: producerId < 0 ? {} : { producerId, producerEpoch: 0, baseSequence }
      }
    })
    const mark: BatchPlan = { records: [["mark", 1, baseMs]] }
    return [mark, ...plans, mark, { records: [["roll", 1, baseMs + 60_000]] }]
  }

  const readAll = async ({ client }: Runner, topic: string) => {
    const batches: Array<Buffer> = []
    for (let fetchOffset = 0; ; fetchOffset = batchEndOffset(batches[batches.length - 1])) {
      const { responses } = await client.call("Fetch", 11, {
        topics: [{ topic, partitions: [{ fetchOffset, partitionMaxBytes: 1e6 }] }]
      })
      const read = splitBatches(responses[0].partitions[0].records)
      if (read.length === 0) return batches.map((batch) => ({ ...observedBatch(batch), partitionLeaderEpoch: undefined }))
      batches.push(...read)
    }
  }

  const topics = ["file", "memory", "rocksdb"].flatMap((engine) =>
    [1, 2, 3].map((seed) => ({ engine, seed, name: `${engine}-${seed}` }))
  )

  beforeAll(async () => {
    for (const runner of runners) {
      for (const { engine, name, seed } of topics) {
        const own = runner === runners[0] ? [] : [{ name: "effectmq.engine", value: engine }]
        const configs = [...own, { name: "segment.ms", value: "1000" }]
        await runner.client.call("CreateTopics", 7, { topics: [{ name, numPartitions: 1, replicationFactor: 1, configs }] })
        await runner.settle()
        for (const plan of plansOf(new SeededRandom(seed))) {
          const topicData = [{ name, partitionData: [{ records: buildBatch(plan) }] }]
          const { responses } = await runner.client.call("Produce", 9, { acks: -1, timeoutMs: 30_000, topicData })
          expect(responses[0].partitionResponses[0].errorCode).toBe(0)
        }
        // Only now, so that both make one pass over the same records.
        const resources = [{ resourceType: 2, resourceName: name, configs: [{ name: "cleanup.policy", value: "compact" }] }]
        await runner.client.call("IncrementalAlterConfigs", 1, { resources })
      }
    }
    for (const runner of runners) {
      for (const { name } of topics)
        await until(async () => (await readAll(runner, name))[0].baseOffset > 0, `${name} is compacted`, 120_000)
    }
  })

  it.each(topics)("leaves the same batches: $name", async ({ name }) => {
    // Kafka keeps the header of a producer's last batch. EffectMQ also keeps those of the four before it.
    const ours = (await readAll(runners[1], name)).filter(({ producerId, recordCount }, at, all) => {
      const laterCount = all.slice(at + 1).filter((later) => later.producerId === producerId).length
      return !(recordCount === 0 && producerId >= 0 && laterCount >= 1 && laterCount <= 4)
    })
    expect(ours).toEqual(await readAll(runners[0], name))
  })

  it("leaves batches of every codec that the Java consumer reads alike", async () => {
    const batches = await readAll(runners[0], "file-1")
    expect(
      new Set(batches.filter(({ hasDeleteHorizon }) => hasDeleteHorizon).map(({ compression }) => compression)).size
    ).toBeGreaterThan(3)
    const count = batches.flatMap(({ records }) => records).length
    const shown = ["timestamp", "offset", "key"].flatMap((field) => ["--formatter-property", `print.${field}=true`])
    const where = ["--topic", "file-1", "--partition", "0", "--offset", "earliest", "--max-messages", String(count)]
    const [kafka, ours] = await Promise.all(
      brokers.map(({ port }) =>
        runTool("org.apache.kafka.tools.consumer.ConsoleConsumer", [
          "--bootstrap-server",
          `127.0.0.1:${port}`,
          ...where,
          ...shown
        ])
      )
    )
    expect(ours.match(/^CreateTime.*/gm)).toHaveLength(count)
    expect(ours.match(/^CreateTime.*/gm)).toEqual(kafka.match(/^CreateTime.*/gm))
  })
})
