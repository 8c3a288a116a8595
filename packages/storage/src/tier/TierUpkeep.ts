/**
 * What goes on behind readers and writers: copies of what is closed go to the tier, local parts go after them, and old objects go for good.
 *
 * Each step is made known before it is done, so it can end anywhere: see `TierJournal`.
 */
import * as Scheduler from "effect/Scheduler"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import type { ObjectStoreError, ObjectStoreService } from "../ObjectStore.js"
import { retains } from "../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../StorageError.js"
import type { TierWriters } from "../ports/TierWriters.js"
import { copyMarkerName, writerOf } from "./writerMarks.js"
import { objectKey } from "../objects/ObjectNames.js"
import type { Run } from "../objects/Run.js"
import { bytesOf, type SegmentBuilder } from "../objects/Segment.js"
import { hasRetention } from "../shards/Retention.js"
import { gatherSegment } from "./gatherSegment.js"
import { forget, put, start, type TierJournal } from "./TierJournal.js"
import type { TieredShard } from "./TieredShard.js"
import { abandonedMs, cutOf, isRetainDue, localCutOf, mayNeedLocalCut, retainPauseMs, type TierLimits } from "./tierPolicy.js"

type Failure = StorageError | ObjectStoreError | OffsetOutOfRange

interface Leftover {
  readonly shard: string
  readonly object: string
}

interface Abandoned {
  readonly id: ShardId
  readonly object: string
  readonly sinceMs: number
}

/** The name of an object begins with the time at which its upload started. */
const uploadedAtMs = (object: string): number => Number.parseInt(object, 36) || 0

const sweptAtOnceMax = 1000

export class TierUpkeep {
  private made = 0
  /** Objects that nobody needs any more, by their keys. */
  private readonly left = new Map<string, Leftover>()
  /** Leftovers that this data directory has not written. The original of a copied directory may still need them. */
  private readonly inherited = new Map<string, Leftover>()
  /** Uploads that may still arrive, by their keys. The journal keeps their names until they have been deleted for the second time. */
  private readonly abandoned = new Map<string, Abandoned>()
  private hasWarnedOfInherited = false

  constructor(
    private readonly store: ObjectStoreService,
    private readonly journal: TierJournal,
    private readonly limits: () => TierLimits,
    private readonly now: () => number,
    private readonly writers: TierWriters | undefined
  ) {}

  /** Returns false only if `clean` would find nothing due. For a shard with nothing to copy, it restarts the wait, as `clean` would. */
  mayNeedCleaning(shard: TieredShard, isOn: boolean, limits: TierLimits, nowMs: number): boolean {
    const { local, options, runs } = shard
    const localStart = local.startOffset()
    const hasRecords = runs.length > 0 || localStart < local.committedOffset()
    const isRetained = (shard.isRetainedHere || runs.length > 0) && hasRetention(options)
    if (hasRecords && isRetained && isRetainDue(shard.retainAtMs, nowMs)) return true
    if (mayNeedLocalCut(runs, localStart, options, limits, nowMs)) return true
    if (!isOn) return false
    if (runs.length > 0 && this.isOvertaken(shard)) return true
    if (Math.max(shard.tieredEndOffset(), localStart) < local.committedOffset())
      return nowMs - shard.pendingSinceMs >= limits.afterMs || shard.pendingBytes >= limits.objectBytes
    shard.pendingBytes = 0
    shard.pendingSinceMs = nowMs
    return false
  }

  /** One pass over a shard; `all`: also of what would not be worth it yet. */
  clean(shard: TieredShard, isOn: boolean, which: "due" | "all"): Effect.Effect<void, Failure> {
    return Effect.gen({ self: this }, function* () {
      // Before the copy, which fails while the tier is away.
      if (shard.isRetainedHere || shard.runs.length > 0) yield* this.retain(shard, which)
      // A copy stays on the disk until the next pass. Kafka's producer state gets a snapshot meanwhile, so that a restart does not need the tier.
      if (shard.runs.length > 0) yield* this.trimLocal(shard)
      while (isOn && !shard.removed && (yield* this.copy(shard, which)));
      if (which === "all" && shard.runs.length > 0) yield* this.trimLocal(shard)
    }).pipe(
      // What was being copied has been trimmed: the next pass begins behind it.
      Effect.catchTag("OffsetOutOfRange", () => Effect.void)
    )
  }

