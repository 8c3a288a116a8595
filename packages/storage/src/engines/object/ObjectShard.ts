/**
 * A shard whose batches lie in an object store.
 *
 * Invariants
 * - `runs` holds what is committed, in offset order, without overlap. Where retention, compaction or trimming took records, there are gaps.
 * - `manifest` and `version` are what the store last took from this owner. What it does not have yet is in the owner's log.
 * - A new owner takes the runs before the manifest's end from the manifest, and the others from the checkpoint and the log. So no run may
 *   cross the end of a manifest that may be the stored one: runs before `manifestEnd` are replaced only together with the manifest, and a
 *   shared run always ends where one of its sources ended.
 * - A run that one manifest has dropped is in no later manifest, even if the outcome of the first is unknown. Another node's sweep may have
 *   read the first, and deleted the run's object.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { batchMaxTimestampMs } from "@effectmq/schemas/record/RecordBatch"
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { withKeyTest } from "../../KeyPatterns.js"
import type { ObjectVersion } from "../../ObjectStore.js"
import {
  type AppendCallback,
  compacts,
  type ForkSlot,
  type ReadOptions,
  type ReadResult,
  type Shard,
  type ShardOptions,
  type SnapshotSlot
} from "../../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { BaseShard, removedError } from "../../shards/BaseShard.js"
import { isSameOwner, type Manifest, type Owner } from "./Manifest.js"
import { isOfLog } from "../../objects/ObjectNames.js"
import { type Run, runBytes, runIndexOf, totalBytes } from "../../objects/Run.js"
import { hasReason, toReadError, toStorageError } from "../../objectStores/StoreCalls.js"
import { Turns } from "../../shards/Turns.js"

/** A batch on its way, or a new beginning of a shard where `batch` is undefined. */
export interface Entry {
  readonly shard: ObjectShard
  readonly batch: Uint8Array | undefined
  readonly baseOffset: number
  readonly endOffset: number
  readonly maxTimestampMs: number
  readonly done: AppendCallback
}

export interface ShardHost {
  readonly batchBytesMax: number
  /** Why an append of so many bytes is not taken now; 0: why the shard cannot change at all. */
  refusal(shard: ObjectShard, sizeBytes: number): StorageError | undefined
  isCongested(shard: ObjectShard): boolean
  log(entry: Entry): void
  expedite(): void
  read(shard: ObjectShard, fromOffset: number, options: ReadOptions): Promise<ReadResult>
  offsetForTimestamp(shard: ObjectShard, timestampMs: number): Promise<number | undefined>
  /** Stores the manifest that `next` gives, after those that are being stored. */
  store(shard: ObjectShard, next: () => Manifest | undefined): Promise<boolean>
  /** Stores a manifest if the shard has doubtful changes. */
  resolveDoubt(shard: ObjectShard): Promise<void>
  /** Runs that the shard does not need any more. */
  release(shard: ObjectShard, runs: ReadonlyArray<Run>): void
}

const isLoose = ({ object }: Run): boolean => isOfLog(object)

/** New runs that take the place of consecutive runs. */
export interface RunChange {
  readonly sources: ReadonlyArray<Run>
  readonly outputs: ReadonlyArray<Run>
}

/** Trimming may have removed the first of the sources, or all of them. */
const withChange = (runs: Array<Run>, { sources, outputs }: RunChange): Array<Run> => {
  const gone = new Set(sources)
  const at = runs.findIndex((run) => gone.has(run))
  if (at < 0) return runs
  const needed = outputs.filter(({ endOffset }) => endOffset > runs[at].firstOffset)
  return [...runs.slice(0, at), ...needed, ...runs.slice(at).filter((run) => !gone.has(run))]
}

