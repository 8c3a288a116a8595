/**
 * The `Handover` of one activation. Its records travel in a shard of the engine `memory`, which follows a planned move but no failover.
 *
 * Invariant: records are used only if their end mark has arrived, and only after their shard is removed. So at most one activation uses them.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { forEachInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { replayRecords } from "@effectmq/storage/shards/replayShard"
import type { ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { Departure, Handover } from "../ShardGroupsPort.js"
import { Wakeup } from "../Wakeup.js"

const shardId: ShardId = { tenant: defaultTenant, topic: "__effectmq_handover", partition: 0 }
const shardOptions: ShardOptions = { durability: "os", cleanup: "delete" }
/** Its value is the epoch of the activation that wrote it. */
const endMark = "end"
const batchBytes = 512 * 1024
const lookMs = 4

/** Makes `Departure.until`. It uses the host's timers, because a test clock must not hold up a stop. */
export const makeUntil = (totalMsMax: number, mayWait: () => boolean): Departure["until"] => {
  let waitedMs = 0
  return (holds) =>
    Effect.gen(function* () {
      while (!holds() && waitedMs < totalMsMax && mayWait()) {
        const fromMs = performance.now()
        yield* new Wakeup().sleep(lookMs)
        waitedMs += performance.now() - fromMs
      }
    })
}

export class GroupHandover implements Handover {
  /** False once it is known that the previous activation has handed nothing over. */
  mayHaveReceived = true
  private engine: ShardEngineService | undefined
  private recordsByName = new Map<string, Array<Buffer>>()
  private readonly steps: Array<(departure: Departure) => Effect.Effect<void>> = []
  private readonly batches: Array<Buffer> = []
  private builder: RecordBatchBuilder | undefined

  constructor(private readonly group: { readonly epoch: number; readonly isOver: boolean }) {}

  take(name: string): ReadonlyArray<Buffer> {
    const records = this.recordsByName.get(name) ?? []
    this.recordsByName.delete(name)
    return records
  }

  onDeparture(step: (departure: Departure) => Effect.Effect<void>): void {
    this.steps.unshift(step)
  }

  receive(engines: ReadonlyArray<ShardEngineService>): Effect.Effect<void, unknown> {
    return Effect.gen({ self: this }, function* () {
      const engine = (this.engine = engines.find(({ name }) => name === "memory"))
      if (engine !== undefined && (yield* engine.list).some(({ topic }) => topic === shardId.topic)) {
        const found = new Map<string, Array<Buffer>>()
        yield* replayRecords(yield* engine.open(shardId, shardOptions), ({ key, value }) => {
          const records = found.get(String(key)) ?? []
          found.set(String(key), records)
          if (value !== undefined) records.push(Buffer.from(value))
        })
        yield* engine.remove(shardId)
        // The records are outdated if the group may have been served in an epoch between the two.
        if (Number(found.get(endMark)?.toString()) >= this.group.epoch - 1) this.recordsByName = found
      }
      this.mayHaveReceived = this.recordsByName.size > 0
    })
  }

  depart(given: Omit<Departure, "save">): Effect.Effect<void> {
    const departure: Departure = {
      ...given,
      nextEpoch: this.engine === undefined ? undefined : given.nextEpoch,
      save: (name, record) => this.save(name, record)
    }
    return Effect.forEach(this.steps.splice(0), (step) => step(departure), { discard: true })
  }

  /** Runs after the controllers have closed. */
  readonly store: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { batches, builder, engine, group } = this
    if (builder === undefined || engine === undefined || group.isOver) return
    this.save(endMark, Buffer.from(String(group.epoch)))
    const shard = yield* engine.open(shardId, shardOptions)
    yield* forEachInSteps("cluster.group-handover", [...batches.splice(0), builder.finish()], (batch) =>
      awaitCallback<void, StorageError>((resume) => {
        shard.append(batch, (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
      })
    )
  }).pipe(Effect.catch(({ message }) => Effect.logWarning(`a shard group cannot hand over its clients: ${message}`)))

  private save(name: string, record: Uint8Array): void {
    const builder = (this.builder ??= new RecordBatchBuilder())
    if (builder.count > 0 && builder.sizeBytes + record.length > batchBytes) this.batches.push(builder.finish())
    builder.append(Date.now(), name, record)
  }
}
