/**
 * A shard whose batches lie in an object store.
 *
 * Invariants
 * - `runs` holds what is committed, in offset order, without overlap. Where retention, compaction or trimming took records, there are gaps.
 * - `manifest` and `version` are what the store last took from this owner. What it does not have yet is in the owner's log.
 */
import { batchMaxTimestampMs } from "@effectmq/schemas/record/RecordBatch"
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { withKeyTest } from "../../KeyPatterns.js"
import type { ObjectVersion } from "../../ObjectStore.js"
import {
  type AppendCallback,
  compacts,
  type ReadOptions,
  type ReadResult,
  type Shard,
  type ShardOptions,
  type SnapshotSlot
} from "../../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { BaseShard, removedError } from "../BaseShard.js"
import type { Entry } from "./GroupWriter.js"
import { isSameOwner, type Manifest } from "./Manifest.js"
import { type Run, runBytes, runIndexOf } from "./Run.js"
import { hasReason, toReadError, toStorageError } from "./StoreCalls.js"

export interface ShardHost {
  readonly batchBytesMax: number
  /** Why an append of so many bytes is not taken now; 0: why the shard cannot change at all. */
  refusal(sizeBytes: number): StorageError | undefined
  isCongested(): boolean
  log(entry: Entry): void
  read(shard: ObjectShard, fromOffset: number, options: ReadOptions): Promise<ReadResult>
  offsetForTimestamp(shard: ObjectShard, timestampMs: number): Promise<number | undefined>
  /** Stores the manifest that `next` gives, after those that are being stored. */
  store(shard: ObjectShard, next: () => Manifest | undefined): Promise<boolean>
  /** Runs that the shard does not need any more. */
  release(shard: ObjectShard, runs: ReadonlyArray<Run>): void
}

export class ObjectShard extends BaseShard implements Shard {
  runs: Array<Run>
  /** Another node may have taken it over: it is left alone until it is opened again. */
  isReleased = false
  /** Set once another owner has taken the shard over. */
  fault: StorageError | undefined
  /** Since when batches lie in a log, or undefined where all are in segments. */
  looseSinceMs: number | undefined
  /** When the last compaction began. */
  compactedAtMs = Number.NEGATIVE_INFINITY
  private bytes = 0
  private turn: Promise<unknown> = Promise.resolve()
  /** Of the manifest that was last tried: an answer can be lost, and the next try must not look like it. */
  private revision: number
  private unstoredSnapshot: Uint8Array | undefined

  constructor(
    private readonly host: ShardHost,
    id: ShardId,
    options: ShardOptions,
    public manifest: Manifest,
    public version: ObjectVersion
  ) {
    super(id, options, host.batchBytesMax)
    this.revision = manifest.revision
    this.start = manifest.startOffset
    this.committed = manifest.endOffset
    this.end = manifest.endOffset
    this.runs = [...manifest.runs]
    for (const run of this.runs) this.bytes += runBytes(run)
  }

  get cleanEnd(): number {
    return this.manifest.cleanEnd
  }

  sizeBytes(): number {
    return this.bytes
  }

  snapshotSlot(): SnapshotSlot {
    return {
      read: () => (this.manifest.snapshot === undefined ? undefined : Buffer.from(this.manifest.snapshot, "base64")),
      write: (snapshot) => void this.storeSnapshot(snapshot)
    }
  }

  /** While the store is slow, a newer snapshot replaces the one that waits. */
  private async storeSnapshot(snapshot: Uint8Array): Promise<void> {
    const isStoring = this.unstoredSnapshot !== undefined
    this.unstoredSnapshot = snapshot
    if (isStoring) return
    for (let next: Uint8Array | undefined; next !== this.unstoredSnapshot; ) {
      next = this.unstoredSnapshot
      const encoded = Buffer.from(next).toString("base64")
      const manifest = () => (this.isReleased ? undefined : { ...this.manifest, revision: ++this.revision, snapshot: encoded })
      // Appends and upkeep report a store that fails.
      await this.host.store(this, manifest).catch(() => false)
    }
    this.unstoredSnapshot = undefined
  }

  isCongested(): boolean {
    return this.host.isCongested()
  }

  protected refusal(sizeBytes: number): StorageError | undefined {
    return this.fault ?? this.host.refusal(sizeBytes)
  }

