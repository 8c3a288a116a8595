/**
 * The port of a shard: an append-only sequence of v2 record batches with dense offsets.
 *
 * Invariants
 * - One owner appends. Offsets are given at the call, in call order; `done` callbacks of one shard fire in offset order.
 * - `done` without an error means: durable to the shard's promise, and readable. Nothing that was so answered is lost
 *   by a crash. Readers never see past `committedOffset`.
 * - `done` with an error means that the batch is not stored, unless the error says `isOutcomeUnknown`. A shard that gives offsets takes no
 *   further append after such an error: only the next owner, or a restart, finds out what was stored.
 * - Offsets are plain numbers below 2^53.
 */
import type * as Effect from "effect/Effect"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { PartitionForks } from "@effectmq/schemas/state/PartitionForks"
import type { TieredPrefix } from "./ports/SharedTier.js"
import type { OffsetOutOfRange, StorageError } from "./StorageError.js"

/** When an append counts as durable. `fsync`: after fdatasync. `interval`: within `syncIntervalMs`. `os`: once written. */
export type Durability = "fsync" | "interval" | "os"

/**
 * `delete` cuts old segments by age and size; `compact` keeps the last record of every key (a null value removes the key);
 * `compact,delete` does both.
 */
export type Cleanup = "delete" | "compact" | "compact,delete"

/** Whether retention by age and size applies. */
export const retains = (cleanup: Cleanup): boolean => cleanup !== "compact"

/** Whether only the last record of every key is kept. */
export const compacts = (cleanup: Cleanup): boolean => cleanup !== "delete"

/** For an engine that must read the records of encrypted batches, as compaction does. Both leave an empty batch as it is. */
export interface BatchCipher {
  /** The generation of the key that encrypts new batches. */
  readonly generation: number
  encrypt(plain: Uint8Array): Uint8Array
  /** Returns an unencrypted batch unchanged. Rejects with `StorageError`. */
  decrypt(batch: Uint8Array): Promise<Uint8Array>
}

export interface ShardOptions {
  /** Read at each append, so that it can follow a dynamic setting. */
  readonly durability: Durability
  readonly cleanup: Cleanup
  /**
   * Normally, a synced append also makes all earlier appends to the engine's other shards durable. Set this if the shard's writers do
   * not rely on that, so that its syncs need not wait for the large batches of other shards.
   */
  readonly syncsAlone?: boolean | undefined
  /** The maximum age of records. If it is undefined, there is no limit. */
  readonly retentionMs?: number | undefined
  /** The maximum size of the shard. If it is undefined, there is no limit. */
  readonly retentionBytes?: number | undefined
  /** The size and age at which a segment is rolled, if the engine has segments. Default: the engine's size, and no age limit. */
  readonly segmentBytes?: number | undefined
  readonly segmentMs?: number | undefined
  /** How long a tombstone is kept after its first compaction. Default: the engine's setting. */
  readonly tombstoneRetentionMs?: number | undefined
  /** Records that are younger than this are not compacted. */
  readonly compactionLagMs?: number | undefined
  /** A record that is older than this triggers compaction, regardless of `dirtyRatioMin` and `segmentMs`. */
  readonly compactionLagMaxMs?: number | undefined
  /** Compaction stops at the offset that this returns. A replica sets it, so that it does not get ahead of its primary. */
  readonly compactionEndMax?: (() => number) | undefined
  /** Compaction starts when more than this share of the bytes was appended since the last compaction. Default: one third. */
  readonly dirtyRatioMin?: number | undefined
  /** Whether this shard uses the engine's tier, and how much tiered data also stays on the local disk. Default: the engine's settings. */
  readonly tier?:
    | { readonly isOn?: boolean | undefined; readonly localMs?: number | undefined; readonly localBytes?: number | undefined }
    | undefined
  /** Engines that may still have the shard, newest first: `ShardEngines` moves it from there. */
  readonly formerEngines?: ReadonlyArray<string> | undefined
  /** Set by `EncryptedEngine` for the engine below it. */
  readonly cipher?: BatchCipher | undefined
}

export type AppendCallback = (error: StorageError | undefined, baseOffset: number) => void

export interface CopyOptions {
  /** The write reproduces another log, for a mirror or for a partition that moves. Only such writes may change a read-only topic. */
  readonly isCopy?: boolean | undefined
}

export interface TrimOptions extends CopyOptions {
  /** A journal repeats the trim after a crash, so it need not be more durable than an append to the shard. An engine may ignore this. */
  readonly isJournaled?: boolean | undefined
}

/**
 * Stands for one shard. A writer cannot name the engine's own shard, because namespaces and tiers wrap it. Instead it gives the same object
 * with each append, and the engine learns which shard the object stands for.
 */
export type Destination = object

export interface EmbeddedRange {
  readonly start: number
  readonly end: number
  readonly destination?: Destination | undefined
}

/** A wrapper passes these on, unless it replaces the batch. An engine may ignore them. */
export interface StoredOptions extends CopyOptions {
  /**
   * The batch contains whole batches that will soon be appended to other shards of the engine, as a journal's entry does. The engine compares
   * the bytes, and may then store them once.
   */
  readonly embedded?: ReadonlyArray<EmbeddedRange> | undefined
  /** The object that stands for this shard in the `embedded` ranges of other appends. */
  readonly destination?: Destination | undefined
  /** No client waits for this append, so the engine may hold it for a moment to share the sync of a later one. It is as durable as any other. */
  readonly canWait?: boolean | undefined
}

