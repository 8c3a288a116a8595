/**
 * What only the records themselves tell: that each of a compacted topic has a key, and that the client may publish to the MQTT topic of each.
 * Only topics that need it have their batches opened.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { streamTopicOf } from "@effectmq/messaging/core/StreamTopic"
import { streamKeyOf } from "@effectmq/messaging/StreamRecord"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import { compacts } from "@effectmq/storage/Shard"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Client } from "../Session.js"
import { mayPublish } from "./rights.js"

export interface RecordsProblem {
  readonly errorCode: number
  readonly message: string
  /** Those at fault, by their place in the batch. */
  readonly recordIndexes: ReadonlyArray<number>
}

const unreadable: RecordsProblem = {
  errorCode: ErrorCode.invalidRecord,
  message: "the records of the batch cannot be read",
  recordIndexes: []
}

export const checkRecords = (client: Client, topic: Topic, batch: Buffer): RecordsProblem | undefined => {
  const { mqttFilter } = topic
  const needsKeys = compacts(topic.cleanup)
  const needsRights = mqttFilter !== undefined
  if (!needsKeys && !needsRights) return undefined
  const keyless: Array<number> = []
  const denied: Array<number> = []
  let index = 0
  try {
    forEachRecord(decompressBatch(batch), (record) => {
      if (needsKeys && record.key === undefined) keyless.push(index)
      if (needsRights && !mayPublish(client, streamTopicOf(mqttFilter, topic.name, streamKeyOf(record)))) {
        denied.push(index)
      }
      index++
    })
  } catch (error) {
    if (error instanceof BytesError) return unreadable
    throw error
  }
  if (denied.length > 0) {
    const message = "the client may not publish to the MQTT topic of a record"
    return { errorCode: ErrorCode.topicAuthorizationFailed, message, recordIndexes: denied }
  }
  if (keyless.length === 0) return undefined
  return { errorCode: ErrorCode.invalidRecord, message: "a record of a compacted topic needs a key", recordIndexes: keyless }
}
