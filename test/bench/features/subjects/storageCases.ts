/**
 * Storage engines, encryption at rest, compaction, the tier and backups.
 */
import { randomBytes } from "node:crypto"
import { writeFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { fileURLToPath } from "node:url"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { remove } from "../../peers.mjs"
import { freePort, start, stop, untilAccepts } from "../../processes.mjs"
import { range, sum } from "../../scale/tasks.mjs"
import { KafkaClient } from "../../size/KafkaClient.mjs"
import type { Bench, Setup } from "../Bench.ts"
import { type Case, type Cases, payloadSize, type Workload } from "../Case.ts"
import { adminOption, effectmq, running } from "../clients/commands.ts"
import {
  batchOf,
  type Configs,
  createTopic,
  filledTopic,
  kafkaFetcher,
  kafkaPair,
  kafkaProducer,
  type Topic
} from "../clients/kafka.ts"
import { repeated } from "../flows.ts"
import { profilerOf } from "../Profiler.ts"
import { jsonReadings } from "../readings.ts"
import { amqpCases } from "./amqpCases.ts"
import { kafkaCases } from "./kafkaCases.ts"
import { sessionCases } from "./sessionCases.ts"

const withEncryption: Setup = {
  settings: (resources) => {
    writeFileSync(resources.path("master.key"), randomBytes(32).toString("base64"), { mode: 0o600 })
    return { "encryption.keyFile": resources.path("master.key") }
  }
}

const encrypted = (cases: Cases, control: string): Case => ({
  ...cases[control],
  what: `as ${control}, with encryption at rest`,
  control,
  goal: 1.33,
  setup: withEncryption
})

const withS3: Setup = {
  settings: async (resources) => {
    const [port, script] = [await freePort(), fileURLToPath(new URL("../../storage/s3Server.mjs", import.meta.url))]
    const server = start(undefined, process.execPath, [script, String(port)])
    resources.onClose(() => stop(server))
    await untilAccepts(server, port)
    return {
      "storage.s3.endpoint": `http://127.0.0.1:${port}`,
      "storage.s3.bucket": "bench",
      "storage.s3.accessKeyId": "key",
      "storage.s3.secretAccessKey": "secret"
    }
  }
}

/** Records move to the tier after a second, and then leave the disk at once. */
const withTier: Setup = {
  settings: async (resources) => ({
    ...(await withS3.settings?.(resources)),
    "storage.tier.store": "s3",
    "storage.tier.afterSeconds": 1,
    "storage.tier.localSeconds": 0
  })
}

const lookForTierEveryMs = 250

const untilOnlyInTier = async (bench: Bench, { name }: Topic): Promise<void> => {
  for (;;) {
    const [partition] = await bench.get<ReadonlyArray<{ endOffset: number; localStartOffset?: number }>>(
      `/topics/${name}/partitions`
    )
    if (partition.localStartOffset === partition.endOffset) return
    await sleep(lookForTierEveryMs)
  }
}

const withConfigs = (what: string, configs: Configs, requestCount = 5): Case => ({
  what: `a record is produced and consumed ${what}`,
  control: "kafka-consumed",
  size: payloadSize,
  prepare: (bench, bytes) => kafkaPair(bench, { payloads: jsonReadings(bytes), requestCount }, configs)
})

const valuesPerKey = 10
const recordsPerBatch = 1000
const lookForPassEveryMs = 1000

/** A pass begins at some time within half a minute. The broker's idle load meanwhile, which is that of its quietest second, is taken off. */
const compactionPass = async (bench: Bench, keyCount: number): Promise<Workload> => {
  const topic = await createTopic(bench, 1, { "cleanup.policy": "compact", "max.compaction.lag.ms": 1000 })
  const batchCount = keyCount / recordsPerBatch
  const batches = range(batchCount).map((at) => batchOf({ recordCount: recordsPerBatch, firstKey: at * recordsPerBatch }))
  const produce = kafkaProducer(bench, topic, { batches, recordCount: recordsPerBatch, requestCount: batchCount })
  const client = new KafkaClient(bench)
  const firstOffset = async () => {
    const topics = [{ topic: topic.name, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 }] }]
    const { responses } = await client.call("Fetch", { maxWaitMs: 0, minBytes: 1, isolationLevel: 0, topics })
    const { records } = responses[0].partitions[0]
    return records === null || records.length === 0 ? 0 : batchBaseOffset(records)
  }
  let [writtenCount, busyMicros] = [0, 0]
  const beforeStep = async () => {
    writtenCount += await repeated(valuesPerKey, produce)()
  }
  const step = async () => {
    const microsByLook: Array<number> = []
    for (let isCompacted = false; !isCompacted || microsByLook.length < 3;) {
      const fromMicros = bench.clock.usedMicros()
      await sleep(lookForPassEveryMs)
      isCompacted = (await firstOffset()) >= writtenCount - keyCount
      microsByLook.push(bench.clock.usedMicros() - fromMicros)
    }
    busyMicros += sum(microsByLook) - microsByLook.length * Math.min(...microsByLook)
    return valuesPerKey * keyCount
  }
  return { beforeStep, step, usedMicros: () => busyMicros, runsOnce: true }
}

