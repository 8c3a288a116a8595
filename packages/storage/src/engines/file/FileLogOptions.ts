/**
 * What the file engine lets its composer choose, with the defaults, and how the bounds relate.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { thresholds } from "@effectmq/runtime/Thresholds"
import { join } from "node:path"

export interface FileLogHooks {
  readonly budget?: Budget
  readonly now: () => number
  /** A sync of the log took this long and made so many bytes durable. */
  readonly synced: (seconds: number, bytes: number) => void
  /** A batch became as durable as it asked to be so long after it was appended. */
  readonly appended: (seconds: number) => void
}

export interface FileLogOptions {
  /** Where everything lies. One process at a time. */
  readonly directory: string
  /**
   * The file that records how far the log was synced; `witness` in the directory. Outside the directory it also shows that the whole directory
   * was deleted, or replaced by an older copy.
   */
  readonly witnessPath: string
  /** Whether the engine starts although a segment is missing or too short, because another replica can repair it; false. */
  readonly toleratesDamagedSegments: boolean
  /**
   * A start with more segments looks only at the files of the broker's own state. The others are checked in the background, and a missing
   * or truncated one is then reported as damage instead of stopping the start. There is no limit by default.
   */
  readonly segmentsCheckedAtStartMax: number
  /** Size of one file of the write-ahead log; 64 MiB. */
  readonly walFileBytes: number
  /** Most files of the log; together with `walFileBytes` also about the most memory that tails take, apart from carried ones; 4. */
  readonly walFilesMax: number
  /** A group commit takes no more than this at once; 2 MiB. */
  readonly groupBytesMax: number
  /** Bytes that may wait to be written before appends are refused as `full`; 64 MiB. */
  readonly gatheredBytesMax: number
  /** Largest batch; 16 MiB. */
  readonly batchBytesMax: number
  /** A batch of this size or more is written once, to its segment, and the log only refers to it; 256 KiB. */
  readonly largeBatchBytes: number
  /** How late a sync may be for shards with durability `interval`; 100 ms. */
  readonly syncIntervalMs: number
  /** A segment that has grown to this is sealed; 128 MiB, and 32 MiB for shards with cleanup `compact`. */
  readonly segmentBytes: number
  readonly compactSegmentBytes: number
  /** How long compaction keeps the record that removes a key; 5 minutes. */
  readonly tombstoneRetentionMs: number
  /** A checkpoint that finds more short tails than this carries them in one shared file, instead of syncing a segment for each; 1,024. */
  readonly shortTailsMax: number
  /** Open files of segments, and tables of segments in memory, kept for the next use; 128 each. */
  readonly openFilesMax: number
  readonly tablesMax: number
}

export const fileLogDefaults: Omit<FileLogOptions, "directory" | "witnessPath"> = {
  toleratesDamagedSegments: false,
  segmentsCheckedAtStartMax: Number.POSITIVE_INFINITY,
  walFileBytes: 64 * 1024 * 1024,
  walFilesMax: 4,
  groupBytesMax: 2 * 1024 * 1024,
  gatheredBytesMax: 64 * 1024 * 1024,
  batchBytesMax: 16 * 1024 * 1024,
  largeBatchBytes: 256 * 1024,
  syncIntervalMs: 100,
  segmentBytes: 128 * 1024 * 1024,
  compactSegmentBytes: 32 * 1024 * 1024,
  tombstoneRetentionMs: 5 * 60 * 1000,
  get shortTailsMax() {
    return thresholds.shortTails
  },
  openFilesMax: 128,
  tablesMax: 128
}

/** The options with the defaults, and the bounds that depend on others drawn in. */
export const resolveFileLogOptions = (
  options: { readonly directory: string } & {
    readonly [K in keyof Omit<FileLogOptions, "directory">]?: FileLogOptions[K] | undefined
  }
): FileLogOptions => {
  const chosen = Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined))
  const { directory } = options
  const all: FileLogOptions = { ...fileLogDefaults, directory, witnessPath: join(directory, "witness"), ...chosen }
  if (all.walFileBytes < 4096 || all.walFileBytes >= 2 ** 31) throw new Error("walFileBytes is 4 KiB to 2 GiB")
  if (all.walFilesMax < 2) throw new Error("walFilesMax is at least 2")
  if (all.largeBatchBytes < 128) throw new Error("largeBatchBytes is at least 128")
  // A group, and an encrypted batch with its frame, fit into one file behind its header.
  const room = all.walFileBytes - 256
  return { ...all, groupBytesMax: Math.min(all.groupBytesMax, room), batchBytesMax: Math.min(all.batchBytesMax, room) }
}
