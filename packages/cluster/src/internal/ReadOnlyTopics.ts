/**
 * Refuses writes to the topics that a cluster mirror copies. It replaces the group's `ShardEngines`, through which every protocol, rule and
 * connector opens its partitions, so no writer needs a check of its own.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/Image"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { readOnlyReasonOf } from "@effectmq/metadata/MirroredTopics"
import { byShardId, LargeWeakMap } from "@effectmq/schemas/LargeWeakMap"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { isCopy } from "@effectmq/storage/shards/CopiedWrites"
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ShardEngines, type ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/shards/WriteOutcome"
import { wrapEngine } from "@effectmq/storage/wrapEngine"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

const refuse = (error: StorageError, done: AppendCallback): number => {
  queueMicrotask(() => done(error, -1))
  return -1
}

class GuardedShard extends ForwardingShard {
  private checkedVersion = -1
  private lastRefusal: StorageError | undefined

  constructor(
    shard: Shard,
    private readonly metadata: MetadataService
  ) {
    super(shard, shard.id)
  }

  override append(batch: Uint8Array, done: AppendCallback): number {
    const refusal = this.refusalIn(this.metadata.image())
    return refusal === undefined ? super.append(batch, done) : refuse(refusal, done)
  }

  override appendStored(batch: Uint8Array, done: AppendCallback): number {
    const refusal = isCopy() ? undefined : this.refusalIn(this.metadata.image())
    return refusal === undefined ? super.appendStored(batch, done) : refuse(refusal, done)
  }

  override trim(offset: number): Effect.Effect<void, StorageError> {
    const refusal = isCopy() ? undefined : this.refusalIn(this.metadata.image())
    return refusal === undefined ? super.trim(offset) : Effect.fail(refusal)
  }

  private refusalIn(image: Image): StorageError | undefined {
    if (image.version === this.checkedVersion) return this.lastRefusal
    const topic = topicOf(image, this.id.tenant, this.id.topic)
    const message = topic && readOnlyReasonOf(image, topic)
    this.checkedVersion = image.version
    this.lastRefusal = message === undefined ? undefined : definiteError({ reason: "unsupported", message })
    return this.lastRefusal
  }
}

const make = Effect.gen(function* () {
  const metadata = yield* Metadata
  const engines = yield* ShardEngines
  /** Callers compare shards by identity, so each opening of a shard must return the same object. */
  const guardedByShard = new LargeWeakMap<Shard, Shard>(byShardId)
  const guardShard = (shard: Shard): Shard => {
    const guarded = guardedByShard.get(shard) ?? new GuardedShard(shard, metadata)
    guardedByShard.set(shard, guarded)
    return guarded
  }
  const guard = (engine: ShardEngineService): ShardEngineService =>
    wrapEngine(engine, {
      open: (id, options) =>
        isReservedTopic(id.topic) ? engine.open(id, options) : Effect.map(engine.open(id, options), guardShard)
    })
  const guardedByEngine = new Map(engines.all.map((engine) => [engine, guard(engine)]))
  const service: ShardEnginesService = {
    ...engines,
    all: [...guardedByEngine.values()],
    engine: (name) => Effect.map(engines.engine(name), (engine) => guardedByEngine.get(engine) ?? guard(engine))
  }
  return service
})

export const layer: Layer.Layer<ShardEngines, never, Metadata | ShardEngines> = Layer.effect(ShardEngines, make)
