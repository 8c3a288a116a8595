/**
 * Copies a partition into this group while the other serves it, seals it for the last records, and takes it over.
 *
 * Invariant: the copy is emptied only after the leader has ended every seal, so no earlier `finish` can still be applied.
 */
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { moveOf } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { type NodeStream, streamed } from "@effectmq/network/nodes/NodeStream"
import { type NodeLinkHandler, NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { CopyEnd, type CopyRequest, copiesChannel } from "@effectmq/schemas/rpc/PartitionCopies"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import { appendStored } from "@effectmq/storage/shards/appendStored"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { advance, type MovingGroup, shardIdOf } from "./MovingGroup.js"
import { Wakeup } from "../Wakeup.js"

/** Once a round brings no more than this, the next is the last. */
const lastRoundBytes = 4 * 1024 * 1024
/** Then the partition is sealed anyway: producers that are faster than the copy have to wait. */
const roundsMax = 50
const brace = 0x7b

/** Returns how to ask for one round, which ends when its batches are durable. */
const connect = (from: number, copy: Shard | undefined) =>
  Effect.gen(function* () {
    const changed = new Wakeup()
    let round: { end?: CopyEnd; bytes: number } = { bytes: 0 }
    let unstored = 0
    let problem: string | undefined
    let opened: NodeStream | undefined
    const accept = (stream: NodeStream): NodeLinkHandler => ({
      onFrame: (frame) => {
        if (problem !== undefined) return
        if (frame[0] === brace)
          round.end = Schema.decodeUnknownSync(Schema.fromJsonString(CopyEnd))(Buffer.from(frame).toString())
        else if (batchBaseOffset(frame) !== copy?.endOffset()) problem = "a batch does not continue the copy"
        else {
          const release = stream.hold()
          unstored++
          round.bytes += frame.length
          const done: AppendCallback = (error) => {
            problem ??= error?.message
            release()
            if (--unstored === 0) changed.wake()
          }
          appendStored(copy, frame, done, { isCopy: true })
          return
        }
        changed.wake()
      },
      onClose: (reason) => {
        problem ??= reason
        changed.wake()
      }
    })
    yield* Effect.addFinalizer(() => Effect.sync(() => opened?.close("the copying has ended")))
    yield* (yield* NodeTransport).connect(
      { nodeId: from, address: "" },
      copiesChannel,
      streamed((stream) => accept((opened = stream)))
    )
    return (request: CopyRequest) =>
      Effect.gen(function* () {
        round = { bytes: 0 }
        opened?.send(Buffer.from(JSON.stringify({ ...request, fromOffset: copy?.endOffset() })))
        while (unstored > 0 || (round.end === undefined && problem === undefined)) yield* changed.sleep(1000)
        const end = problem === undefined ? (round.end as CopyEnd) : { problem }
        return "problem" in end ? yield* Effect.fail({ message: end.problem }) : { ...end, bytes: round.bytes }
      })
  })

/** From every engine of this group but a shared one, and with what the controllers keep of it. */
export const removeCopy = (group: MovingGroup, topic: Topic, partition: number) =>
  Effect.gen(function* () {
    const names = [topic.engine, ...(topic.formerEngines ?? [])]
    for (const engine of (yield* ShardEngines).all) {
      if (engine.isShared !== true && names.includes(engine.name)) yield* engine.remove(shardIdOf(topic, partition))
    }
    for (const state of group.carried.values()) yield* state.load(topic, partition, undefined)
  })

/**
 * Each run is one attempt. It continues the previous attempt's copy as long as the other group keeps its epoch. The copy misses no
 * tombstone in the meantime, because a partition is not compacted while it moves.
 */
export const takePartition = (group: MovingGroup, topic: Topic, partition: number, from: number) => {
  const { name, tenant, topicId } = topic
  let copiedIn: number | undefined
  return Effect.gen(function* () {
    const metadata = yield* Metadata
    const engine = yield* (yield* ShardEngines).engine(topic.engine)
    const id = shardIdOf(topic, partition)
    const epoch = groupOf(metadata.image(), from)?.epoch ?? 0
    yield* advance(group, topic, partition, "resume")
    if (copiedIn !== epoch) yield* removeCopy(group, topic, partition)
    // A shared partition has no copy, and the other group still appends to it. Its gate opens when the move has finished.
    if (engine.isShared !== true) group.gate.departed.delete(shardIdToString(id))
    copiedIn = epoch
    const latest = () => topicOf(metadata.image(), tenant, name) ?? topic
    const durable = { ...latest(), durability: "fsync", formerEngines: undefined } as const
    const copy = engine.isShared === true ? undefined : yield* openPartitionIn(engine, durable, partition)
    const round = yield* connect(from, copy)
    const request = { tenant, name, topicId, partition, epoch }
    for (let rounds = 1; rounds <= roundsMax; rounds++) {
      const { bytes } = yield* round(request)
      if (bytes <= lastRoundBytes) break
    }

    yield* advance(group, topic, partition, "seal")
    const sealedAt = moveOf(latest(), partition)?.sealedAt ?? -1
    const { endOffset, startOffset, states } = yield* round({ ...request, sealedAt })
    if (copy !== undefined && copy.committedOffset() !== endOffset) {
      copiedIn = undefined
      return yield* Effect.fail({ message: `the copy ends at offset ${copy.committedOffset()}, the partition at ${endOffset}` })
    }
    if (copy !== undefined) yield* copy.trim(startOffset, { isCopy: true })
    for (const [part, state] of group.carried)
      yield* state.load(latest(), partition, states.find((one) => one.name === part)?.bytes)
    yield* advance(group, topic, partition, "finish", sealedAt)
  }).pipe(
    Effect.scoped,
    Effect.tapError(() => Effect.ignore(advance(group, topic, partition, "resume")))
  )
}