export class ObjectShard extends BaseShard implements Shard {
  runs: Array<Run>
  /** Another node may have taken it over: it is left alone until it is opened again. */
  isReleased = false
  /** Lets an open notice a release that came while it waited. */
  releaseCount = 0
  /** Set once another owner has taken the shard over. */
  fault: StorageError | undefined
  /** Why the manifest that names the node's new log could not be stored. Appends wait meanwhile, and trims are refused. */
  renewalFault: StorageError | undefined
  /** Merges skip the runs before this offset, because a compaction, a key rotation or a sweep works on them. The task may lower it. */
  reservedEnd = 0
  /** Set from a failed merge of this shard until it has caught up. Its backlog does not slow the writers of other shards meanwhile. */
  isStalled = false
  /** The end of the runs that an earlier owner left in its log. A key rotation sets it to 0 once it has moved them. */
  inheritedEnd: number
  /** Whether some runs are in log objects or shared objects. Merges have no work with other shards. */
  hasLooseRuns: boolean
  /** The highest end offset of all manifests that this owner has tried to store. */
  manifestEnd: number
  /** The changes of manifests with an unknown outcome. Every later manifest repeats them, and `runs` gets them once one is stored. */
  doubtfulChanges: ReadonlyArray<RunChange> = []
  /** The manifest that is being stored only to complete the doubtful changes. */
  resolving: Promise<boolean> | undefined
  /** The logs and claims that this node has tried to store since its last stored manifest. Any of them may be in the store. */
  triedOwners: ReadonlyArray<Owner> = []
  /** Manifests of a shard are written one after another. */
  readonly turns = new Turns()
  /** When the last compaction began. */
  compactedAtMs = Number.NEGATIVE_INFINITY
  private bytes = 0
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
    this.manifestEnd = manifest.endOffset
    this.runs = [...manifest.runs]
    this.inheritedEnd = this.runs.reduce((end, run) => (isOfLog(run.object) ? run.endOffset : end), 0)
    this.hasLooseRuns = this.runs.some(isLoose)
    this.bytes = totalBytes(this.runs)
  }

  /** Whether the shard is this node's, as far as it knows. */
  get isOwned(): boolean {
    return this.fault === undefined && !this.removed && !this.isReleased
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
      write: (snapshot) => void this.storeSnapshot(snapshot),
      isEmpty: () => this.manifest.snapshot === undefined
    }
  }

  forkSlot(): ForkSlot {
    return {
      read: () => this.manifest.history,
      write: (history) =>
        Effect.tryPromise({
          try: () => this.host.store(this, () => this.nextManifest({ history })),
          catch: (cause) => toStorageError("storing the history of a partition", cause)
        }).pipe(Effect.flatMap((isStored) => (isStored ? Effect.void : Effect.fail(this.fault ?? removedError()))))
    }
  }

  /** While the store is slow, a newer snapshot replaces the one that waits. */
  private async storeSnapshot(snapshot: Uint8Array): Promise<void> {
    const isStoring = this.unstoredSnapshot !== undefined
    this.unstoredSnapshot = snapshot
    if (isStoring) return
    for (let next: Uint8Array | undefined; next !== this.unstoredSnapshot;) {
      next = this.unstoredSnapshot
      const encoded = Buffer.from(next).toString("base64")
      const manifest = () => (this.isReleased ? undefined : this.nextManifest({ snapshot: encoded }))
      // Appends and upkeep report a store that fails.
      await this.host.store(this, manifest).catch(() => false)
    }
    this.unstoredSnapshot = undefined
  }

  expedite(): void {
    this.host.expedite()
  }

  isCongested(): boolean {
    return this.host.isCongested(this)
  }

  protected refusal(sizeBytes: number): StorageError | undefined {
    return this.fault ?? this.host.refusal(this, sizeBytes)
  }

  protected store(batch: Uint8Array, baseOffset: number, done: AppendCallback): void {
    this.host.log({ shard: this, batch, baseOffset, endOffset: this.end, maxTimestampMs: batchMaxTimestampMs(batch), done })
  }

  /** A run of the log is stored. */
  commit(run: Run): void {
    this.runs.push(run)
    this.hasLooseRuns = true
    this.bytes += runBytes(run)
    this.committed = run.endOffset
  }

  read(fromOffset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    return Effect.tryPromise({ try: () => this.readNow(fromOffset, withKeyTest(options)), catch: toReadError })
  }

  private readNow(fromOffset: number, options: ReadOptions): Promise<ReadResult> {
    return this.followingMoves(() => {
      const refusal = this.readRefusal(fromOffset)
      if (refusal !== undefined) throw refusal
      return fromOffset === this.committed ? { batches: [], nextOffset: fromOffset } : this.host.read(this, fromOffset, options)
    })
  }

  /** Repeats a read whose object was deleted after the read had begun. The batches are in another object by then, or were trimmed. */
  private async followingMoves<A>(read: () => A | Promise<A>): Promise<A> {
    for (;;) {
      const { start, runs } = this
      try {
        return await read()
      } catch (error) {
        if (!hasReason(error, "absent")) throw error
        // A sweep may have deleted the sources of a doubtful change.
        await this.host.resolveDoubt(this)
        if (this.runs === runs && this.start === start) throw error
      }
    }
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return Effect.tryPromise({
      try: async () => {
        const found = await this.followingMoves(() => this.host.offsetForTimestamp(this, timestampMs))
        return Math.max(this.start, found ?? this.committed)
      },
      catch: (cause) => toStorageError("looking for a time", cause)
    })
  }

  trim(offset: number): Effect.Effect<void, StorageError> {
    return awaitCallback<void, StorageError>((resume) =>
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

  /** Resolves once the appends so far are stored, or the shard is lost. Rejects if their outcome stays open. */
  settleAppends(): Promise<void> {
    return new Promise((resolve, reject) => {
      const done: AppendCallback = (error) => (error === undefined || this.fault !== undefined ? resolve() : reject(error))
      // An entry that leaves the start where it is passes through the log behind the appends.
      this.host.log({ shard: this, batch: undefined, baseOffset: this.start, endOffset: this.start, maxTimestampMs: 0, done })
    })
  }

  /** That the shard begins at `startOffset` is stored: what lies before it can go. */
  forgetBefore(startOffset: number): void {
    const count = runIndexOf(this.runs, startOffset)
    if (count > 0) this.replace(this.runs.slice(0, count), [])
  }

  /** Whether these consecutive runs are still the shard's. */
  has(runs: ReadonlyArray<Run>): boolean {
    const first = runIndexOf(this.runs, runs[0].firstOffset)
    return runs.every((run, index) => this.runs[first + index] === run)
  }

  replace(old: ReadonlyArray<Run>, by: ReadonlyArray<Run>): void {
    const candidates = [...this.runs, ...by]
    this.runs = withChange(this.runs, { sources: old, outputs: by })
    this.hasLooseRuns = this.runs.some(isLoose)
    this.bytes = totalBytes(this.runs)
    const kept = new Set(this.runs)
    this.host.release(
      this,
      candidates.filter((run) => !kept.has(run))
    )
  }

  /** Runs that no manifest has yet. */
  runsInLog(): ReadonlyArray<Run> {
    return this.runs.slice(runIndexOf(this.runs, this.manifest.endOffset))
  }

  /** The next manifest. It lists no more runs than it has to, because a merge of listed runs needs another manifest. */
  nextManifest(changes: Partial<Omit<Manifest, "runs">> = {}, runChanges: ReadonlyArray<RunChange> = []): Manifest {
    const { manifest } = this
    const { endOffset = 0 } = changes
    const runs = [...this.doubtfulChanges, ...runChanges].reduce(withChange, this.runs)
    this.manifestEnd = Math.max(this.manifestEnd, endOffset)
    const next = {
      ...manifest,
      ...changes,
      revision: ++this.revision,
      startOffset: this.start,
      endOffset: this.manifestEnd,
      runs: runs.slice(0, runIndexOf(runs, this.manifestEnd))
    }
    return isSameOwner(manifest, next) ? next : { ...next, epoch: manifest.epoch + 1 }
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
