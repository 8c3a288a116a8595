/**
 * Replaces consecutive runs of a shard with segments of its own. Merging, compaction and key rotation all use it.
 */
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import * as Effect from "effect/Effect"
import type { CompactionPass } from "../../../compaction/CompactionPass.js"
import { segmentBytesOf } from "./MergePlan.js"
import type { ObjectLog } from "../ObjectLog.js"
import { objectKey } from "../../../objects/ObjectNames.js"
import type { ObjectShard } from "../ObjectShard.js"
import type { Run } from "../../../objects/Run.js"
import { bytesOf, SegmentBuilder } from "../../../objects/Segment.js"

/** A segment up to this size is uploaded by one request. An upload in parts takes at least four. */
const onePutBytes = 17 * 1024 * 1024

export type BatchVisitor = (batch: Uint8Array) => Promise<void> | undefined | void

/** Visits the batches of the sources in order, and waits for the visitor where it returns a promise. */
export type BatchSource = (visit: BatchVisitor) => Promise<void>

export type BatchFilter = Pick<CompactionPass, "endOffset" | "filter">

/** Stores the batches, or those that `pass` keeps. Returns false if the shard was removed or changed its log meanwhile. */
export const writeSegments = async (
  log: ObjectLog,
  shard: ObjectShard,
  sources: ReadonlyArray<Run>,
  batches: BatchSource,
  pass?: BatchFilter
): Promise<boolean> => {
  const { calls } = log
  const logName = shard.manifest.log
  const segmentBytes = segmentBytesOf(shard.options, log.options())
  const startOffset = shard.startOffset()
  const outputs: Array<Run> = []
  let builder = new SegmentBuilder()
  const upload = async () => {
    if (builder.sizeBytes === 0) return
    const { pieces, run } = builder.finish(`${logName}.${log.nextObjectNumber()}`)
    builder = new SegmentBuilder()
    outputs.push(run)
    const key = objectKey(shard.id, run.object)
    const sizeBytes = run.end + run.indexBytes
    const read = (start: number, end: number) => Effect.sync(() => bytesOf(pieces, start, end))
    await calls.run(
      sizeBytes <= onePutBytes
        ? calls.store.put(key, bytesOf(pieces, 0, sizeBytes))
        : calls.store.putLarge(key, { sizeBytes, read })
    )
  }
  const add = (kept: Uint8Array | undefined) => {
    if (kept === undefined) return undefined
    const uploading = builder.sizeBytes > 0 && builder.sizeBytes + kept.length > segmentBytes ? upload() : undefined
    builder.add(kept)
    return uploading
  }
  try {
    await batches((batch) => {
      if (batchEndOffset(batch) <= startOffset) return undefined
      return pass === undefined ? add(batch) : pass.filter(batch).then(add)
    })
    await upload()
  } catch (error) {
    log.release(shard, outputs)
    throw error
  }
  return log.replace(shard, { logName, sources, outputs, cleanEnd: pass?.endOffset })
}
