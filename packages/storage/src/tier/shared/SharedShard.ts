/**
 * A replica's shard together with its objects in the shared tier. Appends go to the local shard, which may have a tier of its own.
 *
 * Invariants
 * - Only the catalog decides which objects the shard has, and where their records begin. A trim here removes local records alone.
 * - Records on the disk are read from there. Older ones come from the shared tier if it has them, and else from the local shard's own tier.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { passBorrowing } from "../../batches/BorrowedRead.js"
import { ForwardingShard } from "../../shards/ForwardingShard.js"
import { withKeyTest } from "../../KeyPatterns.js"
import type { AppendCallback, ReadOptions, ReadResult, Shard, ShardOptions, StoredOptions } from "../../Shard.js"
import type { ShardIncarnation, TieredPrefix } from "../../ports/SharedTier.js"
import { OffsetOutOfRange, type StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { type Run, runIndexOf, totalBytes } from "../../objects/Run.js"
import { isDamage, toStorageError } from "../../objectStores/StoreCalls.js"
import { Turns } from "../../shards/Turns.js"
import type { Cleanings } from "../../shards/WrapperCleanings.js"
import { belongsTo, type ObjectRow, type TierCatalog } from "./TierCatalog.js"
import type { TierDamage } from "./TierDamage.js"
import { probeOf, type TierObjects } from "./TierObjects.js"

export interface SharedShardParts {
  /** The shard's name in its group. */
  readonly name: string
  /** Its name in the store. */
  readonly storedId: ShardId
  readonly incarnation: () => ShardIncarnation | undefined
  readonly catalog: TierCatalog
  readonly objects: TierObjects
  readonly damage: TierDamage
  readonly nowMs: number
}

/** What the catalog says about one incarnation of a shard. */
export interface TieredPart {
  readonly startOffset: number
  readonly endOffset: number
  /** In offset order. */
  readonly rows: ReadonlyArray<ObjectRow>
  readonly runs: ReadonlyArray<Run>
  readonly isEncrypted: boolean
}

/** `own`: the local shard works as if there were no shared tier. `both`: it still copies to its own tier. */
export type TierMode = "own" | "shared" | "both"

const nothing: TieredPart = { startOffset: 0, endOffset: 0, rows: [], runs: [], isEncrypted: false }

export class SharedShard extends ForwardingShard {
  readonly name: string
  readonly storedId: ShardId
  readonly incarnation: () => ShardIncarnation | undefined
  /** Orders the calls that open the local shard again or remove it. */
  readonly turns = new Turns()
  isRemoved = false
  /** At least the bytes that the tier lacks. */
  pendingBytes: number
  pendingSinceMs: number
  /** When retention is checked again. */
  retainAtMs = 0
  /** Where the tier ended at the previous pass. */
  settledEnd = 0
  private trimmedTo = 0
  private cached = { revision: 0, lineage: 0, born: 0, part: nothing }
  private summary = { part: nothing, localStart: 0, bytes: 0, timestampMs: -1 }

  constructor(
    readonly local: Shard,
    public options: ShardOptions,
    public mode: TierMode,
    private readonly parts: SharedShardParts
  ) {
    super(local, local.id)
    this.name = parts.name
    this.storedId = parts.storedId
    this.incarnation = parts.incarnation
    this.pendingBytes = local.sizeBytes()
    this.pendingSinceMs = parts.nowMs
  }

  get tiered(): TieredPart {
    const stored = this.isRemoved ? undefined : this.parts.catalog.rowsByShard.get(this.name)
    const incarnation = stored && this.incarnation()
    if (stored === undefined || incarnation === undefined) return nothing
    const { born, lineage, part, revision } = this.cached
    if (revision === stored.revision && lineage === incarnation.lineage && born === incarnation.born) return part
    const startOffset = stored.start !== undefined && belongsTo(stored.start, incarnation) ? stored.start.offset : 0
    const rows = [...stored.objects.values()]
      .filter((row) => row.state === "there" && row.run.endOffset > startOffset && belongsTo(row, incarnation))
      .sort((one, other) => one.run.firstOffset - other.run.firstOffset)
    const runs = rows.map(({ run }) => run)
    const isEncrypted = rows.some(({ generation }) => generation > 0)
    const fresh = { startOffset, endOffset: runs.at(-1)?.endOffset ?? 0, rows, runs, isEncrypted }
    this.cached = { ...incarnation, revision: stored.revision, part: fresh }
    return fresh
  }

  /** The first offset on this node's disk. */
  get diskStart(): number {
    return super.localStartOffset()
  }

  override startOffset(): number {
    const { local, tiered } = this
    // A replica that lags behind the primary's start repeats its trim until it begins at its own end.
    if (tiered === nothing || local.committedOffset() < this.trimmedTo) return local.startOffset()
    const first = Math.min(tiered.runs[0]?.firstOffset ?? Number.POSITIVE_INFINITY, local.startOffset())
    return Math.min(Math.max(first, tiered.startOffset), local.committedOffset())
  }

  /** There is no counter while the start can move with an append, or with the end of the replica's copy. */
  cleanings(): Cleanings | undefined {
    const isBehind = this.committedOffset() < Math.max(this.trimmedTo, this.tiered.startOffset)
    return isBehind || this.incarnation() === undefined ? undefined : this.parts.catalog.cleanings.over(this.local)
  }

