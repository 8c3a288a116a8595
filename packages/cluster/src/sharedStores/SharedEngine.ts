/**
 * One shard group's view of an engine whose store all nodes use: it opens and lists only what the metadata give to this group.
 *
 * | shard | name in the store |
 * | --- | --- |
 * | partition of a topic | `<topic>.<time of creation>`: a node that removes a deleted topic late cannot hit a new one of that name |
 * | the group's own, as an AMQP queue | `__node-<id>.<name>` |
 * | marker of a move | as it is |
 */
import { createHash } from "node:crypto"
import { type Image, nameKey, topicOf } from "@effectmq/metadata/core/image/Image"
import { has, ownerOf } from "@effectmq/metadata/core/placement/Placement"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import { isMarker, markerOf } from "@effectmq/storage/shards/MoveMarker"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { wrapEngine } from "@effectmq/storage/wrapEngine"
import * as Effect from "effect/Effect"

/** Leaves room for the rest in the name of a shard. */
const nameLengthMax = 200

const shortened = (name: string): string =>
  name.length <= nameLengthMax
    ? name
    : `${name.slice(0, nameLengthMax)}-${createHash("sha256").update(name).digest("hex").slice(0, 16)}`

export const storedName = ({ createdAtMs, name }: Pick<Topic, "createdAtMs" | "name">): string =>
  `${shortened(name)}.${createdAtMs.toString(36)}`

const storedId = (topic: Topic, partition: number): ShardId => ({ tenant: topic.tenant, topic: storedName(topic), partition })

/** The topic that a shard in the store belongs to; undefined where it was deleted, or is another cluster's. */
export const topicOfStored = ({ topicsByName }: Image, { tenant, topic }: ShardId): Topic | undefined => {
  const dotAt = topic.lastIndexOf(".")
  const createdAtMs = topic.slice(dotAt + 1)
  const isStored = (one: Topic) => one.createdAtMs.toString(36) === createdAtMs && storedName(one) === topic
  // Of a long name, only the beginning is stored.
  if (dotAt > nameLengthMax) return topicsByName.filter(isStored, nameKey(tenant, topic.slice(0, nameLengthMax)))[0]
  const named = topicsByName.get(nameKey(tenant, topic.slice(0, dotAt)))
  return named !== undefined && isStored(named) ? named : undefined
}

/** The group that may write a shard in the store now. */
export const groupOfStored = (image: Image, id: ShardId): number | undefined => {
  const own = /^__node-(\d+)\./.exec(id.topic)
  const topic = topicOfStored(image, id)
  return own === null ? topic && ownerOf(image, topic, id.partition) : Number(own[1])
}

export const notOwner = ({ partition, topic }: ShardId): StorageError =>
  definiteError({ reason: "not-owner", message: `this node does not have partition ${partition} of ${topic}` })

/** All groups of a node get the same shard objects from an engine. A group holds a shard from its open until its release. */
const holdersByEngine = new WeakMap<ShardEngineService, Map<string, number>>()

export class SharedEngine {
  readonly service: ShardEngineService
  /** Partitions that were opened here: what the store calls each, by the name that the broker uses. */
  private readonly storedByName = new Map<string, ShardId>()
  /** The group that holds each shard, by the name in the store. All views of the engine share this map. */
  private readonly holders: Map<string, number>
  private readonly ownPrefix: string

  constructor(
    private readonly engine: ShardEngineService,
    private readonly groupId: number,
    private readonly image: () => Image
  ) {
    this.ownPrefix = `__node-${groupId}.`
    this.holders = holdersByEngine.get(engine) ?? new Map()
    holdersByEngine.set(engine, this.holders)
    this.service = wrapEngine(engine, {
      isShared: true,
      open: (id, options) =>
        Effect.suspend(() => {
          const stored = this.toStored(id)
          if (stored === undefined) return Effect.fail(notOwner(id))
          this.storedByName.set(shardIdToString(id), stored)
          // The former group may not have heard of the change yet. Only the open of a released shard waits for its appends.
          if ((this.holders.get(shardIdToString(stored)) ?? groupId) !== groupId) engine.release?.(stored)
          this.holders.set(shardIdToString(stored), groupId)
          return engine.open(stored, options)
        }),
      list: Effect.map(engine.list, (ids) => ids.flatMap((id) => this.fromStored(id) ?? [])),
      remove: (id) =>
        Effect.suspend(() => {
          const stored = this.storedByName.get(shardIdToString(id)) ?? this.toStored(id)
          this.storedByName.delete(shardIdToString(id))
          return stored === undefined ? Effect.void : this.remove(stored)
        }),
      release: (id) => {
        const stored = this.storedByName.get(shardIdToString(id))
        if (stored !== undefined) this.release(stored)
      }
    })
  }

  /** The next owner may take what was opened here. */
  releaseAll(): void {
    for (const stored of this.storedByName.values()) this.release(stored)
  }

  private release(stored: ShardId): void {
    const name = shardIdToString(stored)
    if (this.holders.get(name) !== this.groupId) return
    this.holders.delete(name)
    this.engine.release?.(stored)
  }

  private remove(stored: ShardId): Effect.Effect<void, StorageError> {
    this.holders.delete(shardIdToString(stored))
    return this.engine.remove(stored)
  }

  wasOpened(topic: Topic, partition: number): boolean {
    const name = shardIdToString({ tenant: topic.tenant, topic: topic.name, partition })
    return this.storedByName.get(name)?.topic === storedName(topic)
  }

  /** Those of the partitions of which nothing is left in a former engine, on the disk of their node. */
  whole(topic: Topic, partitions: ReadonlyArray<number>): Effect.Effect<ReadonlyArray<number>, StorageError> {
    if (topic.formerEngines === undefined || partitions.length === 0) return Effect.succeed(partitions)
    return Effect.map(this.engine.list, (ids) => {
      const names = new Set(ids.map(shardIdToString))
      const isThere = (id: ShardId) => names.has(shardIdToString(id))
      const { name, tenant } = topic
      return partitions.filter(
        (partition) => isThere(storedId(topic, partition)) && !isThere(markerOf({ tenant, topic: name, partition }))
      )
    })
  }

  /** Removes a partition of a deleted topic, whichever node wrote it, unless the topic was opened again. */
  removeDeleted(topic: Topic, partition: number): Effect.Effect<void, StorageError> {
    const id = storedId(topic, partition)
    return Effect.suspend(() => (topicOfStored(this.image(), id) === undefined ? this.remove(id) : Effect.void))
  }

  /** A node that was alone keeps what it has open until the cluster has given out the partitions. */
  private has(topic: Topic, partition: number): boolean {
    const image = this.image()
    return (
      has(image, this.groupId, topic, partition) ||
      (ownerOf(image, topic, partition) === undefined && this.wasOpened(topic, partition))
    )
  }

  private toStored(id: ShardId): ShardId | undefined {
    if (isMarker(id)) return id
    if (isReservedTopic(id.topic)) return { ...id, topic: `${this.ownPrefix}${id.topic}` }
    const topic = topicOf(this.image(), id.tenant, id.topic)
    return topic !== undefined && this.has(topic, id.partition) ? storedId(topic, id.partition) : undefined
  }

  private fromStored(id: ShardId): ShardId | undefined {
    if (isMarker(id)) return id
    if (id.topic.startsWith(this.ownPrefix)) return { ...id, topic: id.topic.slice(this.ownPrefix.length) }
    const topic = topicOfStored(this.image(), id)
    return topic !== undefined && this.has(topic, id.partition) ? { ...id, topic: topic.name } : undefined
  }
}
