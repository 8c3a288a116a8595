/**
 * Checks the entries that a connection has kept from its previous fetch without a session. The answer must be the same as with new entries.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { mayRead, quietly } from "../access/rights.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { FetchEntry } from "../sessions/FetchSet.js"
import type { Client } from "../sessions/Session.js"
import { epochErrorCode } from "../topics/leaderEpochs.js"

/** Returns undefined for a topic that does not exist or that the client may not read. `readEntry` then reports the refusal. */
export const readableTopic = (client: Client, name: string, topicId: string): Topic | undefined => {
  const topic = name === "" ? client.topics.byUuid(topicId) : client.topics.get(name)
  return topic !== undefined && mayRead(quietly(client), topic) ? topic : undefined
}

/** An entry keeps its partition only while this node leads it, and while the topic is unchanged. */
export const dropIfOutdated = (entry: FetchEntry, topic: Topic | undefined, client: Client): void => {
  const { partition } = entry
  const isCurrent = partition !== undefined && partition.topic === topic && !partition.isClosed
  if (!isCurrent || !client.topics.leads(topic, entry.index)) entry.drop()
}

/** Whether a read would find neither records nor an error. */
export const isCaughtUp = ({ endOffset, leaderEpoch, offset, partition }: FetchEntry): boolean =>
  partition !== undefined && offset === endOffset && epochErrorCode(partition.leaderEpoch, leaderEpoch) === ErrorCode.none
