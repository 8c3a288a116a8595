/**
 * Partitions in a shared store go to another group while theirs is offline. A group opens what it is given, which fences the former owner in the store.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { has, isOnLostNode, ownerOf } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Schedule from "effect/Schedule"
import type { SharedEngine } from "./SharedEngine.js"
import type { WriteGate } from "../engines/WriteGate.js"

const partitionsAtOnce = 16

const removeAgainMs = 10_000

const partitionsOf = ({ partitions }: Topic): ReadonlyArray<number> => Array.from({ length: partitions }, (_, index) => index)

const idOf = ({ name, tenant }: Topic, partition: number) => ({ tenant, topic: name, partition })

/**
 * Opens what this group is given, releases what it loses, and removes its part of deleted topics, until the scope ends.
 * The store does not fence two groups of one node against each other, so `gate` refuses the appends to a lost partition.
 */
export const followOwners = (shared: SharedEngine, groupId: number, gate?: Pick<WriteGate, "departed">) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const engine = yield* Effect.orDie((yield* ShardEngines).engine(shared.service.name))
    const run = yield* FiberSet.makeRuntime<never>()
    const inTurn = inTurns(partitionsAtOnce)
    const begin = (topic: Topic, partition: number, failure: string, work: Effect.Effect<unknown, StorageError>) =>
      run(
        Effect.catch(work, (error) => Effect.logWarning(`${failure}: ${error.message}`)).pipe(
          Effect.annotateLogs({ topic: topic.name, partition })
        )
      )

    const changed = (image: Image, before: Topic, after: Topic) => {
      for (const partition of partitionsOf(after)) {
        const id = idOf(after, partition)
        const former = before.owners?.[partition] ?? 0
        const isTaken = former !== 0 && former !== groupId
        // Of a topic that was moved, only partitions that are found in the store can be taken over: so empty ones are made too.
        const isNew = after.formerEngines !== undefined && !shared.wasOpened(after, partition)
        const isServed = has(image, groupId, after, partition)
        const isLost = !isTaken && (ownerOf(image, after, partition) ?? groupId) !== groupId
        if (isServed) gate?.departed.delete(shardIdToString(id))
        else if (isLost && shared.wasOpened(after, partition)) gate?.departed.add(shardIdToString(id))
        if (!isServed) shared.service.release?.(id)
        else if (after.engine === engine.name && (isTaken || isNew)) {
          // A later change may have come while this one waited for its turn.
          const open = Effect.suspend(() => {
            const now = topicOf(metadata.image(), after.tenant, after.name)
            return now?.engine === engine.name ? Effect.asVoid(openPartitionIn(engine, now, partition)) : Effect.void
          })
          const tell = isTaken ? Effect.logInfo(`taken over from group ${former}`) : Effect.void
          begin(after, partition, "a partition is opened with its next client", Effect.andThen(inTurn(open), tell))
        }
      }
    }

    const deleted = (image: Image, topic: Topic) => {
      for (const partition of partitionsOf(topic)) {
        gate?.departed.delete(shardIdToString(idOf(topic, partition)))
        const isOthers = (ownerOf(image, topic, partition) ?? groupId) !== groupId && !isOnLostNode(image, topic, partition)
        if (isOthers && !shared.wasOpened(topic, partition)) continue
        const close = Effect.when(
          engine.remove(idOf(topic, partition)),
          Effect.sync(() => shared.wasOpened(topic, partition))
        )
        const remove = Effect.retry(inTurn(shared.removeDeleted(topic, partition)), {
          schedule: Schedule.spaced(removeAgainMs),
          while: ({ reason }) => reason === "io"
        })
        begin(topic, partition, "records of a deleted topic stay in the store", Effect.andThen(Effect.ignore(close), remove))
      }
    }

    const isHere = (topic: Topic) => topic.engine === engine.name || topic.formerEngines?.includes(engine.name) === true
    const stop = metadata.onChange(({ after: image, topics }) => {
      for (const topic of topics.removed.values()) if (isHere(topic)) deleted(image, topic)
      for (const { after, before } of topics.changed.values()) if (isHere(after)) changed(image, before, after)
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
  })
