/**
 * What the compacted topic `__consumer_offsets` holds: the records of Apache Kafka, so that tools that read its topic read this one.
 * Keys of other numbers belong to other kinds of groups and are passed over. Big-endian; a string is its length as int16 and its UTF-8,
 * bytes their length as int32; -1 is null.
 *
 * | key                                  | value, version 3                                                                    |
 * | ------------------------------------ | ----------------------------------------------------------------------------------- |
 * | int16 1, group, topic, int32 partition | int16 version, int64 offset, int32 leaderEpoch, string metadata, int64 commitTimestamp |
 * |                                      | and, unlike Kafka, int64 topicId                                                    |
 * | int16 2, group                       | int16 version, string protocolType, int32 generation, string protocol, string leader, |
 * |                                      | int64 currentStateTimestamp, int32 count, then of each member:                      |
 * |                                      | string memberId, string groupInstanceId, string clientId, string clientHost,        |
 * |                                      | int32 rebalanceTimeout, int32 sessionTimeout, bytes subscription, bytes assignment  |
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"

export interface CommittedOffset {
  readonly offset: number
  /** -1: the client did not say. */
  readonly leaderEpoch: number
  readonly metadata: string
  readonly committedMs: number
  /** Absent in offsets that release 0.6.0 or earlier has stored. */
  readonly topicId?: number
}

export interface StoredMember {
  readonly memberId: string
  readonly instanceId: string | undefined
  readonly clientId: string
  readonly clientHost: string
  readonly rebalanceTimeoutMs: number
  readonly sessionTimeoutMs: number
  /** What it said of itself for the protocol that was chosen. */
  readonly metadata: Buffer
  readonly assignment: Buffer
}

/** A group between two rebalances; without members it is empty. */
export interface StoredGroup {
  readonly protocolType: string
  readonly generation: number
  readonly protocolName: string | undefined
  readonly leaderId: string | undefined
  readonly members: ReadonlyArray<StoredMember>
}

export type GroupKey =
  | { readonly kind: "offset"; readonly group: string; readonly topic: string; readonly partition: number }
  | { readonly kind: "group"; readonly group: string }

const offsetKind = 1
const groupKind = 2
/** The newest of the layout above; each has all fields of those before. */
const version = 3

/** Whether its length fits an int16. */
export const isStorable = (text: string): boolean => 3 * text.length <= 0x7fff || Buffer.byteLength(text) <= 0x7fff

const putString = (writer: ByteWriter, text: string | undefined): void => {
  const at = writer.position
  writer.uint16(-1)
  if (text !== undefined) writer.setUint16(at, writer.utf8(text))
}

const putBytes = (writer: ByteWriter, bytes: Uint8Array): void => {
  writer.uint32(bytes.length)
  writer.bytes(bytes)
}

const getString = (reader: ByteReader): string | undefined => {
  const length = reader.int16()
  return length < 0 ? undefined : length === 0 ? "" : reader.utf8(length)
}

const getText = (reader: ByteReader): string => getString(reader) ?? ""

const getBytes = (reader: ByteReader): Buffer => Buffer.from(reader.bytes(Math.max(0, reader.int32())))

/** One commit can have thousands of records, and a writer for each would cost more than all the rest. */
const offsetWriter = new ByteWriter({ sizeBytes: 256 })

const beginOffsetRecord = (): ByteWriter => {
  offsetWriter.position = 0
  return offsetWriter
}

export const offsetKey = (group: string, topic: string, partition: number): Buffer => {
  const writer = beginOffsetRecord()
  writer.uint16(offsetKind)
  putString(writer, group)
  putString(writer, topic)
  writer.uint32(partition)
  return writer.copy()
}

export const groupKey = (group: string): Buffer => {
  const writer = new ByteWriter({ sizeBytes: 64 })
  writer.uint16(groupKind)
  putString(writer, group)
  return writer.copy()
}

/** undefined for keys of other kinds. */
export const readGroupKey = (key: Uint8Array): GroupKey | undefined => {
  const reader = new ByteReader(key)
  const kind = reader.int16()
  if (kind === groupKind) return { kind: "group", group: getText(reader) }
  if (kind !== offsetKind) return undefined
  return { kind: "offset", group: getText(reader), topic: getText(reader), partition: reader.int32() }
}

export const encodeOffset = ({ committedMs, leaderEpoch, metadata, offset, topicId }: CommittedOffset): Buffer => {
  const writer = beginOffsetRecord()
  writer.uint16(version)
  writer.int64(offset)
  writer.uint32(leaderEpoch)
  putString(writer, metadata)
  writer.int64(committedMs)
  if (topicId !== undefined) writer.int64(topicId)
  return writer.copy()
}

/** undefined where the version is not known. */
export const decodeOffset = (value: Uint8Array): CommittedOffset | undefined => {
  const reader = new ByteReader(value)
  if (reader.int16() !== version) return undefined
  const offset = reader.int64()
  const leaderEpoch = reader.int32()
  const metadata = getText(reader)
  const committedMs = reader.int64()
  return reader.remaining === 0
    ? { offset, leaderEpoch, metadata, committedMs }
    : { offset, leaderEpoch, metadata, committedMs, topicId: reader.int64() }
}

/** `sinceMs`: since when it is as it is. */
export const encodeGroup = (group: StoredGroup, sinceMs: number): Buffer => {
  const writer = new ByteWriter({ sizeBytes: 256 })
  writer.uint16(version)
  putString(writer, group.protocolType)
  writer.uint32(group.generation)
  putString(writer, group.protocolName)
  putString(writer, group.leaderId)
  writer.int64(sinceMs)
  writer.uint32(group.members.length)
  for (const member of group.members) {
    putString(writer, member.memberId)
    putString(writer, member.instanceId)
    putString(writer, member.clientId)
    putString(writer, member.clientHost)
    writer.uint32(member.rebalanceTimeoutMs)
    writer.uint32(member.sessionTimeoutMs)
    putBytes(writer, member.metadata)
    putBytes(writer, member.assignment)
  }
  return writer.copy()
}

/** undefined where the version is not known. */
export const decodeGroup = (value: Uint8Array): (StoredGroup & { readonly sinceMs: number }) | undefined => {
  const reader = new ByteReader(value)
  if (reader.int16() !== version) return undefined
  return {
    protocolType: getText(reader),
    generation: reader.int32(),
    protocolName: getString(reader),
    leaderId: getString(reader),
    sinceMs: reader.int64(),
    members: Array.from({ length: reader.int32() }, () => ({
      memberId: getText(reader),
      instanceId: getString(reader),
      clientId: getText(reader),
      clientHost: getText(reader),
      rebalanceTimeoutMs: reader.int32(),
      sessionTimeoutMs: reader.int32(),
      metadata: getBytes(reader),
      assignment: getBytes(reader)
    }))
  }
}
