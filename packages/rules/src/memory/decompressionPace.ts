/**
 * Makes rules and connectors decompress large batches in turns, and at the pace of background work.
 *
 * Such a batch leaves much garbage before any request is made, so the pace of the requests alone does not limit the collections.
 */
import { FairQueue, type Requester } from "@effectmq/runtime/scheduler/FairQueue"
import { unpackedBytesMax } from "@effectmq/storage/DecompressBatch"
import { type Budget, perBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"

const smallBatchBytes = 512 * 1024
/** The records are decompressed, and then joined with the header of their batch. */
const copies = 2
/** The estimate falls slowly, so that small batches between large ones do not switch the pace off. */
const decay = 3 / 4

/** The size of a batch is not known before it is decompressed, so it is estimated from the job's latest batches. */
const expectedBytesByJob = new WeakMap<Requester, number>()
const turnsOf = perBudget(({ of }) => new FairQueue({ runningMax: () => of.decompression.countOf(copies * unpackedBytesMax) }))

/** Returns a wrapper for the decompressions of one reader. After a wait, it calls `noteWait` with the duration in milliseconds. */
export const decompressionPace =
  (job: Requester & { readonly host: { readonly budget: Budget } }, noteWait: (ms: number) => void) =>
  <E>(decompression: Effect.Effect<Uint8Array, E>): Effect.Effect<Uint8Array, E> =>
    Effect.suspend(() => {
      const { budget } = job.host
      const counted = Effect.map(decompression, (bytes) => {
        const { length } = bytes
        expectedBytesByJob.set(job, Math.max(length, decay * (expectedBytesByJob.get(job) ?? 0)))
        if (length > smallBatchBytes) budget.background.take(copies * length)
        return bytes
      })
      const isSmall = (expectedBytesByJob.get(job) ?? Number.POSITIVE_INFINITY) <= smallBatchBytes
      if (isSmall) return counted
      const fromMs = performance.now()
      const untilPaceAllows = Effect.callback<void>((resume) => budget.background.run(() => resume(Effect.void)))
      const waited = Effect.map(untilPaceAllows, () => noteWait(performance.now() - fromMs))
      return turnsOf(budget).run(Effect.andThen(waited, counted), job)
    })
