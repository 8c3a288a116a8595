/**
 * The forks of a shard group's partitions, in the compacted shard `__effectmq_forks`. That shard is created with its first row.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { jsonCodec } from "@effectmq/eventsource/tables/StateCodec"
import type { StateTable } from "@effectmq/eventsource/tables/StateTable"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { PartitionForks } from "@effectmq/schemas/state/PartitionForks"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import { openGroupTable } from "../engines/openGroupTable.js"

const forksId: ShardId = { tenant: "default", topic: "__effectmq_forks", partition: 0 }
const codec = jsonCodec(() => PartitionForks)

export class ForkTable {
  private opened: { readonly table: StateTable<PartitionForks>; readonly byKey: Map<string, PartitionForks> } | undefined
  private isLoaded = false
  private readonly oneAtATime = inTurns(1)

  constructor(
    private readonly engine: ShardEngineService,
    private readonly groupId?: number
  ) {}

  /** Must succeed before the rows are read. */
  load(): Effect.Effect<void, StorageError> {
    if (this.isLoaded) return Effect.void
    const loadOnce = Effect.gen({ self: this }, function* () {
      if (this.isLoaded) return
      const ids = yield* this.engine.list
      if (ids.some(({ tenant, topic }) => topic === forksId.topic && tenant === forksId.tenant)) yield* this.open()
      this.isLoaded = true
    })
    return this.oneAtATime(loadOnce)
  }

  get(key: string): PartitionForks | undefined {
    return this.opened?.byKey.get(key)
  }

  /** Succeeds once the row is durable. undefined removes it. */
  store(key: string, row: PartitionForks | undefined): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      if (row === undefined && this.get(key) === undefined) return
      const { table } = this.opened ?? (yield* this.oneAtATime(this.open()))
      yield* awaitCallback<void, StorageError>((resume) =>
        table.set(key, row, (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
      )
    })
  }

  isEmpty(): boolean {
    return (this.opened?.byKey.size ?? 0) === 0
  }

  /** Removes a row in the background. */
  remove(key: string): void {
    if (this.get(key) !== undefined) this.opened?.table.set(key, undefined)
  }

  keys(): Iterable<string> {
    return this.opened?.byKey.keys() ?? []
  }

  private open() {
    return Effect.gen({ self: this }, function* () {
      this.opened ??= yield* Effect.mapError(
        openGroupTable(this.engine, forksId, codec, {
          groupId: this.groupId,
          part: "histories",
          subject: "the table of partition histories"
        }),
        (error) => ("reason" in error ? error : definiteError({ reason: "io", message: `${forksId.topic} cannot be read` }))
      )
      return this.opened
    })
  }
}
