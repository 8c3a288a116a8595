/**
 * Sends partitions to the groups that they move to.
 *
 * Invariant: once the last round has begun nothing is appended here, unless the metadata give the partition back.
 */
import { topicWithId } from "@effectmq/metadata/core/image/Image"
import { moveOf } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { type NodeStream, streamed } from "@effectmq/network/nodes/NodeStream"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { CopyEnd, CopyRequest, copiesChannel } from "@effectmq/schemas/rpc/PartitionCopies"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import { denseBatches } from "@effectmq/storage/batches/denseBatches"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { openPartition } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import * as FiberSet from "effect/FiberSet"
import * as Schema from "effect/Schema"
import { type MovingGroup, shardIdOf } from "./MovingGroup.js"
import { Wakeup } from "../Wakeup.js"

const readBytes = 2 * 1024 * 1024

const sendBatches = (shard: Shard, fromOffset: number, stream: NodeStream, drained: Wakeup) =>
  Effect.gen(function* () {
    const limit = shard.committedOffset()
    let offset = fromOffset
    while (offset < limit) {
      while (stream.saturated) yield* drained.sleep(1000)
      const { batches, nextOffset } = yield* shard.read(Math.max(offset, shard.startOffset()), { bytesMax: readBytes })
      const dense = denseBatches(batches, offset, nextOffset)
      if (dense.length === 0) return yield* Effect.fail({ message: `the log does not go on at offset ${offset}` })
      for (const batch of dense) stream.send(batch)
      offset = batchEndOffset(dense.at(-1) as Buffer)
    }
    return { startOffset: shard.startOffset(), endOffset: Math.max(limit, Math.min(offset, shard.committedOffset())) }
  })

const answer = (group: MovingGroup, request: CopyRequest, stream: NodeStream, drained: Wakeup) =>
  Effect.gen(function* () {
    const { fromOffset, partition, sealedAt } = request
    const metadata = yield* Metadata
    const engines = yield* ShardEngines
    yield* metadata.sync
    const topic = topicWithId(metadata.image(), request.tenant, request.name, request.topicId)
    const move = topic && moveOf(topic, partition)
    const isWanted = move?.from === group.groupId && move.groupId === stream.peerNodeId && request.epoch === group.epoch
    if (topic === undefined || !isWanted || (sealedAt !== undefined && sealedAt !== move.sealedAt))
      return yield* Effect.fail({ message: "the move has changed" })
    const id = shardIdOf(topic, partition)
    if (sealedAt !== undefined) group.gate.departed.add(shardIdToString(id))
    let ends = { startOffset: 0, endOffset: 0 }
    if (fromOffset === undefined) {
      for (const engine of engines.all.filter(({ isShared, name }) => isShared !== true && topic.formerEngines?.includes(name))) {
        if ((yield* engine.list).some((one) => shardIdToString(one) === shardIdToString(id)))
          return yield* Effect.fail({ message: `the partition is still on its way from engine ${engine.name}` })
      }
    } else {
      const shard = yield* openPartition(engines, topic, partition)
      while (sealedAt !== undefined && shard.endOffset() !== shard.committedOffset()) yield* drained.sleep(1)
      ends = yield* sendBatches(shard, fromOffset, stream, drained)
    }
    const states: Array<{ readonly name: string; readonly bytes: Uint8Array }> = []
    for (const [name, state] of sealedAt === undefined ? [] : group.carried) {
      const bytes = yield* state.save(topic, partition)
      if (bytes !== undefined) states.push({ name, bytes })
    }
    return { ...ends, states }
  })

export const serveCopies = (group: MovingGroup) =>
  Effect.gen(function* () {
    const run = yield* FiberSet.makeRuntime<Metadata | ShardEngines>()
    const accept = streamed((stream) => {
      const drained = new Wakeup()
      let answering: Fiber.Fiber<unknown, unknown> | undefined
      const stop = () => answering?.interruptUnsafe()
      return {
        onFrame: (frame) => {
          stop()
          answering = Schema.decodeUnknownEffect(Schema.fromJsonString(CopyRequest))(Buffer.from(frame).toString()).pipe(
            Effect.flatMap((request) => answer(group, request, stream, drained)),
            Effect.catch(({ message }) => Effect.succeed({ problem: message })),
            Effect.map((end) => stream.send(Buffer.from(Schema.encodeSync(Schema.fromJsonString(CopyEnd))(end)))),
            run
          )
        },
        onDrain: drained.wake,
        onClose: stop
      }
    })
    yield* (yield* NodeTransport).accept(copiesChannel, accept)
  })