  /** Copies the next part that is closed; false where there is none. */
  private copy(shard: TieredShard, which: "due" | "all"): Effect.Effect<boolean, Failure> {
    const { local } = shard
    return Effect.gen({ self: this }, function* () {
      const { afterMs, objectBytes } = this.limits()
      if (this.isOvertaken(shard)) yield* shard.trim(local.startOffset())
      const from = Math.max(shard.tieredEndOffset(), local.startOffset())
      if (from >= local.committedOffset()) {
        shard.pendingBytes = 0
        shard.pendingSinceMs = this.now()
        return false
      }
      const isOld = which === "all" || this.now() - shard.pendingSinceMs >= afterMs
      if (!isOld && shard.pendingBytes < objectBytes) return false
      const builder = yield* gatherSegment(local, { from, bytesMax: objectBytes })
      if (builder.sizeBytes < objectBytes && !isOld) {
        // Now it is known exactly.
        shard.pendingBytes = builder.sizeBytes
        return false
      }
      if (builder.sizeBytes === 0) return false
      yield* this.storeSegment(shard, builder, from)
      shard.pendingBytes = Math.max(0, shard.pendingBytes - builder.sizeBytes)
      shard.pendingSinceMs = this.now()
      return true
    })
  }

  /** Stores an object that the journal knows as coming. */
  private upload(id: ShardId, builder: SegmentBuilder): Effect.Effect<Run, Failure> {
    const name = shardIdToString(id)
    const mark = this.writers === undefined ? "" : `-${this.writers.current}`
    const { pieces, run } = builder.finish(`${Math.floor(this.now()).toString(36)}-${(this.made++).toString(36)}${mark}`)
    const key = objectKey(id, run.object)
    const sizeBytes = run.end + run.indexBytes
    return Effect.gen({ self: this }, function* () {
      yield* this.journal.write([put(name, "coming", run)])
      const source = { sizeBytes, read: (from: number, to: number) => Effect.sync(() => bytesOf(pieces, from, to)) }
      const stored = yield* Effect.result(this.store.putLarge(key, source))
      if (stored._tag === "Failure") {
        this.abandon(id, run.object, this.now())
        return yield* Effect.fail(stored.failure)
      }
      return run
    })
  }

  /** Puts new batches in the place of a run. `swap` does so in memory, and says false if the first run is gone. */
  replace(id: ShardId, old: Run, builder: SegmentBuilder, swap: (from: Run, to: Run) => boolean): Effect.Effect<void, Failure> {
    const name = shardIdToString(id)
    return Effect.gen({ self: this }, function* () {
      const run = yield* this.upload(id, builder)
      // A trim must not come between the two.
      const isSwapped = yield* Effect.suspend(() =>
        swap(old, run)
          ? this.journal.write([put(name, "there", run), put(name, "going", old)]).pipe(
              Effect.tapError(() => Effect.sync(() => swap(run, old))),
              Effect.as(true)
            )
          : Effect.succeed(false)
      ).pipe(Effect.provideService(Scheduler.PreventSchedulerYield, true), Effect.uninterruptible)
      this.leave(id, [(isSwapped ? old : run).object])
    })
  }

  get hasLeftovers(): boolean {
    return this.left.size > 0 || this.mayDeleteInherited
  }

  private get mayDeleteInherited(): boolean {
    return this.inherited.size > 0 && this.writers?.keepsInherited?.() !== true
  }

  private storeSegment(shard: TieredShard, builder: SegmentBuilder, from: number): Effect.Effect<void, Failure> {
    const name = shardIdToString(shard.id)
    return Effect.gen({ self: this }, function* () {
      const run = yield* this.upload(shard.id, builder)
      // A trim has cut the first batch.
      if (run.firstOffset < from) shard.trimmedTo = Math.max(shard.trimmedTo, from)
      yield* this.journal.write([put(name, "there", run), start(name, shard.trimmedTo)])
      if (shard.removed) yield* this.forget(shard.id, [run])
      else shard.runs = [...shard.runs, run]
    })
  }

