/**
 * The partitions of an OffsetCommit or a TxnOffsetCommit: which of them can be committed, and the answer for all.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { ErrorCode } from "../../codec/ErrorCode.js"
import { commitTimeMs } from "../../groups/core/GroupOffsets.js"
import type { OffsetCommit } from "../../groups/Group.js"
import type { Client } from "../../sessions/Session.js"
import { mayRead, unknownTopicCode } from "../../access/rights.js"

interface WantedOffset {
  readonly partitionIndex: number
  readonly committedOffset: number
  readonly committedLeaderEpoch: number
  readonly committedMetadata: string | null
}

interface WantedTopic {
  readonly name: string
  readonly topicId?: string
  readonly partitions: ReadonlyArray<WantedOffset>
}

/** Of what a client writes beside an offset. */
const metadataCharactersMax = 4096

/** An error of the group goes before that of long metadata. */
const reachesGroup = ({ errorCode }: { readonly errorCode: number }): boolean =>
  errorCode === ErrorCode.none || errorCode === ErrorCode.offsetMetadataTooLarge

const problemOf = (topic: Topic, wanted: WantedOffset): number => {
  if (wanted.partitionIndex < 0 || wanted.partitionIndex >= topic.partitions) return ErrorCode.unknownTopicOrPartition
  const isLong = (wanted.committedMetadata?.length ?? 0) > metadataCharactersMax
  return isLong ? ErrorCode.offsetMetadataTooLarge : ErrorCode.none
}

/** `refusal`: the error of the whole request, if it has one. */
export const checkOffsets = (
  topics: ReadonlyArray<WantedTopic>,
  { isById, refusal }: { readonly refusal: number | undefined; readonly isById: boolean },
  client: Client
) => {
  const commits: Array<OffsetCommit> = []
  const nowMs = agreedNowMs()
  const missingCode = (name: string) => (isById ? ErrorCode.unknownTopicId : unknownTopicCode(client, "read", name))
  const checked = topics.map(({ name, partitions, topicId = "" }) => {
    const topic = isById ? client.topics.byUuid(topicId) : client.topics.get(name)
    let topicCode = refusal
    if (topicCode === undefined && partitions.length > 0) {
      if (topic === undefined) topicCode = missingCode(name)
      else if (!mayRead(client, topic)) topicCode = ErrorCode.topicAuthorizationFailed
    }
    const told = partitions.map((wanted) => {
      const { committedLeaderEpoch, committedMetadata, committedOffset, partitionIndex } = wanted
      const errorCode = topicCode ?? problemOf(topic as Topic, wanted)
      if (errorCode === ErrorCode.none && topic !== undefined) {
        const committed = {
          offset: committedOffset,
          leaderEpoch: committedLeaderEpoch,
          metadata: committedMetadata ?? "",
          committedMs: commitTimeMs(topic, nowMs),
          topicId: topic.topicId
        }
        commits.push({ topic: topic.name, partition: partitionIndex, committed })
      }
      return { partitionIndex, errorCode }
    })
    return { name, topicId, partitions: told }
  })
  return {
    commits,
    reachesGroup: checked.some(({ partitions }) => partitions.some(reachesGroup)),
    /** What was not refused before has this code. */
    answerWith: (errorCode: number) => ({
      topics:
        errorCode === ErrorCode.none
          ? checked
          : checked.map((topic) => ({
              ...topic,
              partitions: topic.partitions.map((one) => (reachesGroup(one) ? { ...one, errorCode } : one))
            }))
    })
  }
}
