/**
 * Does a group's part in the moves of single partitions, as the metadata name them: takes those that come, removes copies that are left over, and
 * serves a partition again that another group has sealed and not taken.
 */
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { Controller } from "@effectmq/metadata/Controller"
import { has, moveOf, ownerOf } from "@effectmq/metadata/core/placement/Placement"
import { topicsWithCopies } from "@effectmq/metadata/core/image/topicSummaries"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { openPartition, shardOptionsKey } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"
import * as FiberMap from "effect/FiberMap"
import { advance, type MovingGroup, shardIdOf } from "./MovingGroup.js"
import { serveCopies } from "./serveCopies.js"
import { removeCopy, takePartition } from "./takePartition.js"
import { Wakeup } from "../Wakeup.js"

const copiesAtOnce = 2
const againMs = 500
/** Shorter than forwarded appends wait. */
const sealedMsMax = 5_000

type Needs = Metadata | Controller | NodeTransport | ShardEngines
type Work = Effect.Effect<unknown, { readonly message: string }, Needs>

/** Until it succeeds; a problem is logged when it comes for the second time. */
const persist = (work: Work) =>
  Effect.gen(function* () {
    const problems: Array<string> = []
    for (let outcome = yield* Effect.result(work); outcome._tag === "Failure"; outcome = yield* Effect.result(work)) {
      const { message } = outcome.failure
      if (problems[0] === message && problems[1] !== message)
        yield* Effect.logWarning(`the move of a partition waits: ${message}`)
      problems.splice(0, 2, message, problems[0] ?? "")
      yield* new Wakeup().sleep(againMs)
    }
  })

export const followMoves = (group: MovingGroup) =>
  Effect.gen(function* () {
    const { gate, groupId } = group
    const metadata = yield* Metadata
    const engines = yield* ShardEngines
    const fibers = yield* FiberMap.make<string>()
    const run = yield* FiberMap.runtime(fibers)<Needs>()
    const inTurn = inTurns(copiesAtOnce)
    /** What is being done for each shard. */
    const taskByShard = new Map<string, string>()

    const taskOf = (topic: Topic, partition: number): readonly [name: string, work: Work] | undefined => {
      const move = moveOf(topic, partition)
      const isOwn = ownerOf(metadata.image(), topic, partition) === groupId
      // With other options the copying begins anew: by the old ones, the copy may have dropped records that the partition now keeps.
      if (move?.groupId === groupId)
        return [
          `take ${topic.topicId} ${topic.engine} ${move.from} ${shardOptionsKey(topic)}`,
          inTurn(takePartition(group, topic, partition, move.from as number))
        ]
      if (isOwn && move?.sealedAt !== undefined) {
        const resume = advance(group, topic, partition, "resume", move.sealedAt)
        return [`resume ${move.sealedAt}`, Effect.andThen(new Wakeup().sleep(sealedMsMax), resume)]
      }
      if (topic.copies?.some((copy) => copy.partition === partition && copy.groupId === groupId) !== true) return undefined
      const remove = isOwn ? Effect.void : removeCopy(group, topic, partition)
      return [`forget ${topic.topicId} ${isOwn}`, Effect.andThen(remove, advance(group, topic, partition, "forget"))]
    }

    /** The copy was opened with other options. */
    const reopen = (topic: Topic, partition: number): Work =>
      Effect.andThen(openPartition(engines, topic, partition), Effect.logInfo("a partition has moved into this shard group"))

    const follow = (before: Topic, after: Topic | undefined): void => {
      if (before.copies === undefined && after?.copies === undefined && gate.departed.size === 0) return
      const isGone = after === undefined
      const named = [...(before.copies ?? []), ...(after?.copies ?? [])].map(({ partition }) => partition)
      for (const partition of isGone || before.owners !== after.owners ? (before.owners ?? []).keys() : new Set(named)) {
        const key = shardIdToString(shardIdOf(before, partition))
        const isServed = !isGone && has(metadata.image(), groupId, after, partition)
        if (isGone || isServed) gate.departed.delete(key)
        const hasCome = isServed && taskByShard.get(key)?.startsWith("take") === true
        const [name, work] = (isGone ? undefined : taskOf(after, partition)) ?? [
          undefined,
          hasCome ? reopen(after, partition) : Effect.void
        ]
        if (name === taskByShard.get(key)) continue
        if (name === undefined) taskByShard.delete(key)
        else taskByShard.set(key, name)
        run(key, Effect.annotateLogs(Effect.andThen(Effect.yieldNow, persist(work)), { topic: before.name, partition }))
      }
    }

    yield* serveCopies(group)
    const stop = metadata.onChange(({ topics }) => {
      for (const topic of topics.removed.values()) follow(topic, undefined)
      for (const { after, before } of topics.changed.values()) follow(before, after)
      for (const topic of topics.added.values()) follow(topic, topic)
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    for (const topic of topicsWithCopies(metadata.image())) follow(topic, topic)
  })
