/**
 * Removes, as a shard group is activated, the records of topics that were deleted while it was down. Else a later topic of that name would show them.
 *
 * The group notes the topics that it knows in the compacted shard `__topics`: the key is tenant/name, the value `Noted` as JSON.
 *
 * Invariant: only shards of a noted topic are removed, and none that a present topic has in this group. So a note that is lost costs no record.
 */
import { groupOf } from "@effectmq/metadata/core/Groups"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { type Image, nameKey } from "@effectmq/metadata/core/Image"
import { has } from "@effectmq/metadata/core/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { replayShard } from "@effectmq/storage/replayShard"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

interface Noted {
  readonly history: string
  readonly topicId: number
}

/** Protocols remove records at once. A note stays until a sweep has removed what they left. */
const sweepInterval = "30 seconds"
const batchBytes = 32 * 1024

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
const historyOf = (image: Image, groupId: number): string =>
  `${image.cluster?.clusterId}/${groupOf(image, groupId)?.history ?? ""}`

const noteOf = (image: Image, groupId: number, name: string): Noted | undefined => {
  const topic = image.topicsByName.get(name)
  return topic && { history: historyOf(image, groupId), topicId: topic.topicId }
}

/** A topic's id is the version that made it: an older image says nothing of it. */
const wasDeleted = (image: Image, groupId: number, name: string, noted: Noted | undefined): boolean =>
  noted?.history === historyOf(image, groupId) &&
  noted.topicId <= image.version &&
  noted.topicId !== image.topicsByName.get(name)?.topicId

const removeDeleted = (groupId: number, notedByName: ReadonlyMap<string, Noted>) =>
  Effect.gen(function* () {
    const image = yield* (yield* Metadata).sync
    for (const engine of (yield* ShardEngines).all) {
      for (const id of engine.isShared === true ? [] : yield* engine.list) {
        const name = nameKey(id.tenant, id.topic)
        if (!wasDeleted(image, groupId, name, notedByName.get(name))) continue
        const successor = image.topicsByName.get(name)
        if (successor !== undefined && has(image, groupId, { owners: successor.owners }, id.partition)) continue
        yield* engine.remove(id)
        yield* Effect.annotateLogs(Effect.logInfo("removed a partition of a deleted topic"), { ...id })
      }
    }
  })

const make = (groupId: number, engineName: string) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const engines = yield* ShardEngines
    // A composition may have no disk.
    const engine = yield* engines.engine(engines.all.length === 1 && engines.all[0]?.name === "memory" ? "memory" : engineName)
    const shard = yield* engine.open(
      { tenant: "default", topic: "__topics", partition: 0 },
      { durability: "interval", cleanup: "compact" }
    )
    const notedByName = yield* readNotes(shard)
    if ([...notedByName].some(([name, noted]) => wasDeleted(metadata.image(), groupId, name, noted)))
      yield* removeDeleted(groupId, notedByName)

    const note = (names: Iterable<string>): void => {
      const builder = new RecordBatchBuilder()
      for (const name of names) {
        const noted = noteOf(metadata.image(), groupId, name)
        if (JSON.stringify(notedByName.get(name)) === JSON.stringify(noted)) continue
        if (noted === undefined) notedByName.delete(name)
        else notedByName.set(name, noted)
        builder.append(Date.now(), name, noted && Buffer.from(JSON.stringify(noted)))
        if (builder.sizeBytes > batchBytes) shard.append(builder.finish(), () => {})
      }
      if (builder.count > 0) shard.append(builder.finish(), () => {})
    }
    note([...notedByName.keys(), ...metadata.image().topicsByName.keys()])
    const deleted = new Set<string>()
    const stop = metadata.onChange(({ topics }) => {
      if (topics.added.size > 0) note(topics.added.keys())
      for (const name of topics.removed.keys()) deleted.add(name)
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    yield* Effect.gen(function* () {
      const names = [...deleted]
      if (names.length === 0) return
      yield* removeDeleted(groupId, notedByName)
      note(names.filter((name) => deleted.delete(name)))
    }).pipe(Effect.ignore, Effect.delay(sweepInterval), Effect.forever, Effect.forkScoped)
  })

/** To be built before anything opens a topic. */
export const layer = (groupId: number, engineName = "file"): Layer.Layer<never, never, Metadata | ShardEngines> =>
  Layer.scopedDiscard(
    Effect.catchAll(make(groupId, engineName), ({ message }) =>
      Effect.logWarning(`records of deleted topics remain until the next start: ${message}`)
    )
  )
