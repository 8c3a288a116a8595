/**
 * What classic consumers put into JoinGroup and get from SyncGroup. A newer version is read as the newest known: versions only add fields.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { array, bytes, int32, nullable, type Received, since, string } from "../../codec/Field.js"
import { Struct, type Fields } from "../../codec/Struct.js"
import { WireReader } from "../../codec/WireReader.js"
import { WireWriter } from "../../codec/WireWriter.js"
import { limits } from "../../limits.js"
import { sortedKeys, topicsOf, type GroupTopics, isPartitionIndex, type PartitionKey, partitionKey } from "./PartitionKey.js"

const newestVersion = 3
const elementsMax = limits.classicMemberElementsMax

const topicPartitions = array({ topic: string, partitions: array(int32) })

const subscriptionFields = {
  topics: array(string),
  userData: nullable(bytes),
  ownedPartitions: since(1, topicPartitions),
  generationId: since(2, int32),
  rackId: since(3, nullable(string))
}
const assignmentFields = { assignedPartitions: topicPartitions, userData: nullable(bytes) }

/** Counts the array elements that several reads have decoded. */
export interface DecodingWork {
  elements: number
  /** Whether a read has failed because its bytes list too many elements. */
  isOverLimit?: boolean
}

/** The function gives undefined for bytes that are something else, or that list too many elements. */
const readerOf = <F extends Fields>(fields: F) => {
  const struct = new Struct(fields)
  return (encoded: Buffer, work?: DecodingWork): Received<F> | undefined => {
    const reader = new WireReader(encoded)
    reader.elementsMax = elementsMax
    try {
      const version = reader.int16()
      return version < 0 ? undefined : (struct.read(reader.begin(Math.min(version, newestVersion), false)) as Received<F>)
    } catch (error) {
      if (!(error instanceof BytesError)) throw error
      if (work !== undefined && reader.elements > elementsMax) work.isOverLimit = true
      return undefined
    } finally {
      if (work !== undefined) work.elements += Math.min(reader.elements, elementsMax)
    }
  }
}

export const readSubscription = readerOf(subscriptionFields)
export const readAssignment = readerOf(assignmentFields)

type AssignedPartitions = Received<typeof assignmentFields>["assignedPartitions"]

const partitionsOnly = new Struct({ assignedPartitions: topicPartitions })

/**
 * The partitions of each member, by member id; none for bytes that are something else. Decodes at most `bytesMax` in total, not counting user
 * data. The member that exceeds this limit and all later members are omitted.
 */
export const readAssignedPartitions = (
  members: Iterable<{ readonly memberId: string; readonly assignment: Buffer }>,
  bytesMax: number
): ReadonlyMap<string, AssignedPartitions> => {
  const partitionsByMemberId = new Map<string, AssignedPartitions>()
  let bytesLeft = bytesMax
  for (const { assignment, memberId } of members) {
    if (bytesLeft <= 0) break
    const encoded = assignment.subarray(0, bytesLeft)
    const reader = new WireReader(encoded)
    try {
      const isConsumer = encoded.length > 0 && reader.int16() >= 0
      const read = isConsumer ? (partitionsOnly.read(reader.begin(0, false)) as Received<typeof assignmentFields>) : undefined
      partitionsByMemberId.set(memberId, read?.assignedPartitions ?? [])
    } catch (error) {
      if (!(error instanceof BytesError)) throw error
      if (encoded.length < assignment.length) break
      partitionsByMemberId.set(memberId, [])
    }
    // A malformed assignment can announce many more elements than it has.
    bytesLeft -= Math.max(encoded.length - reader.remaining, reader.elements)
  }
  return partitionsByMemberId
}

export const keysOf = (named: AssignedPartitions, topics: GroupTopics): Array<PartitionKey> =>
  named.flatMap(({ partitions, topic: name }) => {
    const topic = topics.get(name)
    return topic === undefined ? [] : partitions.filter(isPartitionIndex).map((index) => partitionKey(topic.topicId, index))
  })

const assignment = new Struct(assignmentFields)

/** The partitions that belong to the topics named, in the version of the member's `subscription`. */
export const encodeAssignment = (
  keys: Iterable<PartitionKey>,
  names: ReadonlyArray<string>,
  topics: GroupTopics,
  subscription: Buffer
): Buffer => {
  const indexesByTopic = new Map(topicsOf(sortedKeys(keys)))
  const assignedPartitions = names.flatMap((topic) => {
    const partitions = indexesByTopic.get(topics.get(topic)?.topicId ?? -1)
    return partitions === undefined ? [] : [{ topic, partitions }]
  })
  const version = Math.min(subscription.readInt16BE(0), newestVersion)
  const writer = new WireWriter({ sizeBytes: 256 }).begin(version, false)
  writer.uint16(version)
  assignment.write(writer, { assignedPartitions, userData: null })
  return writer.copy()
}
