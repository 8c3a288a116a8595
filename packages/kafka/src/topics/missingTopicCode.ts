/**
 * The error for a topic that is not there, in requests that describe topics.
 */
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { ErrorCode } from "../codec/ErrorCode.js"
import { topicNameProblem } from "./TopicMaker.js"

export const missingTopicCode = (name: string): number =>
  isReservedTopic(name) || topicNameProblem(name) === undefined ? ErrorCode.unknownTopicOrPartition : ErrorCode.invalidTopic
