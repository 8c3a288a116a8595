/**
 * `__consumer_offsets` as clients read it: one partition for each shard group that coordinates groups, with the offsets of that group's log.
 * It shows the commits and the classic groups of the client's tenant in Kafka's format, and leaves out the broker's own records and fields.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { FetchEntry } from "../sessions/FetchSet.js"
import { answeredBatches } from "./fetchBatches.js"
import { decodeOffset, encodeOffset, type GroupKey, readGroupKey } from "../groups/core/GroupRecords.js"
import { offsetsTopic } from "@effectmq/metadata/core/placement/Placement"
import { mayDoWithGroup } from "../access/groupRights.js"
import type { Client } from "../sessions/Session.js"
import { describeRuling, hasOnlyAcls, maySeeOffsets, quietly } from "../access/rights.js"
import { nextTurn } from "../requests/turns.js"

const recordUnits = 8

/** The ids of other topics begin at 1. */
export const viewUuidOf = ({ topics }: Client): string => topics.uuidOf({ topicId: 0 })

export const isOffsetsView = (client: Client, name: string, uuid: string): boolean =>
  name === "" ? uuid === viewUuidOf(client) : name === offsetsTopic

export const mayReadView = ({ permissions }: Client): boolean => permissions.subscribe(offsetsTopic)

/** The log behind a partition, or an error code. */
export const viewedLogOf = (client: Client, partition: number): Shard | number => {
  if (!mayReadView(client)) return ErrorCode.topicAuthorizationFailed
  return client.groups.logAt(partition)
}

/** As in Kafka, an ACL to read the topic is enough. A client with other rights sees only what OffsetFetch and DescribeGroups show it. */
const isShown = (client: Client, about: GroupKey): boolean => {
  const name = about.kind === "offset" ? about.topic : undefined
  if (hasOnlyAcls(client))
    return (
      describeRuling(client, `$groups/${about.group}`) !== false && (name === undefined || describeRuling(client, name) !== false)
    )
  if (!mayDoWithGroup(client, "describe", about.group)) return false
  if (name === undefined) return true
  const topic = client.topics.get(name)
  return topic === undefined ? (describeRuling(client, name) ?? client.permissions.subscribe(name)) : maySeeOffsets(client, topic)
}

const shownValueOf = (client: Client, { key, value }: RecordCursor): Buffer | undefined | "hidden" => {
  try {
    const about = key && readGroupKey(key)
    if (about === undefined || !isShown(client, about)) return "hidden"
    if (about.kind === "group" || value === undefined) return value
    const committed = decodeOffset(value)
    if (committed === undefined) return "hidden"
    const { committedMs, leaderEpoch, metadata, offset } = committed
    return encodeOffset({ committedMs, leaderEpoch: Math.max(leaderEpoch, -1), metadata, offset })
  } catch (error) {
    if (error instanceof BytesError) return "hidden"
    throw error
  }
}

/** Each run of shown records becomes one batch. It reads on until it has one, because some clients do not move past an empty batch. */
export const readViewedLog = Effect.fnUntraced(function* (
  shard: Shard,
  { isCommittedOnly, offset: from }: Pick<FetchEntry, "isCommittedOnly" | "offset">,
  bytesMax: number,
  call: Call
) {
  const [client, builder, endOffset] = [quietly(call.client), new RecordBatchBuilder(), shard.committedOffset()]
  const batches: Array<Buffer> = []
  let [offset, baseOffset] = [from, from]
  const endRun = () => builder.count > 0 && batches.push(builder.finish({ baseOffset }))
  while (bytesMax > 0 && batches.length === 0 && offset < endOffset) {
    const read = yield* shard.read(offset, { bytesMax })
    for (const batch of read.batches) {
      for (const record = new RecordCursor(batch); record.next();) {
        if (call.session.budget.charge(recordUnits)) yield* nextTurn(call)
        const value = record.offset < offset ? "hidden" : shownValueOf(client, record)
        if (value === "hidden") continue
        if (record.offset !== baseOffset + builder.count) endRun()
        if (builder.count === 0) baseOffset = record.offset
        builder.append(record.timestampMs, record.key, value)
      }
      endRun()
    }
    if (read.nextOffset <= offset) break
    offset = read.nextOffset
  }
  return {
    ...answeredBatches({ batches, nextOffset: offset }, { isCommittedOnly, offset: from }, endOffset),
    hasMore: offset < endOffset
  }
})
