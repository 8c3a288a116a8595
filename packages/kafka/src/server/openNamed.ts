/**
 * Begins to open the topics in an object store that a request names, before its handler reaches them. This never changes an answer.
 */
import * as Effect from "effect/Effect"
import type { ApiTable } from "../codec/ApiTable.js"
import { readRequestHeader } from "../codec/RequestHeader.js"
import { WireReader } from "../codec/WireReader.js"
import type { ServerContext } from "./ServerContext.js"
import type { Client } from "../sessions/Session.js"
import { mayRead, mayWrite, quietly } from "../access/rights.js"

const apis: ReadonlySet<string> = new Set([
  "Produce",
  "Fetch",
  "ShareFetch",
  "ListOffsets",
  "OffsetForLeaderEpoch",
  "DeleteRecords",
  "DescribeProducers"
])

/** Those APIs have the same structure under different names. */
interface NamedTopic {
  readonly name?: string
  readonly topic?: string
  readonly topicId?: string
  readonly partitionData?: ReadonlyArray<{ readonly index: number }>
  readonly partitions?: ReadonlyArray<{ readonly partition?: number; readonly partitionIndex?: number }>
  readonly partitionIndexes?: ReadonlyArray<number>
}

const topicsMax = 4096
/** A longer request is looked at only when its turn comes. */
const waitingElementsMax = 64

const firstIndexOf = ({ partitionData, partitionIndexes, partitions }: NamedTopic): number =>
  partitionData?.[0]?.index ?? partitions?.[0]?.partition ?? partitions?.[0]?.partitionIndex ?? partitionIndexes?.[0] ?? -1

export const openNamed = (context: ServerContext, client: Client, table: ApiTable, request: unknown): void => {
  if (!apis.has(table.name) || !client.topics.hasObjectStore) return
  const { topicData, topics = topicData ?? [] } = request as Partial<Record<"topics" | "topicData", ReadonlyArray<NamedTopic>>>
  const openings: Array<Effect.Effect<void>> = []
  for (const named of topics.slice(0, topicsMax)) {
    const [name, index] = [named.name ?? named.topic, firstIndexOf(named)]
    const topic = name ? client.topics.get(name) : client.topics.byUuid(named.topicId ?? "")
    if (topic === undefined || !client.topics.isColdPartition(topic, index)) continue
    if (mayRead(quietly(client), topic) || mayWrite(quietly(client), topic)) openings.push(client.topics.ahead.from(topic, index))
  }
  if (openings.length > 0) context.run(Effect.all(openings, { discard: true }), () => {})
}

const seenFrames = new WeakSet<Buffer>()

/** Does the same for the requests that wait behind the current one. */
export const openWaiting = (context: ServerContext, client: Client, frames: ReadonlyArray<Buffer>): void => {
  for (const frame of frames.slice(0, topicsMax / waitingElementsMax)) {
    if (seenFrames.has(frame)) continue
    seenFrames.add(frame)
    try {
      const reader = new WireReader().reset(frame) as WireReader
      const { apiKey, version } = readRequestHeader(reader)
      const table = context.apisByKey[apiKey]?.table
      if (table === undefined || !apis.has(table.name) || !table.has(version)) continue
      reader.elementsMax = waitingElementsMax
      if (version >= table.flexibleSince) reader.begin(version, true).skipTags()
      openNamed(context, client, table, table.readRequest(reader, version))
    } catch {
      // A malformed request is reported when its turn comes.
    }
  }
}
