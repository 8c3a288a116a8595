/**
 * The file engine's part in the `DiskReserve`: it tells the reserve what the log has yet to write, and frees space early when there is little.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { type DiskUser, inFlightBytesFor, type Reserve } from "../../disk/DiskReserve.js"
import type { EngineSpace } from "../../ShardEngine.js"
import type { FileLog } from "./FileLog.js"
import { isNoSpace } from "../../disk/StorageFailure.js"

/** A search for trimmed segments among more shards than this is skipped while no shard is trimmed, but only so many times in a row. */
const unskippedShardsMax = 1000
const skipsMax = 60

class LogSpace implements DiskUser, EngineSpace {
  #tailBytes = 0
  #isFlushing = false
  /** The count of cleanings at the beginning of the last search, if that search has found nothing to do. */
  #searchedCount: number | undefined
  #skips = 0

  constructor(
    private readonly log: FileLog,
    private readonly reserve: Reserve
  ) {}

  roomBytes(): number {
    return this.reserve.roomBytes
  }

  isExhausted(): boolean {
    return this.reserve.isExhausted
  }

  expectRemoval(): void {
    this.log.files.isRemovalExpected = true
  }

  makeRoomForRemoval(): Promise<void> {
    this.log.files.mayMakeTinyFile = true
    return this.log.resume()
  }

  prepareTrims(isChosen: (id: ShardId) => boolean): ReadonlyArray<{ readonly id: ShardId; readonly trim: () => void }> {
    return [...this.log.shardsByNumber.values()]
      .filter(({ id }) => isChosen(id))
      .map((shard) => {
        const { committed, id } = shard
        const trim = () => {
          shard.isAbandoned = true
          shard.moveStart(committed)
        }
        return { id, trim }
      })
  }

  owedBytes(): number {
    this.#tailBytes = this.log.tails.sizeBytes
    return this.#tailBytes + this.log.files.owedBytes
  }

  /** Tails are an estimate, since their large batches are on the disk already, and other processes on this disk cannot see them. */
  measured(): void {
    const { isExhausted, roomBytes } = this.reserve
    // A checkpoint would leave the carried tails where they are.
    const unwrittenBytes = this.#tailBytes - (this.log.carried.file?.sizeBytes ?? 0)
    if (this.#isFlushing || isExhausted || unwrittenBytes <= inFlightBytesFor(roomBytes)) return
    this.#isFlushing = true
    setImmediate(() => void this.log.checkpoint().then(() => (this.#isFlushing = false)))
  }

  /** An active segment normally stays until it is full, even if all its records are trimmed, as they are after a queue was purged. */
  async dropTrimmedSegments(): Promise<void> {
    const { log } = this
    if (!this.reserve.isLow()) return
    const isUnchanged = log.shardsByNumber.size > unskippedShardsMax && this.#searchedCount === log.cleanings.count
    if (isUnchanged && ++this.#skips <= skipsMax) return
    this.#searchedCount = log.cleanings.count
    this.#skips = 0
    for (const shard of [...log.shardsByNumber.values()]) {
      if (log.wal.error !== undefined && log.wal.error.reason !== "full") return
      const active = shard.segments.at(-1)
      if (active === undefined || active.sealed || active.endOffset > shard.start) continue
      this.#searchedCount = undefined
      await log.seal(active).catch((error) => (isNoSpace(error) ? undefined : log.wal.fence(error)))
      if (!shard.removed) shard.trimNow(shard.start)
    }
  }
}

export const watchSpace = (log: FileLog, reserve: Reserve): Effect.Effect<EngineSpace, never, Scope> =>
  Effect.gen(function* () {
    const space = new LogSpace(log, reserve)
    const leave = reserve.add(space)
    yield* Effect.addFinalizer(() => Effect.sync(leave))
    const drop = Effect.promise(() => log.inCleaningTurn(() => space.dropTrimmedSegments()))
    yield* drop.pipe(Effect.delay(1000), Effect.forever, Effect.forkScoped)
    return space
  })
