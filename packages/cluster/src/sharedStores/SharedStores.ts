/**
 * Joins the engines whose store all nodes use (s3, hdfs) with the metadata, which say who has which partition. Engines start before the
 * metadata do, so that a node has recovered its disk before others count on it; `layer` gives them the metadata once they are there.
 */
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { groupOfStored } from "./SharedEngine.js"
import { areMoving } from "../ShardGroups.js"
import type { Scope } from "effect/Scope"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import assert from "node:assert"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { isMarker } from "@effectmq/storage/shards/MoveMarker"
import type { Sharing } from "@effectmq/storage/ObjectEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { finishDeletions } from "./finishDeletions.js"
import { followOwners } from "./sharedPartitions.js"
import { notOwner, SharedEngine, topicOfStored } from "./SharedEngine.js"

type EngineLayer = Layer.Layer<ShardEngine, StorageError>

export class SharedStores implements Sharing {
  private readonly engines: Array<{ readonly store: ShardEngineService; readonly ofNode: SharedEngine }> = []
  private started: MetadataService | undefined

  constructor(readonly nodeId: number) {}

  /** The engine as this node sees it. */
  add(engine: EngineLayer | undefined): EngineLayer | undefined {
    return engine?.pipe(
      Layer.flatMap((context) => {
        const store = Context.get(context, ShardEngine)
        const ofNode = this.viewOf(store, this.nodeId)
        this.engines.push({ store, ofNode })
        return Layer.succeed(ShardEngine, ofNode.service)
      })
    )
  }

  /** The engines as a group sees them, until the scope closes. */
  enginesOf(groupId: number): Effect.Effect<ReadonlyArray<SharedEngine>, never, Scope> {
    return Effect.forEach(this.engines, ({ store }) =>
      Effect.acquireRelease(
        Effect.sync(() => this.viewOf(store, groupId)),
        (view) => Effect.sync(() => view.releaseAll())
      )
    )
  }

  /** Asks the leader: a node that stood still or is cut off believes that it has what others have taken over. */
  mayTake(id: ShardId): Effect.Effect<void, StorageError> {
    if (isMarker(id)) return Effect.void
    return this.metadata.sync.pipe(
      Effect.mapError((cause) =>
        definiteError({ reason: "io", message: `the owner of ${id.topic} is unknown: ${cause.message}`, cause })
      ),
      Effect.flatMap((image) => {
        const isOwn = sharesPartitions(image)
          ? groupOf(image, groupOfStored(image, id))?.owner === this.nodeId
          : topicOfStored(image, id) !== undefined
        return isOwn ? Effect.void : Effect.fail(notOwner(id))
      })
    )
  }

  readonly layer = Layer.effectDiscard(
    Effect.gen({ self: this }, function* () {
      this.started = yield* Metadata
    })
  )

  /** For a node whose group never moves: other groups follow their partitions as they are activated. */
  readonly following = Layer.effectDiscard(
    Effect.gen({ self: this }, function* () {
      if (!(yield* areMoving)) for (const { ofNode } of this.engines) yield* followOwners(ofNode, this.nodeId)
    })
  )

  /** Removes the partitions of deleted topics that their owners have left in the stores. */
  readonly finishingDeletions = Layer.effectDiscard(
    Effect.gen({ self: this }, function* () {
      const stores = this.engines.map(({ store }) => store)
      if (stores.length > 0) yield* Effect.forkScoped(finishDeletions(stores, this.nodeId))
    })
  )

  private viewOf(store: ShardEngineService, groupId: number): SharedEngine {
    return new SharedEngine(store, groupId, () => this.metadata.image())
  }

  private get metadata(): MetadataService {
    assert(this.started !== undefined, "no shard is opened before the metadata are there")
    return this.started
  }
}