  /** Whether retention by size has taken records from the disk that are newer than all in the tier. */
  private isOvertaken(shard: TieredShard): boolean {
    const { local, options, runs } = shard
    const isFull = options.retentionBytes !== undefined && retains(options.cleanup) && local.sizeBytes() >= options.retentionBytes
    return isFull && runs.length > 0 && local.startOffset() > shard.tieredEndOffset()
  }

  /** Retention of all of the shard. The local engine only sees to it that the disk alone is not over the size. */
  private retain(shard: TieredShard, which: "due" | "all"): Effect.Effect<void, Failure> {
    const { retentionBytes, retentionMs } = shard.options
    if (!hasRetention(shard.options) || (which === "due" && !isRetainDue(shard.retainAtMs, this.now()))) return Effect.void
    shard.retainAtMs = this.now() + retainPauseMs(shard.options)
    return Effect.gen({ self: this }, function* () {
      if (this.isOvertaken(shard)) yield* shard.trim(shard.local.startOffset())
      const nowMs = this.now()
      const passedMs = nowMs - postponedMs()
      const cut = cutOf(shard.runs, { retentionMs, retentionBytes, nowMs }) ?? shard.startOffset()
      const isAllOld = cut >= shard.tieredEndOffset() && retentionMs !== undefined
      const to = isAllOld ? Math.max(cut, yield* shard.local.offsetForTimestamp(passedMs - retentionMs)) : cut
      if (to > shard.startOffset()) yield* shard.trim(to)
    })
  }

  /** Lets go of local batches that the tier has too. */
  private trimLocal(shard: TieredShard): Effect.Effect<void, Failure> {
    const { local } = shard
    const both = shard.runs.filter(({ endOffset }) => endOffset > local.startOffset())
    const cut = localCutOf(both, shard.options, this.limits(), this.now())
    return cut === undefined ? Effect.void : local.trim(cut)
  }

  /** Removes objects for good: as soon as the store does it. Without `trimmedTo` the start is forgotten too. */
  forget(id: ShardId, runs: ReadonlyArray<Run>, trimmedTo = 0): Effect.Effect<void, StorageError> {
    const name = shardIdToString(id)
    return Effect.map(this.journal.write([start(name, trimmedTo), ...runs.map((run) => put(name, "going", run))]), () =>
      this.leave(
        id,
        runs.map(({ object }) => object)
      )
    )
  }

  /** This node no longer needs these objects. The next sweep removes them, unless they are inherited and must be kept. */
  leave(id: ShardId, objects: ReadonlyArray<string>): void {
    for (const object of objects) {
      const leftovers = this.writers?.all.has(writerOf(object)) === true ? this.left : this.inherited
      leftovers.set(objectKey(id, object), { shard: shardIdToString(id), object })
    }
  }

  /** An upload with an unknown outcome. The next sweep removes its object, and so does the first sweep after `abandonedMs`. */
  abandon(id: ShardId, object: string, sinceMs = uploadedAtMs(object)): void {
    this.abandoned.set(objectKey(id, object), { id, object, sinceMs })
    this.leave(id, [object])
  }

  get sweep(): Effect.Effect<void, Failure> {
    return Effect.gen({ self: this }, function* () {
      for (const [key, { id, object, sinceMs }] of this.abandoned) {
        if (Math.abs(this.now() - sinceMs) < abandonedMs) continue
        this.abandoned.delete(key)
        this.leave(id, [object])
      }
      yield* this.deleteSome(this.left)
      if (this.mayDeleteInherited) return yield* this.deleteSome(this.inherited)
      if (this.inherited.size === 0 || this.hasWarnedOfInherited) return
      this.hasWarnedOfInherited = true
      yield* Effect.logWarning(
        `this data directory is a copy, so it keeps its original's objects in the tier; delete shards/${copyMarkerName} once the original is retired`
      )
    })
  }

  private deleteSome(leftovers: Map<string, Leftover>): Effect.Effect<void, Failure> {
    return Effect.gen({ self: this }, function* () {
      const some = [...leftovers].slice(0, sweptAtOnceMax)
      if (some.length === 0) return
      yield* this.store.deleteMany(some.map(([key]) => key))
      const gone = some.filter(([key]) => !this.abandoned.has(key))
      yield* this.journal.write(gone.map(([, { object, shard }]) => forget(shard, object)))
      for (const [key] of some) leftovers.delete(key)
    })
  }
}