  override localStartOffset(): number {
    return Math.max(this.diskStart, this.startOffset())
  }

  override tieredEndOffset(): number {
    return Math.max(this.tiered.endOffset, super.tieredEndOffset())
  }

  override tieredTimestampMsMax(): number {
    return Math.max(this.summarize().timestampMs, super.tieredTimestampMsMax())
  }

  override sizeBytes(): number {
    return this.summarize().bytes + super.sizeBytes()
  }

  override append(batch: Uint8Array, done: AppendCallback): number {
    this.pendingBytes += batch.length
    return super.append(batch, done)
  }

  override appendStored(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number {
    this.pendingBytes += batch.length
    return super.appendStored(batch, done, options)
  }

  override trim(offset: number): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      this.trimmedTo = offset > this.committedOffset() && this.incarnation() !== undefined ? offset : 0
      this.parts.catalog.cleanings.count++
      return this.local.trim(offset)
    })
  }

  override read(fromOffset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    return Effect.suspend((): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> => {
      const { local, tiered } = this
      const localOptions = passBorrowing(options, SharedShard.prototype.read, local)
      if (tiered === nothing) return local.read(fromOffset, localOptions)
      const [startOffset, committedOffset] = [this.startOffset(), this.committedOffset()]
      if (!Number.isInteger(fromOffset) || fromOffset < startOffset || fromOffset > committedOffset)
        return Effect.fail(new OffsetOutOfRange({ offset: fromOffset, startOffset, committedOffset }))
      if (fromOffset < Math.min(this.diskStart, tiered.endOffset)) return this.readTier(tiered, fromOffset, options)
      // Retention by size can leave a gap behind the tier, and the local part may go while it is read.
      const from = Math.max(fromOffset, local.startOffset())
      return Effect.catchIf(
        local.read(from, localOptions),
        (error) => error._tag === "OffsetOutOfRange" && from < local.startOffset(),
        () => this.read(fromOffset, options)
      )
    })
  }

  override offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const { diskStart, storedId: id, tiered } = this
      const runs = tiered.runs.filter((run) => run.firstOffset < diskStart && run.maxTimestampMs >= timestampMs)
      const find = async () => ({ offset: await this.parts.objects.offsetForTimestamp({ id, runs }, timestampMs) })
      const found = runs.length === 0 ? { offset: undefined } : yield* this.fromTier(tiered, runs[0].firstOffset, find)
      if (found === undefined) return yield* this.offsetForTimestamp(timestampMs)
      return Math.max(found.offset ?? (yield* this.local.offsetForTimestamp(timestampMs)), this.startOffset())
    })
  }

  tieredPrefix(): TieredPrefix | undefined {
    const { isEncrypted, rows, runs } = this.tiered
    const last = runs[runIndexOf(runs, this.diskStart) - 1]
    if (last === undefined) return undefined
    const sound = rows.filter((row) => !this.parts.damage.isInDoubt(row)).at(-1)
    return { endOffset: last.endOffset, isEncrypted, probe: sound && probeOf(sound.run) }
  }

  canAdopt(prefix: TieredPrefix): Effect.Effect<boolean, StorageError> {
    return Effect.tryPromise({
      try: async () => (await this.parts.objects.problemOf(this.storedId, prefix)) === undefined,
      catch: (cause) => toStorageError("looking for the records in the tier", cause)
    })
  }

  private readTier(tiered: TieredPart, fromOffset: number, options: ReadOptions) {
    // The keys of encrypted batches cannot be filtered, and the filter is only a hint.
    const usable = tiered.isEncrypted ? { bytesMax: options.bytesMax } : withKeyTest(options)
    const read = () => this.parts.objects.read({ id: this.storedId, runs: tiered.runs }, fromOffset, usable)
    return Effect.flatMap(this.fromTier(tiered, fromOffset, read), (result) =>
      result !== undefined && result.batches.length > 0
        ? Effect.succeed(result)
        : this.read(result?.nextOffset ?? fromOffset, options)
    )
  }

  /**
   * Returns undefined if an object was deleted or replaced during the request. Damage is not reported as `corrupt`, because the journal
   * would then copy the shard again from replicas that have the same object.
   */
  private fromTier<A>(tiered: TieredPart, offset: number, request: () => Promise<A>): Effect.Effect<A | undefined, StorageError> {
    const attempt = () =>
      request().catch((cause: unknown) => {
        if (!isDamage(cause)) throw cause
        if (this.tiered !== tiered) return undefined
        // A read can reach into the next object.
        const index = runIndexOf(tiered.runs, offset)
        this.parts.damage.suspect(tiered.rows.slice(index, index + 2))
        throw definiteError({ reason: "io", message: `an object in the tier is damaged: ${(cause as Error).message}`, cause })
      })
    return Effect.tryPromise({ try: attempt, catch: (cause) => toStorageError("reading the tier", cause) })
  }

  /** The size and the newest timestamp of the objects that the local shard lacks. */
  private summarize() {
    const [part, localStart] = [this.tiered, this.local.startOffset()]
    if (this.summary.part !== part || (part !== nothing && this.summary.localStart !== localStart)) {
      const older = part.runs.filter(({ firstOffset }) => firstOffset < localStart)
      const timestampMs = older.reduce((max, { maxTimestampMs }) => Math.max(max, maxTimestampMs), -1)
      this.summary = { part, localStart, bytes: totalBytes(older), timestampMs }
    }
    return this.summary
  }
}
