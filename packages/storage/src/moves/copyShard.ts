/**
 * Copies batches from one shard to another, offsets and all. A copy that was broken off goes on where the other shard ends.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { denseBatches } from "../batches/denseBatches.js"
import * as Effect from "effect/Effect"
import type { AppendCallback, Shard } from "../Shard.js"
import { appendStored } from "../shards/appendStored.js"
import type { OffsetOutOfRange, StorageError } from "../StorageError.js"
import { definiteError } from "../WriteOutcome.js"

/** Each piece waits for its engine: an object store takes as long for little as for this. */
const readBytesMax = 8 * 1024 * 1024
/** Appends all, in order; stops at the first that is refused. */
const appendAll = (shard: Shard, batches: ReadonlyArray<Buffer>): Effect.Effect<void, StorageError> =>
  awaitCallback((resume) => {
    let waiting = 1
    let failure: StorageError | undefined
    const done: AppendCallback = (error) => {
      failure ??= error
      if (--waiting === 0) resume(failure === undefined ? Effect.void : Effect.fail(failure))
    }
    for (const batch of batches) {
      waiting++
      const offset = appendStored(shard, batch, done)
      if (offset < 0) break
    }
    done(undefined, 0)
  })

/** Copies what `source` has committed by now past the end of `target`; answers the bytes that it came to. */
export const copyCommitted = (source: Shard, target: Shard): Effect.Effect<number, StorageError | OffsetOutOfRange> =>
  Effect.gen(function* () {
    const limit = source.committedOffset()
    let bytes = 0
    while (target.endOffset() < limit) {
      const from = Math.max(target.endOffset(), source.startOffset())
      const { batches, nextOffset } = yield* source.read(from, { bytesMax: readBytesMax })
      const whole = denseBatches(batches, target.endOffset(), nextOffset)
      const before = target.endOffset()
      yield* appendAll(target, whole)
      if (target.endOffset() <= before) {
        const message = `a copy of ${source.id.topic} does not go on at offset ${before}`
        return yield* Effect.fail(definiteError({ reason: "io", message }))
      }
      for (const batch of whole) bytes += batch.length
    }
    return bytes
  })
