/**
 * Makes rules and connectors decompress large batches one at a time, and at the pace of background work, while memory is scarce.
 *
 * Such a batch leaves much garbage before any request is made, so the pace of the requests alone does not limit the collections.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import * as Effect from "effect/Effect"

const smallBatchBytes = 512 * 1024
/** The records are decompressed, and then joined with the header of their batch. */
const copies = 2

/** The size of a batch is not known before it is decompressed, so the job's latest batch serves as an estimate. */
const jobsWithSmallBatches = new WeakSet<object>()
const turns = Effect.unsafeMakeSemaphore(1)

const untilPaceAllows = Effect.async<void>((resume) => processMemory.whenBackgroundMayRun(() => resume(Effect.void)))

export const decompressionPace =
  (job: object) =>
  <E>(decompression: Effect.Effect<Uint8Array, E>): Effect.Effect<Uint8Array, E> =>
    Effect.suspend(() => {
      const counted = Effect.tap(decompression, ({ length }) => {
        if (length <= smallBatchBytes) jobsWithSmallBatches.add(job)
        else {
          jobsWithSmallBatches.delete(job)
          processMemory.backgroundBytes -= copies * length
        }
      })
      const isPaced = processMemory.isScarce && !jobsWithSmallBatches.has(job)
      return isPaced ? turns.withPermits(1)(Effect.zipRight(untilPaceAllows, counted)) : counted
    })