export interface ReadOptions {
  /** Stop after this many bytes of batches, as they are stored; at least one batch is returned when there is one. */
  readonly bytesMax: number
  /**
   * A hint: batches in which no record's key passes may be left out (`nextOffset` moves past them). An engine with a key
   * index answers a quiet reader without scanning others' traffic. Records of returned batches may still not pass.
   */
  readonly keyFilter?: ((key: Uint8Array) => boolean) | undefined
  /** The same hint as data, for an index in another process. It is given instead of `keyFilter`. See `KeyPatterns`. */
  readonly keyPatterns?: ReadonlyArray<string> | undefined
  /**
   * A hint: the caller needs the batches only briefly, and then calls the result's `giveBack`. The value is the `read` function that it calls.
   * A shard that passes its options on unchanged is therefore lent nothing, and may keep the batches.
   */
  readonly borrowsFrom?: Shard["read"] | undefined
}

export interface ReadResult {
  /** Whole v2 batches in offset order. The first may begin before the asked offset. They must not be written to. */
  readonly batches: ReadonlyArray<Uint8Array>
  /** The offset at which the next read continues. */
  readonly nextOffset: number
  /** Lets the engine reuse the memory of the batches, which must not be used afterwards. Calling it is optional. See `borrowsFrom`. */
  readonly giveBack?: (() => void) | undefined
}

/** Keeps one snapshot of state that is derived from a shard's batches, in the same store as the batches. */
export interface SnapshotSlot {
  /** The last snapshot that was stored, by any owner. */
  read(): Uint8Array | undefined
  /** Stores it in the background. If that fails, the previous one stays. */
  write(snapshot: Uint8Array): void
  /** Whether `read` would return undefined. It is cheap, whatever the size of the snapshot. */
  isEmpty?(): boolean
}

/** Keeps the forks of a partition in the same store as its batches, so that every owner finds them. */
export interface ForkSlot {
  /** The last value that was stored, by any owner. */
  read(): PartitionForks | undefined
  /** Succeeds once the value is durable. */
  write(forks: PartitionForks): Effect.Effect<void, StorageError>
}

export interface Shard {
  readonly id: ShardId
  /** First offset that can be read. */
  startOffset(): number
  /** One past the last durable record. */
  committedOffset(): number
  /** One past the last record given an offset. */
  endOffset(): number
  /** The first offset that is on this node's disk. Without this member, all records are local. */
  localStartOffset?(): number
  /** One past the last offset that the tier has; absent or 0: it has nothing. */
  tieredEndOffset?(): number
  /** The greatest timestamp of the records that only the tier has; absent or -1: there are none. It is known while the tier is unreachable. */
  tieredTimestampMsMax?(): number
  /** For a replica with a shared tier: its oldest records, if it has them only there. */
  tieredPrefix?(): TieredPrefix | undefined
  /** Whether this replica can read those records from its tier, so that a copy may leave them out. */
  canAdopt?(prefix: TieredPrefix): Effect.Effect<boolean, StorageError>
  /** The offset up to which the local records have been compacted. */
  compactedOffset?(): number
  /**
   * A counter that many shards share. It grows whenever one of them is opened again or removed, or its `startOffset` or `compactedOffset`
   * changes. Without it, the primary of a replicated shard polls these offsets. A wrapper may forward it only if it changes neither offset.
   */
  cleanings?(): { readonly count: number } | undefined
  /** Present in a store from which another node can take the shard over without the rest of its shard group. */
  snapshotSlot?(): SnapshotSlot | undefined
  /** Needed in the same kind of store. Without this member, a takeover loses the forks of the partition. */
  forkSlot?(): ForkSlot | undefined
  /** The approximate size of the stored batches. */
  sizeBytes(): number
  /**
   * True while the backlog of writes is so large that writers should slow down. Appends are still accepted, and are refused as `full` if
   * the backlog grows much larger.
   */
  isCongested?(): boolean
  /** A writer can send no more until its appends are stored. A shard that gathers appends for a long time may store them sooner. */
  expedite?(): void
  /** The bytes that publishers may still write before a disk with the shard reaches its reserve. `append` ignores it: see `withinReserve`. */
  roomBytes?(): number
  /** True if the shard stores a copy of each batch, so that a writer gains nothing by moving the batch to pooled memory first. */
  copiesBatches?(): boolean
  /** The size of the largest batch that `append` does not refuse as `too-large`, if it is known. */
  appendBytesMax?(): number | undefined
  /**
   * Assigns offsets to the batch and starts to store it. The shard then owns `batch`, which the caller must not modify. Returns the base
   * offset, or -1 if the batch was refused, in which case `done` receives the error. `done` is never called before `append` returns.
   */
  append(batch: Uint8Array, done: AppendCallback): number
  /**
   * Like `append`, for a batch from another shard, in which compaction may have left fewer records than offsets, or none. A shard
   * without this member cannot take over a topic that was compacted elsewhere.
   */
  appendStored?(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number
  read(fromOffset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange>
  /** Calls the listener whenever the committed offset advances. Returns a function that removes the listener. */
  onCommitted(listener: (committedOffset: number) => void): () => void
  /** Removes the records before `offset`. `startOffset` moves immediately, and space is freed in whole segments. */
  trim(offset: number, options?: TrimOptions): Effect.Effect<void, StorageError>
  /**
   * Declares that the records from `from` up to `to` are no longer needed, although earlier records are. The engine removes as many as
   * it can, and readers skip the gap. Without this member, the records stay until the start offset passes them.
   */
  drop?(from: number, to: number): void
  /**
   * From now on, retention keeps the records from the offset that `keptFrom` returns, until the process ends or another function is given.
   * Without this member, retention does not wait.
   */
  holdRetention?(keptFrom: () => number): void
  /** First offset whose record is not older than `timestampMs`; the end offset where there is none. */
  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError>
}
