/**
 * Batch builders that no lane is using. A lane borrows one for each batch, so that all queues reuse a few slabs.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"

const slabBytes = 4096
/** Enough for a fan-out to a thousand queues. */
const sparesMax = 1024

const spares: Array<RecordBatchBuilder> = []

export const borrowBuilder = (): RecordBatchBuilder => spares.pop() ?? new RecordBatchBuilder({ sizeBytes: slabBytes })

/** Finishes the batch, and takes its builder back. */
export const finishBorrowed = (builder: RecordBatchBuilder): Buffer => {
  const batch = builder.finish()
  if (spares.length < sparesMax) spares.push(builder)
  return batch
}
