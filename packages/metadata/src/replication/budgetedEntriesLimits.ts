/**
 * The limits of a node's recent entries. Large definitions stay in them after they are deleted, so a small node keeps fewer bytes.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { type RecentEntriesLimits, recentEntriesLimits } from "../core/log/RecentEntries.js"

export const budgetedEntriesLimits: RecentEntriesLimits = {
  entriesMax: recentEntriesLimits.entriesMax,
  get bytesMax() {
    return processMemory.capped(recentEntriesLimits.bytesMax, 1 / 16)
  }
}