  protected store(batch: Uint8Array, baseOffset: number, done: AppendCallback): void {
    this.host.log({ shard: this, batch, baseOffset, endOffset: this.end, maxTimestampMs: batchMaxTimestampMs(batch), done })
  }

  /** A run of the log is stored. */
  commit(run: Run): void {
    this.runs.push(run)
    this.bytes += runBytes(run)
    this.committed = run.endOffset
  }

  read(fromOffset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    return Effect.tryPromise({ try: () => this.readNow(fromOffset, withKeyTest(options)), catch: toReadError })
  }

  private async readNow(fromOffset: number, options: ReadOptions): Promise<ReadResult> {
    for (;;) {
      const refusal = this.readRefusal(fromOffset)
      if (refusal !== undefined) throw refusal
      const { start, committed, runs } = this
      if (fromOffset === committed) return { batches: [], nextOffset: committed }
      try {
        return await this.host.read(this, fromOffset, options)
      } catch (error) {
        // Its object went after the read had begun: the batches are in another by now, or were trimmed.
        const isMoved = hasReason(error, "absent") && (this.runs !== runs || this.start !== start)
        if (!isMoved) throw error
      }
    }
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return Effect.tryPromise({
      try: async () => Math.max(this.start, (await this.host.offsetForTimestamp(this, timestampMs)) ?? this.committed),
      catch: (cause) => toStorageError("looking for a time", cause)
    })
  }

  trim(offset: number): Effect.Effect<void, StorageError> {
    return Effect.async<void, StorageError>((resume) =>
      this.moveStart(offset, (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
    )
  }

  /** Nothing before `offset` is read from now on; `done` once that is stored. */
  moveStart(offset: number, done: (error: StorageError | undefined) => void): void {
    const error = this.removed ? removedError() : this.refusal(0)
    if (error !== undefined) return done(error)
    const to = Math.min(offset, this.committed)
    if (to <= this.start) return done(undefined)
    this.start = to
    this.host.log({ shard: this, batch: undefined, baseOffset: to, endOffset: to, maxTimestampMs: 0, done })
  }

  /** That the shard begins at `startOffset` is stored: what lies before it can go. */
  forgetBefore(startOffset: number): void {
    const count = runIndexOf(this.runs, startOffset)
    if (count > 0) this.replace(this.runs.slice(0, count), [])
  }

  /** The runs with others in place of some that follow each other. Some of those may be gone by now. */
  replaced(old: ReadonlyArray<Run>, by: ReadonlyArray<Run>): Array<Run> {
    const gone = new Set(old)
    const at = this.runs.findIndex((run) => gone.has(run))
    if (at < 0) return this.runs
    return [...this.runs.slice(0, at), ...by, ...this.runs.slice(at).filter((run) => !gone.has(run))]
  }

  replace(old: ReadonlyArray<Run>, by: ReadonlyArray<Run>): void {
    const before = new Set(this.runs)
    this.runs = this.replaced(old, by)
    this.bytes = this.runs.reduce((sum, run) => sum + runBytes(run), 0)
    this.host.release(
      this,
      old.filter((run) => before.has(run))
    )
  }

  /** Runs that no manifest has yet. */
  runsInLog(): ReadonlyArray<Run> {
    return this.runs.slice(runIndexOf(this.runs, this.manifest.endOffset))
  }

  /** The manifest that says what holds now, with these runs. */
  nextManifest(runs: ReadonlyArray<Run>, changes: Partial<Manifest> = {}): Manifest {
    const { manifest } = this
    const next = {
      ...manifest,
      revision: ++this.revision,
      startOffset: this.start,
      endOffset: this.committed,
      runs,
      ...changes
    }
    return isSameOwner(manifest, next) ? next : { ...next, epoch: manifest.epoch + 1 }
  }

  /** Manifests of a shard are written one after another. */
  inTurn<A>(run: () => Promise<A>): Promise<A> {
    const result = this.turn.then(run)
    this.turn = result.catch(() => {})
    return result
  }

  /** Another owner has the shard. */
  fence(): void {
    this.fault ??= definiteError({
      reason: "fenced",
      message: `another node has taken ${this.id.topic}/${this.id.partition} over; it is written there`
    })
  }

  compacts(): boolean {
    return compacts(this.options.cleanup)
  }
}
