/**
 * Opens a table that a shard group keeps about its own shards. If the table is damaged, it is emptied, so that the shards stay available.
 */
import type { StateCodec } from "@effectmq/eventsource/StateCodec"
import { StateTable } from "@effectmq/eventsource/StateTable"
import type { WriterTime } from "@effectmq/eventsource/StateWriter"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { agreedNowMs } from "@effectmq/schemas/time/NodeClock"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"

const time: WriterTime = {
  nowMs: agreedNowMs,
  afterTick: (task) => setImmediate(task),
  after: (delayMs, task) => setTimeout(task, delayMs)
}

export const openGroupTable = <V>(engine: ShardEngineService, id: ShardId, codec: StateCodec<V>, damageWarning: string) => {
  const read = Effect.gen(function* () {
    const shard = yield* engine.open(id, { durability: "fsync", cleanup: "compact" })
    const byKey = new Map<string, V>()
    const table = new StateTable(shard, time, codec, byKey)
    yield* table.replay()
    return { table, byKey }
  })
  return Effect.catchIf(
    read,
    (error) => error._tag === "StorageError" && error.reason === "corrupt",
    ({ message }) =>
      Effect.logWarning(`${damageWarning}: ${message}`).pipe(Effect.zipRight(engine.remove(id)), Effect.zipRight(read))
  )
}
