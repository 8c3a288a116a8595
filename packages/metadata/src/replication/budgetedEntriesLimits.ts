/**
 * The limits of a node's recent entries. Large definitions stay in them after they are deleted, so a small node keeps fewer bytes.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { type RecentEntriesLimits, recentEntriesLimits } from "../core/log/RecentEntries.js"

export const budgetedEntriesLimits = ({ of }: Budget): RecentEntriesLimits => ({
  entriesMax: recentEntriesLimits.entriesMax,
  get bytesMax() {
    return of.metadataTail.capped(recentEntriesLimits.bytesMax)
  }
})
