/**
 * Batch builders that no lane is using. A lane borrows one for each batch, so an idle queue keeps no buffer.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"

const slabBytes = 4096
/** Enough for a fan-out to a thousand queues. */
const sparesMax = 1024
/** A builder keeps a larger slab after a larger batch, so fewer of those are kept. */
const largeSparesMax = 16

const spares: Array<RecordBatchBuilder> = []

export const borrowBuilder = (): RecordBatchBuilder => spares.pop() ?? new RecordBatchBuilder({ sizeBytes: slabBytes })

/** Finishes the batch, and takes its builder back. */
export const finishBorrowed = (builder: RecordBatchBuilder): Buffer => {
  const batch = builder.finish()
  if (spares.length < (batch.length <= slabBytes ? sparesMax : largeSparesMax)) spares.push(builder)
  return batch
}
