/**
 * Removes, as the node starts, the records of topics that were deleted while it was down. Else a later topic of that name would show them.
 *
 * The node notes the topics that it knows in the compacted shard `__topics`: the key is tenant/name, the value `Noted` as JSON.
 *
 * Invariant: only shards of a noted topic are removed, and none that a present topic has on this node. So a note that is lost costs no record.
 */
import { ShardWriter } from "@effectmq/messaging/ShardWriter"
import { systemTime } from "@effectmq/messaging/Time"
import { type Image, nameKey } from "@effectmq/metadata/core/Image"
import { has } from "@effectmq/metadata/core/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { replayShard } from "@effectmq/storage/replayShard"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"

interface Noted {
  readonly history: string
  readonly topicId: number
}

/** A note outlasts its topic by this, in case the node stops before it has removed the records. */
const removalTime = "1 minute"

const readNotes = (shard: Shard) => {
  const notedByName = new Map<string, Noted>()
  const replay = replayShard(shard, shard.startOffset(), (batch) =>
    forEachRecord(batch, ({ key, value }) => {
      if (value === undefined) notedByName.delete(String(key))
      else notedByName.set(String(key), JSON.parse(String(value)))
    })
  )
  return Effect.as(replay, notedByName)
}

/** Changes when the node's metadata are restored or begun anew: a topic that is missing then was not deleted. */
const historyOf = ({ cluster, nodesById }: Image, nodeId: number): string =>
  `${cluster?.clusterId}/${nodesById.get(String(nodeId))?.storeId ?? ""}`

const noteOf = (image: Image, nodeId: number, name: string): Noted | undefined => {
  const topic = image.topicsByName.get(name)
  return topic && { history: historyOf(image, nodeId), topicId: topic.topicId }
}

/** A topic's id is the version that made it: an older image says nothing of it. */
const wasDeleted = (image: Image, nodeId: number, name: string, noted: Noted | undefined): boolean =>
  noted?.history === historyOf(image, nodeId) &&
  noted.topicId <= image.version &&
  noted.topicId !== image.topicsByName.get(name)?.topicId

const removeDeleted = (nodeId: number, notedByName: ReadonlyMap<string, Noted>) =>
  Effect.gen(function* () {
    const image = yield* (yield* Metadata).sync
    for (const engine of (yield* ShardEngines).all) {
      for (const id of engine.isShared === true ? [] : yield* engine.list) {
        const name = nameKey(id.tenant, id.topic)
        if (!wasDeleted(image, nodeId, name, notedByName.get(name))) continue
        const successor = image.topicsByName.get(name)
        if (successor !== undefined && has(image, nodeId, successor, id.partition)) continue
        yield* engine.remove(id)
        yield* Effect.annotateLogs(Effect.logInfo("removed a partition of a deleted topic"), { ...id })
      }
    }
  })

const make = (nodeId: number, engineName: string) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const engine = yield* (yield* ShardEngines).engine(engineName)
    const shard = yield* engine.open(
      { tenant: "default", topic: "__topics", partition: 0 },
      { durability: "interval", cleanup: "compact" }
    )
    const notedByName = yield* readNotes(shard)
    if ([...notedByName].some(([name, noted]) => wasDeleted(metadata.image(), nodeId, name, noted)))
      yield* removeDeleted(nodeId, notedByName)

    const writer = new ShardWriter<string>(
      shard,
      systemTime,
      (builder, name) => {
        const noted = noteOf(metadata.image(), nodeId, name)
        builder.append(systemTime.nowMs(), name, noted && Buffer.from(JSON.stringify(noted)))
      },
      () => {}
    )
    const image = metadata.image()
    for (const name of new Set([...notedByName.keys(), ...image.topicsByName.keys()])) {
      if (JSON.stringify(notedByName.get(name)) !== JSON.stringify(noteOf(image, nodeId, name))) writer.append(name)
    }
    const run = yield* FiberSet.makeRuntime()
    const stop = metadata.onChange(({ topics }) => {
      for (const name of topics.added.keys()) writer.append(name)
      for (const name of topics.removed.keys()) run(Effect.andThen(Effect.sleep(removalTime), () => writer.append(name)))
    })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stop()
        writer.flush()
      })
    )
  })

/** To be built before anything opens a topic. */
export const layer = (nodeId: number, engineName = "file"): Layer.Layer<never, never, Metadata | ShardEngines> =>
  Layer.scopedDiscard(
    Effect.catchAll(make(nodeId, engineName), ({ message }) =>
      Effect.logWarning(`records of deleted topics stay until the next start: ${message}`)
    )
  )
