/**
 * The port of a storage engine: what opens, lists and removes shards. Adapters: `MemoryEngine.layer`, `FileEngine.layer`, `ObjectEngine.layer`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { Stream } from "effect/Stream"
import type { EngineName } from "@effectmq/schemas/Ids"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { BackupFile, PreparedBackup } from "./ports/EngineBackup.js"
import type { KeyStore } from "./ports/KeyStore.js"
import type { Rewrite, Rewritten } from "./ports/Rewrite.js"
import type { Shard, ShardOptions } from "./Shard.js"
import type { ShardDamage, SoundCopy } from "./ports/ShardDamage.js"
import type { SharedTier } from "./ports/SharedTier.js"
import type { StorageError } from "./StorageError.js"
import type { TierWriters } from "./ports/TierWriters.js"
import type { TopicDefinitions } from "./ports/TopicDefinitions.js"

/** The state of an engine's `DiskReserve`. */
export interface EngineSpace {
  /** As `Shard.roomBytes`. */
  roomBytes(): number
  /** Whether the disk is full, including its reserve. */
  isExhausted(): boolean
  /** Records are about to be removed. If the disk is full, the engine may use more of the ballast for the writes that precede that. */
  expectRemoval(): void
  /**
   * Makes room for a few kilobytes of writes that lead to a removal, from the last part of the ballast if necessary. The caller must write
   * at once, before other writers take the room.
   */
  makeRoomForRemoval?(): Promise<void>
  /**
   * The chosen shards, whose topics are deleted. `trim` removes the records that a shard has now, and needs no free space. Until the shard is
   * opened again, `appendStored` then stores a batch that finds no space without its records.
   */
  prepareTrims?(isChosen: (id: ShardId) => boolean): ReadonlyArray<{ readonly id: ShardId; readonly trim: () => void }>
}

export interface ShardEngineService {
  readonly name: EngineName
  /** The size of the largest batch that the engine accepts. Default 16 MiB. */
  readonly batchBytesMax?: number | undefined
  /**
   * Opens a shard, and creates it if it does not exist. Opening it again returns the same shard and replaces its options. A changed
   * retention is applied immediately.
   */
  open(id: ShardId, options: ShardOptions): Effect.Effect<Shard, StorageError>
  readonly list: Effect.Effect<ReadonlyArray<ShardId>, StorageError>
  remove(id: ShardId): Effect.Effect<void, StorageError>
  /**
   * Returns the reason why the engine cannot store a shard with these options, such as an unsupported durability, or else undefined. The
   * text completes the sentence "engine NAME ...". It is called when a topic is created or changed. Without this member, all options are
   * accepted.
   */
  unsupported?(options: ShardOptions): string | undefined
  /**
   * True if all nodes of the cluster use the same store, so that a shard may recently have belonged to another node. Such an engine
   * removes the shards of deleted topics by itself.
   */
  readonly isShared?: boolean
  /** Another node may take the shard over from now on. If one does, the next `open` gives another shard. */
  release?(id: ShardId): void
  /** Whether the engine can move old records to a tier. */
  readonly hasTier?: boolean
  /** For an engine with a tier, returns the reason why the tier rejects writes, or undefined while it accepts them. */
  tierFault?(): string | undefined
  /** For an engine with a tier, whether it still has to delete objects there. */
  hasTierLeftovers?(): boolean
  /** The marks of this data directory's objects in the tier. */
  readonly tierWriters?: TierWriters | undefined
  /** Present if the replicas of a shard group can share one copy in the tier. */
  readonly sharedTier?: SharedTier<ShardEngineService> | undefined
  /** For an engine that merges its log in an object store: the unmerged bytes, and their share of the limit at which writers are slowed. */
  mergeBacklog?(): { readonly bytes: number; readonly load: number }
  /** Runs retention and compaction now (they also run by themselves). */
  readonly clean: Effect.Effect<void, StorageError>
  /** Makes all earlier appends durable, whatever their durability. A journal calls it on the engines that do not store its log. */
  readonly sync?: Effect.Effect<void, StorageError>
  /** Absent if the engine keeps no reserve. */
  readonly space?: EngineSpace | undefined
  /** Returns the reason why the engine rejects writes, or undefined while it accepts them. */
  fenced(): StorageError | undefined
  /**
   * A point-in-time copy of all shards, taken while the engine keeps running. The stream can be read once, before the scope closes. A
   * concurrent second backup may be refused with `locked`. An engine without backups omits this member.
   */
  readonly backup?: Effect.Effect<Stream<BackupFile, StorageError>, StorageError, Scope>
  /**
   * Takes the same backup in steps, so that it is consistent with the backups of other engines and nodes. If this member is present, it is
   * used instead of `backup`. Otherwise the engine is copied shortly after the others.
   */
  readonly prepareBackup?: Effect.Effect<PreparedBackup, StorageError, Scope>
  /** Where the definitions of topics are kept beside their data. Absent where the data do not outlive the node. */
  readonly definitions?: TopicDefinitions
  /** Where wrapped keys are kept beside the data. Absent where the data do not outlive the node. */
  readonly keys?: KeyStore
  /** The damage that reads or the engine's own checks have found, and that is not repaired yet. */
  damage?(): ReadonlyArray<ShardDamage>
  /** Completes the checks that the engine's start has left to the background, and fails if they would have stopped the start. */
  readonly finishStartChecks?: Effect.Effect<void, StorageError>
  /**
   * One pass that verifies all stored data, for an engine that has no scrub of its own. Each element is a number of bytes that were read, and the
   * caller sets the pace. Fails with the reason `corrupt` at the first damage.
   */
  readonly scrub?: Stream<number, StorageError>
  /** Replaces the oldest damaged part of a shard with what `copy` yields, while the shard is in use. Does nothing if there is no such part. */
  repair?(id: ShardId, copy: SoundCopy): Effect.Effect<void, StorageError>
  /** Whether the operator has asked for a damaged journal or table to be given up, by a request of this name. It returns true once for each request. */
  takeDiscardRequest?(name: string): boolean
  /**
   * For an engine that erases a tenant's records when its last shard is removed. The tenant has the name of a deleted one, so its present shards
   * may be those of that predecessor, whose last one would go unnoticed. It is called at the tenant's creation and at each start.
   */
  erasePredecessor?(tenant: string): Effect.Effect<void, StorageError>
  /** Replaces stored batches while they are in use. One pass at a time. */
  rewrite?(rewrite: Rewrite): Effect.Effect<Rewritten, StorageError>
}

export class ShardEngine extends Context.Service<ShardEngine, ShardEngineService>()("@effectmq/storage/ShardEngine") {}
