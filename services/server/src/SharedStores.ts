/**
 * Joins the engines whose store all nodes use (s3, hdfs) with the metadata, which say who has which partition. Engines start before the
 * metadata do, so that a node has recovered its disk before others count on it; `layer` gives them the metadata once they are there.
 */
import assert from "node:assert"
import { has } from "@effectmq/metadata/core/Placement"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { isMarker } from "@effectmq/storage/MoveMarker"
import type { Sharing } from "@effectmq/storage/ObjectEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { followOwners, reassignLost } from "./PartitionTakeover.js"
import { notOwner, SharedEngine, topicOfStored } from "./SharedEngine.js"

type EngineLayer = Layer.Layer<ShardEngine, StorageError>

export class SharedStores implements Sharing {
  private readonly engines: Array<SharedEngine> = []
  private started: MetadataService | undefined

  constructor(readonly nodeId: number) {}

  /** The engine as this node sees it. */
  add(engine: EngineLayer | undefined): EngineLayer | undefined {
    return engine?.pipe(
      Layer.map((context) => {
        const shared = new SharedEngine(Context.get(context, ShardEngine), this.nodeId, () => this.metadata.image())
        this.engines.push(shared)
        return Context.make(ShardEngine, shared.service)
      })
    )
  }

  /** Asks the leader: a node that stood still or is cut off believes that it has what others have taken over. */
  mayTake(id: ShardId): Effect.Effect<void, StorageError> {
    if (isMarker(id)) return Effect.void
    return this.metadata.sync.pipe(
      Effect.mapError(
        (cause) => new StorageError({ reason: "io", message: `who has ${id.topic} is not known: ${cause.message}`, cause })
      ),
      Effect.flatMap((image) => {
        const topic = topicOfStored(image, id)
        return topic !== undefined && has(image, this.nodeId, topic, id.partition) ? Effect.void : Effect.fail(notOwner(id))
      })
    )
  }

  readonly layer = Layer.scopedDiscard(
    Effect.gen(this, function* () {
      this.started = yield* Metadata
      for (const engine of this.engines.splice(0)) {
        yield* followOwners(engine, this.nodeId)
        yield* Effect.forkScoped(reassignLost(engine, this.nodeId))
      }
    })
  )

  private get metadata(): MetadataService {
    assert(this.started !== undefined, "no shard is opened before the metadata are there")
    return this.started
  }
}
