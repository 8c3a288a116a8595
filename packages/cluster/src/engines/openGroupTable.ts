/**
 * Opens a table that a shard group keeps about its own shards.
 *
 * A damaged table stays closed until it is repaired or the operator gives it up. Nothing else has its content, and its removal would go
 * through the journal, which also removes the sound copies on the other replicas.
 */
import type { StateCodec } from "@effectmq/eventsource/tables/StateCodec"
import { StateTable } from "@effectmq/eventsource/tables/StateTable"
import type { WriterTime } from "@effectmq/eventsource/tables/StateWriter"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { type DamagedState, refusalToDiscard } from "@effectmq/storage/engines/file/recovery/DamagedFiles"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"

const time: WriterTime = {
  nowMs: agreedNowMs,
  afterTick: (task) => setImmediate(task),
  after: (delayMs, task) => setTimeout(task, delayMs)
}

export const openGroupTable = <V>(engine: ShardEngineService, id: ShardId, codec: StateCodec<V>, state: DamagedState) => {
  const read = Effect.gen(function* () {
    const shard = yield* engine.open(id, { durability: "fsync", cleanup: "compact" })
    const byKey = new Map<string, V>()
    const table = new StateTable(shard, time, codec, byKey)
    yield* table.replay()
    return { table, byKey }
  })
  return Effect.catchTag(read, "StorageError", (error) => {
    const refusal = error.reason === "corrupt" ? refusalToDiscard(engine, state, error) : error
    if (refusal !== undefined) return Effect.fail(refusal)
    const warning = Effect.logWarning(`${state.subject} is damaged, and is discarded on request: ${error.message}`)
    return warning.pipe(Effect.andThen(engine.remove(id)), Effect.andThen(read))
  })
}
