/**
 * Records with the header `effectmq-delay-ms`. They are taken out of their batch, wait in the shard group of their partition, and are
 * appended when they are due. The batch keeps its range of offsets, as with diverted records.
 *
 * Invariant: the producer is acknowledged only after its delayed records are durable.
 */
import { randomUUID } from "node:crypto"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { register } from "@effectmq/cluster/ShardGroups"
import { placeOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import { type HeldPorts, HeldRecords, mayWriteHeld } from "@effectmq/messaging/delayed/HeldRecords"
import { packRecord } from "@effectmq/topics/LogRecord"
import { makePartitionWriters } from "@effectmq/topics/PartitionWriters"
import { Messaging } from "@effectmq/messaging/Messaging"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { ownerOf } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { makeTenantRetirement } from "@effectmq/metadata/views/TenantRetirement"
import { Meters } from "@effectmq/metrics/Meters"
import { storedGauge } from "@effectmq/metrics/StoredGauges"
import type { Live } from "@effectmq/schemas/config/Live"
import type { EngineName } from "@effectmq/schemas/Ids"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import {
  batchBaseTimestampMs,
  batchIsTransactional,
  batchRecordCount,
  sealBatch,
  validateBatch
} from "@effectmq/schemas/record/RecordBatch"
import { Authorizer } from "@effectmq/security/Authorizer"
import { decompressBatchAsync, repackBatch, unpackRecords } from "@effectmq/storage/DecompressBatch"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Schedule from "effect/Schedule"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { KafkaOptions } from "../options/KafkaOptions.js"
import type { BatchProblem } from "../records/checkBatch.js"
import { RecordDraft } from "../records/RecordDraft.js"
import { delayHeader } from "./RecordCheck.js"
import { numberedBatch } from "../sessions/RefusedBatches.js"

const delayedTopic = "__effectmq_delayed"
const delayMsMax = 2 ** 32 - 1
const delayedPerBatchMax = 50_000
const defaultLimits = { countMax: 1_000_000, bytesMax: 256 * 1024 * 1024 }
const recordUnits = 16
/** Records that are stored with one sync. */
const runRecordsMax = 1000

/** Batches of idempotent producers whose delayed records are remembered as stored. */
const heldBatchesMax = 10_000

const invalid = (message: string, index?: number): BatchProblem => ({
  errorCode: ErrorCode.invalidRecord,
  message,
  recordIndexes: index === undefined ? [] : [index]
})
const damaged = { errorCode: ErrorCode.corruptMessage, message: "the batch has an invalid checksum" }
const tooLarge = { errorCode: ErrorCode.messageTooLarge, message: "a delayed record is too large for the storage engine" }
/** Producers retry. */
const notStored = { errorCode: ErrorCode.kafkaStorageError, message: "a delayed record was not stored" }
/** librdkafka would take the code above for proof that the batch was not stored, and might give it another sequence. */
const perhapsStored = { errorCode: ErrorCode.requestTimedOut, message: "it is unknown whether a delayed record was stored" }
const noMemory = { errorCode: ErrorCode.requestTimedOut, message: "the memory budget has no room for the delayed records" }
const anyKey = { topicOf: () => "", mayUseKey: () => true }

/** Stores the delayed records of a checked batch, and returns the batch without them. */
export type HoldDelayed = (batch: Buffer, topic: Topic, partition: number, call: Call) => Promise<Buffer | BatchProblem>

interface Delay {
  readonly draft: RecordDraft
  readonly delayMs: number
}

const activate = (engineName: EngineName, parts: Omit<HeldPorts, "run">) =>
  Effect.gen(function* () {
    const engine = (yield* ShardEngines).engine(engineName)
    const ports: HeldPorts = { ...parts, run: yield* FiberSet.makeRuntime<never>() }
    const heldByTenant = new Map<string, HeldRecords>()
    const opening = inTurns(1)
    const retirement = yield* makeTenantRetirement({
      metadata: parts.metadata,
      opening,
      forget: (tenant) => heldByTenant.delete(tenant),
      remove: (tenant) =>
        Effect.flatMap(engine, (one) =>
          one.isShared === true ? Effect.void : one.remove({ tenant, topic: delayedTopic, partition: 0 })
        )
    })
    const open = (tenant: string) =>
      Effect.gen(function* () {
        retirement.used(tenant)
        const known = heldByTenant.get(tenant)
        if (known !== undefined) return known
        const shard = yield* (yield* engine).open(
          { tenant, topic: delayedTopic, partition: 0 },
          { durability: "fsync", cleanup: "compact" }
        )
        const held = yield* retirement.scoped(tenant, HeldRecords.open(tenant, shard, ports))
        heldByTenant.set(tenant, held)
        return held
      }).pipe(opening, Effect.uninterruptible)
    // Records fall due also when no producer comes.
    const openStored = Effect.gen(function* () {
      for (const { tenant, topic } of yield* (yield* engine).list) if (topic === delayedTopic) yield* open(tenant)
    }).pipe(
      Effect.tapError((error) => Effect.logError("delayed Kafka records cannot be opened; trying again", error)),
      Effect.retry(Schedule.spaced(5000))
    )
    yield* Effect.forkScoped(Effect.interruptible(openStored))
    const blockedCount = () => heldByTenant.values().reduce((sum, { delayed }) => sum + delayed.blockedCount, 0)
    return { open, blockedCount }
  })

const findDelays = async (records: Buffer, { session: { budget } }: Call): Promise<ReadonlyArray<Delay> | BatchProblem> => {
  const delays: Array<Delay> = []
  for (const draft of RecordDraft.of(records, anyKey)) {
    const given = draft.header(delayHeader)
    if (given !== undefined && !(/^\d{1,10}$/.test(given) && Number(given) <= delayMsMax)) {
      return invalid(`the header ${delayHeader} must be a decimal number from 0 to ${delayMsMax}`, draft.offsetDelta)
    }
    if (Number(given) > 0 && delays.push({ draft, delayMs: Number(given) }) > delayedPerBatchMax) {
      return invalid(`a batch has at most ${delayedPerBatchMax} delayed records`)
    }
    if (budget.charge(recordUnits + draft.headers.length)) await new Promise<void>((resolve) => budget.yield(resolve))
  }
  return delays
}

const without = async (batch: Buffer, records: Buffer, delays: ReadonlyArray<Delay>): Promise<Buffer> => {
  const starts = [0, ...delays.map(({ draft }) => draft.end)]
  const kept = Buffer.concat(starts.map((start, at) => records.subarray(start, delays[at]?.draft.start)))
  const changed = await repackBatch(batch, kept, kept.length === 0 ? "none" : undefined)
  sealBatch(changed, 0, changed.length, batchRecordCount(batch) - delays.length)
  return changed
}

export const makeHoldDelayed = (options: Live<KafkaOptions>, nodeId: number) =>
  Effect.gen(function* () {
    const engineName = options.current.engine
    const metadata = yield* Metadata
    const messaging = yield* Messaging
    const rules: HeldPorts["rules"] = {
      mayWrite: mayWriteHeld(yield* Authorizer, () => messaging.recordRules()),
      heldSettings: { bytesMax: "kafka.delayed.bytesMax", countMax: "kafka.delayed.countMax" },
      heldCountMax: () => options.current.delayed?.countMax ?? defaultLimits.countMax,
      heldBytesMax: () => options.current.delayed?.bytesMax ?? defaultLimits.bytesMax
    }
    const writers = yield* makePartitionWriters
    const groups = yield* register(({ ownership }) => activate(engineName, { metadata, ownership, rules, writers }), nodeId)
    storedGauge(yield* Meters, "effectmq_kafka_delayed_blocked", "Due Kafka records that the ACL holds back", () =>
      groups.all().reduce((sum, { blockedCount }) => sum + blockedCount(), 0)
    )
    const runPromise = Effect.runPromiseWith(yield* Effect.context<never>())

    /** The append of a batch can fail after its delayed records were stored, and those can fall due before the producer retries. */
    const heldBatches = new Set<string>()

    const store = (
      delays: ReadonlyArray<Delay>,
      { batch, records }: { batch: Buffer; records: Buffer },
      topic: Topic,
      partition: number,
      { client, clientId }: Call
    ) =>
      Effect.gen(function* () {
        const group = groups.get(ownerOf(metadata.image(), topic, partition)) ?? groups.all()[0]
        if (group === undefined) return notStored
        const held = yield* group.open(topic.tenant)
        const { external, superuser, user } = client.principal
        const owner = user === undefined || superuser ? undefined : { user, clientId, external }
        // An idempotent producer's retry has the same ids, and so replaces the records that still wait.
        const numbered = numberedBatch(topic.name, partition, batch)?.header
        const batchId =
          numbered === undefined
            ? randomUUID()
            : JSON.stringify([user, topic.topicId, partition, numbered.producerId, numbered.producerEpoch, numbered.baseSequence])
        // A producer that has given a batch up may use its sequence for other records.
        const heldKey = numbered && `${batchId}/${crc32c(records)}`
        if (heldKey !== undefined && heldBatches.has(heldKey)) return undefined
        const nowMs = systemTime.nowMs()
        const place = placeOf(topic, partition)
        const callOf = ({ delayMs, draft }: Delay) => {
          const headers = draft.headers.filter(({ name }) => name !== delayHeader)
          // A retry must have the same bytes, which are part of the source id. The record gets a new timestamp when it is due.
          const record = packRecord({ timestampMs: batchBaseTimestampMs(batch), key: draft.key, value: draft.payload, headers })
          const id = `${batchId}/${draft.offsetDelta}`
          return { id, record, dueMs: nowMs + delayMs, user: user ?? "", owner, ...place }
        }
        for (let at = 0; at < delays.length; at += runRecordsMax) {
          yield* held.holdAll(delays.slice(at, at + runRecordsMax).map(callOf))
        }
        if (heldKey !== undefined && heldBatches.add(heldKey).size > heldBatchesMax)
          heldBatches.delete(heldBatches.keys().next().value as string)
        return undefined
      }).pipe(
        Effect.catch((error): Effect.Effect<BatchProblem> => {
          if ("isOutcomeUnknown" in error && error.isOutcomeUnknown === true) return Effect.succeed(perhapsStored)
          if (error._tag !== "ConsumerRefused" || error.reason !== "full") return Effect.succeed(notStored)
          const full = { errorCode: ErrorCode.policyViolation, message: error.message }
          return Effect.succeed(error.isTooLarge === true ? tooLarge : full)
        })
      )

    const holdDelayed: HoldDelayed = async (batch, topic, partition, call) => {
      // A new checksum would hide the damage.
      if (validateBatch(batch, 0, batch.length, "stored") !== undefined) return damaged
      const records = unpackRecords(await decompressBatchAsync(batch), 0) as Buffer
      if (!call.session.takeMemory(records.length)) return noMemory
      try {
        const delays = await findDelays(records, call)
        if ("errorCode" in delays) return delays
        if (delays.length === 0) return batch
        if (batchIsTransactional(batch))
          return invalid("a record of a transaction cannot be delayed", delays[0].draft.offsetDelta)
        return (
          (await runPromise(store(delays, { batch, records }, topic, partition, call))) ?? (await without(batch, records, delays))
        )
      } finally {
        call.session.budget.memory.give(records.length)
      }
    }
    return holdDelayed
  })
