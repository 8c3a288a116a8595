/**
 * The events of `GroupState` as records of `__consumer_offsets`. Their keys have numbers that Apache Kafka does not use.
 * Keys and values are flexible structs of the protocol, so a later release can add tagged fields.
 *
 * | key                        | value                                   |
 * | -------------------------- | --------------------------------------- |
 * | int16 1000, group, ""      | `epochsFields`                          |
 * | int16 1001, group, member  | `subscriptionFields`                    |
 * | int16 1002, group, member  | `assignmentFields`                      |
 */
import { array, bool, bytes, int32, int64, nullable, type Received, type Sent, string } from "../../codec/Field.js"
import { Struct, type Field, type Fields } from "../../codec/Struct.js"
import { WireReader } from "../../codec/WireReader.js"
import { WireWriter } from "../../codec/WireWriter.js"
import type { GroupEvent } from "./GroupState.js"
import { Holdings, noHoldings } from "./Holdings.js"

/** Reads and writes one flexible struct, behind an int16. */
export const recordCodec = <F extends Fields>(fields: F) => {
  const struct = new Struct(fields)
  const readerOf = (encoded: Uint8Array): WireReader => {
    const reader = new WireReader(encoded).begin(0, true)
    // The broker wrote this record, and the limits of that time may have been higher.
    reader.elementsMax = Number.POSITIVE_INFINITY
    reader.int16()
    return reader
  }
  return {
    encode: (value: Sent<F>, prefix = 0): Buffer => {
      const writer = new WireWriter({ sizeBytes: 128 }).begin(0, true)
      writer.uint16(prefix)
      struct.write(writer, value as Record<string, unknown>)
      return writer.copy()
    },
    decode: (encoded: Uint8Array) => struct.read(readerOf(encoded)) as Received<F>,
    decodeInSteps: (encoded: Uint8Array) => struct.readInSteps(readerOf(encoded)) as Generator<void, Received<F>>
  }
}

const holdingList = array({ key: int64, sinceEpoch: int32 })

/** The bytes of `holdingList`, without an object for each partition: a member may hold 100,000 partitions. */
const holdings: Field<Holdings, Holdings, false> = {
  ...holdingList,
  fallback: noHoldings,
  wire: {
    name: holdingList.wire.name,
    zero: noHoldings,
    read: (reader) => {
      const [keys, sinceEpochs]: Array<Array<number>> = [[], []]
      for (let left = reader.arrayLength(); left > 0; left--) {
        keys.push(reader.int64())
        sinceEpochs.push(reader.int32())
        reader.skipTags()
      }
      // Releases up to 0.8.2 wrote the partitions in the order in which they were assigned.
      return Holdings.sorting(keys, sinceEpochs)
    },
    write: (writer, { keys, sinceEpochs }) => {
      writer.length32(keys.length)
      keys.forEach((key, at) => {
        writer.int64(key)
        writer.uint32(sinceEpochs[at])
        // No tagged fields.
        writer.uint8(0)
      })
    }
  }
}

const epochsFields = { isShare: bool, epoch: int32, assignmentEpoch: int32, sinceMs: int64 }
const subscriptionFields = {
  instanceId: nullable(string),
  rackId: nullable(string),
  clientId: string,
  clientHost: string,
  rebalanceTimeoutMs: int32,
  sessionTimeoutMs: int32,
  topicNames: array(string),
  pattern: nullable(string),
  matchedNames: array(string),
  assignor: nullable(string),
  protocols: nullable(array({ name: string, metadata: bytes }))
}
const assignmentFields = { epoch: int32, previousEpoch: int32, assigned: holdings, revoking: holdings, target: array(int64) }

const keys = recordCodec({ groupId: string, memberId: string })
const epochs = recordCodec(epochsFields)
const subscriptions = recordCodec(subscriptionFields)
const assignments = recordCodec(assignmentFields)

const firstKind = 1000
const kinds = ["epochs", "subscription", "assignment"] as const

const valueOf = (event: GroupEvent, sinceMs: number): Buffer | undefined => {
  if (event.value === undefined) return undefined
  if (event.kind === "epochs") return epochs.encode({ ...event.value, isShare: event.value.type === "share", sinceMs })
  if (event.kind === "assignment") return assignments.encode(event.value)
  const { assignor = null, instanceId = null, pattern = null, protocols = null, rackId = null } = event.value
  return subscriptions.encode({ ...event.value, assignor, instanceId, pattern, protocols, rackId })
}

/** `sinceMs`: the wall clock, by which an empty group expires. */
export const encodeEvent = (groupId: string, event: GroupEvent, sinceMs: number): readonly [Buffer, Buffer | undefined] => [
  keys.encode({ groupId, memberId: event.kind === "epochs" ? "" : event.memberId }, firstKind + kinds.indexOf(event.kind)),
  valueOf(event, sinceMs)
]

export interface StoredEvent {
  readonly groupId: string
  readonly event: GroupEvent
  readonly sinceMs?: number
}

/** Returns undefined for keys of other kinds. It yields where its caller may pause. */
export function* decodeEvent(key: Uint8Array, value: Uint8Array | undefined): Generator<void, StoredEvent | undefined> {
  const kind = kinds[new WireReader(key).int16() - firstKind]
  if (kind === undefined) return undefined
  const { groupId, memberId } = keys.decode(key)
  if (value === undefined) return { groupId, event: kind === "epochs" ? { kind, value } : { kind, memberId, value } }
  if (kind === "epochs") {
    const { isShare, sinceMs, ...rest } = epochs.decode(value)
    return { groupId, sinceMs, event: { kind, value: { ...rest, type: isShare ? "share" : "consumer" } } }
  }
  if (kind === "assignment") return { groupId, event: { kind, memberId, value: yield* assignments.decodeInSteps(value) } }
  const read = yield* subscriptions.decodeInSteps(value)
  const subscription = {
    ...read,
    instanceId: read.instanceId ?? undefined,
    rackId: read.rackId ?? undefined,
    pattern: read.pattern ?? undefined,
    assignor: read.assignor ?? undefined,
    protocols: read.protocols?.map(({ metadata, name }) => ({ name, metadata: Buffer.from(metadata) }))
  }
  return { groupId, event: { kind, memberId, value: subscription } }
}
