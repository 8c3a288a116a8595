/**
 * Makes rules and connectors decompress large batches one at a time, and at the pace of background work, while memory is scarce.
 *
 * Such a batch leaves much garbage before any request is made, so the pace of the requests alone does not limit the collections.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { FairQueue, type Requester } from "@effectmq/runtime/scheduler/FairQueue"
import * as Effect from "effect/Effect"

const smallBatchBytes = 512 * 1024
/** The records are decompressed, and then joined with the header of their batch. */
const copies = 2
/** The estimate falls slowly, so that small batches between large ones do not switch the pace off. */
const decay = 3 / 4

/** The size of a batch is not known before it is decompressed, so it is estimated from the job's latest batches. */
const expectedBytesByJob = new WeakMap<Requester, number>()
const turns = new FairQueue({ runningMax: 1 })

const untilPaceAllows = Effect.callback<void>((resume) => processMemory.whenBackgroundMayRun(() => resume(Effect.void)))

/** Returns a wrapper for the decompressions of one reader. After a wait, it calls `noteWait` with the duration in milliseconds. */
export const decompressionPace =
  (job: Requester, noteWait: (ms: number) => void) =>
  <E>(decompression: Effect.Effect<Uint8Array, E>): Effect.Effect<Uint8Array, E> =>
    Effect.suspend(() => {
      const counted = Effect.map(decompression, (bytes) => {
        const { length } = bytes
        expectedBytesByJob.set(job, Math.max(length, decay * (expectedBytesByJob.get(job) ?? 0)))
        if (length > smallBatchBytes) processMemory.backgroundBytes -= copies * length
        return bytes
      })
      const isSmall = (expectedBytesByJob.get(job) ?? Number.POSITIVE_INFINITY) <= smallBatchBytes
      if (isSmall || !processMemory.isScarce) return counted
      const fromMs = performance.now()
      const waited = Effect.map(untilPaceAllows, () => noteWait(performance.now() - fromMs))
      return turns.run(Effect.andThen(waited, counted), job)
    })