export const storageCases: Cases = {
  "engine-memory": withConfigs("with the engine memory", { "effectmq.engine": "memory", "retention.bytes": 2 ** 24 }),
  "engine-rocksdb": withConfigs("with the engine rocksdb", { "effectmq.engine": "rocksdb" }),
  "engine-s3": { ...withConfigs("with the engine s3", { "effectmq.engine": "s3" }, 50), setup: withS3 },
  "tier-upload": {
    what: "a record is produced, and moves to the tier in S3",
    control: "kafka",
    size: payloadSize,
    setup: withTier,
    prepare: async (bench, bytes) => {
      const topic = await createTopic(bench)
      const produce = repeated(100, kafkaProducer(bench, topic, { payloads: jsonReadings(bytes) }))
      return async () => {
        const count = await produce()
        await untilOnlyInTier(bench, topic)
        return count
      }
    }
  },
  "tier-replay": {
    what: "a record is read again from the tier in S3",
    control: "kafka-replay",
    size: [50_000, "records"],
    setup: withTier,
    prepare: async (bench, total) => {
      const topic = await filledTopic(bench, total)
      await untilOnlyInTier(bench, topic)
      return kafkaFetcher(bench, topic, { rewindsAfter: topic.count })
    }
  },
  "compaction-produce": withConfigs("in a compacted topic", { "cleanup.policy": "compact" }),
  "compaction-pass": {
    what: "a record is compacted, in a topic with ten for each key",
    control: "kafka",
    size: [10_000, "keys"],
    prepare: compactionPass
  },
  "encrypted-kafka": encrypted(kafkaCases, "kafka"),
  "encrypted-kafka-partitions": encrypted(kafkaCases, "kafka-partitions"),
  "encrypted-kafka-consumed": encrypted(kafkaCases, "kafka-consumed"),
  "encrypted-kafka-replay": encrypted(kafkaCases, "kafka-replay"),
  "encrypted-amqp": encrypted(amqpCases, "amqp"),
  "encrypted-session": encrypted(sessionCases, "session"),
  backup: {
    what: "a record is copied into a backup, over HTTP",
    control: "kafka-replay",
    size: [50_000, "records"],
    prepare: async (bench, total) => {
      // A backup has all data of its broker, so each size needs its own.
      const own = await bench.otherBroker()
      const { count } = await filledTopic(own, total, { recordCount: 1000 })
      const step = () => own.call("GET", "/backup?bytesPerSecond=1000000000000").then(() => count)
      return { step, usedMicros: own.clock.usedMicros, profiler: profilerOf(own.cluster) }
    }
  },
  restore: {
    what: "effectmq restore copies a record from a backup, with its share of the command's start",
    control: "backup",
    size: [200_000, "records"],
    prepare: async (bench, total) => {
      const [own, backup, restored] = [await bench.otherBroker(), bench.path("backup"), bench.path("restored")]
      const { count } = await filledTopic(own, total, { recordCount: 1000 })
      await running(own, () => [effectmq, "backup", backup, ...adminOption(own)]).step()
      const restore = running(own, () => [effectmq, "restore", backup, "--data-dir", restored])
      return { ...restore, beforeStep: async () => remove(restored), step: () => restore.step().then(() => count) }
    }
  }
}
