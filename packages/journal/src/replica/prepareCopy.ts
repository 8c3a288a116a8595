/**
 * Prepares the shards of a replica for a copy from the owner. Shards that the copy can continue are kept, and the others are replaced.
 */
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { ShardState } from "@effectmq/schemas/journal/JournalMessage"
import { denseBatches } from "@effectmq/storage/batches/denseBatches"
import { compacts } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { Writes } from "../storageCalls.js"
import { type HeldShard, isOpen, type OpenShard } from "./ShardOpenings.js"
import { neverBorn, type ShardSet, smallBatchBytes } from "./ShardSet.js"
import { textOfOptions } from "./sharedOptions.js"

type CopyTarget = Pick<ShardSet, "held" | "openings" | "put" | "removeAll" | "run" | "storedKeys">

/** The shortest that an engine has by default. */
const tombstoneRetentionMs = 5 * 60_000
const probesAtOnce = 16

/**
 * Keeps what can be continued to these shards, and returns where each ends. `behindMs`: how old this copy is. If the owner may have compacted away
 * tombstones since, continuing would keep deleted keys.
 */
export const prepareCopy = async (
  set: CopyTarget,
  wanted: ReadonlyArray<ShardState>,
  behindMs: number
): Promise<ReadonlyArray<number>> => {
  await set.openings.openAll()
  const kept = new Set<string>()
  const steps = new Steps("journal.shard-set")
  for (const { born, end, key, options } of wanted) {
    if (steps.isDue()) await steps.pause()
    const held = set.held.get(key) as OpenShard | undefined
    const isOld = compacts(options.cleanup) && behindMs > (options.tombstoneRetentionMs ?? tombstoneRetentionMs) / 2
    if (held?.born === born && !(isOld && held.shard.endOffset() < end)) kept.add(key)
  }
  await set.removeAll((await set.storedKeys()).filter((key) => !kept.has(key)))
  const writes = new Writes()
  for (const { born, key, options } of wanted) {
    if (steps.isDue()) await steps.pause()
    const held = set.held.get(key)
    if (held === undefined || textOfOptions(held.options) !== textOfOptions(options)) await set.put(writes, key, born, options)
  }
  await writes.settled().catch((error) => {
    // The catalog may lack them.
    for (const { key } of wanted) if (!kept.has(key)) set.held.delete(key)
    throw error
  })
  if (wanted.some(({ tiered }) => tiered !== undefined)) await skipTiered(set, wanted)
  return wanted.map(({ key }) => (set.held.get(key) as OpenShard).shard.endOffset())
}

/** Whether a copy of these shards would begin by removing a shard of some size. */
export const hasRecordsOutside = async (set: CopyTarget, wanted: ReadonlyArray<ShardState>): Promise<boolean> => {
  await set.openings.openAll()
  const steps = new Steps("journal.shard-set")
  const outside = new Set<HeldShard>()
  for (const held of set.held.values()) {
    if (isOpen(held) && held.shard.sizeBytes() > smallBatchBytes) outside.add(held)
    if (steps.isDue()) await steps.pause()
  }
  for (const { born, key } of outside.size > 0 ? wanted : []) {
    const held = set.held.get(key)
    if (held?.born === born) outside.delete(held)
    if (steps.isDue()) await steps.pause()
  }
  return outside.size > 0
}

/**
 * Moves the ends of the shards past the records that this replica can read from the shared tier. Their offsets are filled with empty
 * batches, which must never be read in their place. So a shard counts as damaged until those batches are trimmed.
 */
const skipTiered = async (set: CopyTarget, wanted: ReadonlyArray<ShardState>): Promise<void> => {
  const behind = wanted.flatMap(({ tiered, ...state }) => {
    const { shard } = set.held.get(state.key) as OpenShard
    return tiered !== undefined && shard.endOffset() < tiered.endOffset ? [{ ...state, shard, tiered }] : []
  })
  const adopted = await set.run(
    Effect.filter(behind, ({ shard, tiered }) => shard.canAdopt?.(tiered) ?? Effect.succeed(false), {
      concurrency: probesAtOnce
    })
  )
  const writes = new Writes()
  for (const { key, options } of adopted) await set.put(writes, key, neverBorn, options)
  await writes.settled()
  for (const { shard, tiered } of adopted)
    denseBatches([], shard.endOffset(), tiered.endOffset).every((batch) => writes.append(shard, batch))
  await writes.settled()
  for (const { shard, tiered } of adopted) writes.add(set.run(shard.trim(tiered.endOffset)))
  await writes.settled()
  for (const { born, key, options } of adopted) await set.put(writes, key, born, options)
  await writes.settled()
}
