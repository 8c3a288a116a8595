/**
 * The keys of a chunk, batch by batch. A reader's filter is asked only about the batches that its read gets to, and about each key once: a
 * chunk may hold tens of thousands of keys.
 */
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import type { KeyFilter } from "../../../shards/BatchTail.js"
import { type ChunkBatch, type ChunkDetails, keysPerTurn } from "./SegmentIndex.js"

const verdict = { unknown: 0, passes: 1, fails: 2 } as const

/** By ordinal, the places of its keys in `details.keys`; undefined where they cannot be read. */
type KeysOfBatches = ReadonlyArray<ReadonlyArray<number> | undefined>

const keysByDetails = new WeakMap<ChunkDetails, KeysOfBatches>()

const keysOfBatches = (details: ChunkDetails): KeysOfBatches => {
  const known = keysByDetails.get(details)
  if (known !== undefined) return known
  const found = details.batches.map((): Array<number> | undefined => [])
  for (const ordinal of details.unreadable) found[ordinal] = undefined
  details.keys.forEach(({ ordinals }, index) => {
    for (const ordinal of ordinals) found[ordinal]?.push(index)
  })
  keysByDetails.set(details, found)
  return found
}

/** The batches from an offset on that have a key that passes, or keys that cannot be read; at least one where there is one. */
export const matchingBatches = async (
  details: ChunkDetails,
  from: number,
  bytesMax: number,
  filter: KeyFilter
): Promise<Array<ChunkBatch>> => {
  const { batches, keys } = details
  if (keys.length > keysPerTurn) await untilNextTurnOf("storage.batch-keys")
  const keysOf = keysOfBatches(details)
  const verdicts = new Uint8Array(keys.length)
  let seen = 0
  const passes = (index: number): boolean => {
    seen++
    if (verdicts[index] === verdict.unknown) verdicts[index] = filter(keys[index].key) ? verdict.passes : verdict.fails
    return verdicts[index] === verdict.passes
  }
  const matching: Array<ChunkBatch> = []
  let bytes = 0
  for (let ordinal = 0; ordinal < batches.length; ordinal++) {
    const batch = batches[ordinal]
    if (batch.endOffset <= from) continue
    if (matching.length > 0 && bytes + batch.sizeBytes > bytesMax) break
    if (seen >= keysPerTurn) {
      seen = 0
      await untilNextTurnOf("storage.batch-keys")
    }
    if (keysOf[ordinal]?.some(passes) === false) continue
    matching.push(batch)
    bytes += batch.sizeBytes
  }
  return matching
}
