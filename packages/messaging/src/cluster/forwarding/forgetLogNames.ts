/**
 * For a node that is restored from a backup, before it starts.
 *
 * Other nodes remember how far they have read its MQTT logs, and take what comes with a lower offset for a duplicate. A restored log may be
 * shorter than what they have read, so new messages would be dropped. A log without a name gets a new one (`PeerStore`), and they count anew.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { peersTopic } from "../PeerStore.js"

export const forgetLogNames = (engine: ShardEngineService): Effect.Effect<void, StorageError> =>
  Effect.gen(function* () {
    const ids = yield* engine.list
    // Replicated shards are written only through their journal. Their group has a new history, which renames the log too.
    if (ids.some(({ topic }) => topic === "__effectmq-journal")) return
    for (const id of ids) {
      if (id.topic !== peersTopic) continue
      const shard = yield* engine.open(id, { durability: "fsync", cleanup: "compact" })
      const builder = new RecordBatchBuilder()
      builder.append(0, "log", undefined)
      yield* awaitCallback<void, StorageError>((resume) => {
        shard.append(builder.finish(), (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
      })
    }
  })
