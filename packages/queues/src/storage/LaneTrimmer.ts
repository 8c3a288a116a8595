/**
 * Decides when a lane's shard lets go of settled messages. It trims those at the beginning, and drops those behind a message that stays.
 */
import type { DestinationSources } from "@effectmq/eventsource/deduplication/DestinationSources"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { SettledOffsets } from "../core/SettledOffsets.js"
import { partsMax } from "./SplitMessage.js"

/** Settled messages at the beginning that are worth a trim. */
const trimOffsets = 4096
/** Bytes of settled bodies that are worth a trim, however few the messages. */
const trimBytes = 4 * 1024 * 1024
/** Settled messages behind one that stays that are worth a look at what can go. */
const dropOffsets = 65_536
/** The same in bytes of their bodies. */
const dropBytes = 16 * 1024 * 1024
/** Where more messages stay, only whole pages of the ledger between them are looked at. */
const stayingMax = 4096

export interface TrimmedLane {
  readonly shard: Shard | undefined
  readonly settled: SettledOffsets
  readonly destination: DestinationSources | undefined
  readonly splitEnd: number
  readonly unsettledBytes: number
}

export class LaneTrimmer {
  /** Settled messages behind one that stays, when the shard was last told. */
  private droppedCount = 0
  /** Of bodies that were settled since then. */
  private undroppedBytes = 0
  /** Of bodies that were settled since the last trim. */
  private settledBytes = 0

  constructor(private readonly lane: TrimmedLane) {}

  /** Counts the bytes of bodies that have been settled. */
  add(bytes: number): void {
    this.settledBytes += bytes
    this.undroppedBytes += bytes
  }

  /** An estimate of the shard's size after a trim. It is never less than the bodies that wait. */
  liveBytes(): number {
    const { settled, shard, unsettledBytes } = this.lane
    if (shard === undefined) return 0
    const [start, end] = [shard.startOffset(), shard.endOffset()]
    if (settled.lowest >= end) return 0
    return Math.max(unsettledBytes, (shard.sizeBytes() * (end - Math.max(start, settled.lowest))) / (end - start))
  }

  /** Whether enough is settled at the beginning to let go of it. */
  wantsTrim(): boolean {
    const { settled, shard } = this.lane
    const count = shard === undefined ? 0 : settled.lowest - shard.startOffset()
    return count >= trimOffsets || (count > 0 && this.settledBytes >= trimBytes)
  }

  /** How to let go of what is settled behind a message that stays; undefined while it is too little. Call it once the ledger is stored. */
  takeDrop(): (() => void) | undefined {
    const { settled, shard } = this.lane
    if (settled.aboveCount < this.droppedCount) this.droppedCount = settled.aboveCount
    if (shard?.drop === undefined) return undefined
    if (settled.aboveCount < this.droppedCount + dropOffsets && this.undroppedBytes < dropBytes) return undefined
    this.droppedCount = settled.aboveCount
    this.undroppedBytes = 0
    const runs = settled.outstandingCount <= stayingMax ? settled.settledRuns() : settled.wholeRuns()
    const committed = shard.committedOffset()
    return () => {
      this.lane.destination?.flush()
      for (const [first, to] of runs) {
        // The message before the run may have its later parts in it.
        const from = Math.max(first, Math.min(first + partsMax, this.lane.splitEnd))
        if (from < Math.min(to, committed)) shard.drop?.(from, Math.min(to, committed))
      }
    }
  }

  /** Lets go of what is settled at the beginning. */
  get trim(): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      const { settled, shard } = this.lane
      const to = Math.min(settled.lowest, shard?.committedOffset() ?? 0)
      if (to === settled.lowest) this.settledBytes = 0
      this.lane.destination?.flush()
      return shard === undefined || to <= shard.startOffset() ? Effect.void : shard.trim(to)
    })
  }
}
