/**
 * How far MQTT subscribers have been given what others appended to bound topics: one position for each partition, kept in the compacted
 * topic `__streams`. Rules and connectors keep theirs likewise in `__effectmq_positions`, with a reader's name after the key.
 *
 * | key                 | value, version 1                     |
 * | ------------------- | ------------------------------------ |
 * | topic id / partition | version, next offset; zigzag varlongs |
 *
 * A crash goes back to the last position that was written: subscribers get what lies between again, which QoS 1 allows.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { StateCodec } from "@effectmq/eventsource/tables/StateCodec"
import { StateTable } from "@effectmq/eventsource/tables/StateTable"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { Time } from "@effectmq/runtime/clock/Time"

const version = 1

export const encodeStreamPosition = (position: number): Buffer => {
  const writer = new ByteWriter({ sizeBytes: 32 })
  writer.varlong(version)
  writer.varlong(position)
  return writer.copy()
}

/** undefined where the version is not known. */
export const decodeStreamPosition = (value: Uint8Array): number | undefined => {
  const reader = new ByteReader(value)
  return reader.varlong() === version ? reader.varlong() : undefined
}

const keyOf = (topicId: number, partition: number, reader: string | undefined): string =>
  reader === undefined ? `${topicId}/${partition}` : `${topicId}/${partition}/${reader}`

const codec: StateCodec<number> = {
  append: (builder, key, position, nowMs) => builder.append(nowMs, key, encodeStreamPosition(position)),
  read: ({ value }) => {
    const position = value && decodeStreamPosition(value)
    if (position === undefined) throw new BytesError("a position has an unknown version")
    return position
  }
}

export class StreamPositions {
  private readonly positionsByKey = new Map<string, number>()
  private readonly table: StateTable<number>

  private constructor(shard: Shard, time: Time) {
    this.table = new StateTable(shard, time, codec, this.positionsByKey)
  }

  static open(shard: Shard, time: Time): Effect.Effect<StreamPositions, StorageError | OffsetOutOfRange> {
    return Effect.suspend(() => {
      const positions = new StreamPositions(shard, time)
      return Effect.as(positions.table.replay(), positions)
    })
  }

  /** It has no positions and no pending writes. */
  get isIdle(): boolean {
    return this.positionsByKey.size === 0 && this.table.isIdle
  }

  get(topicId: number, partition: number, reader?: string): number | undefined {
    return this.positionsByKey.get(keyOf(topicId, partition, reader))
  }

  /** The positions of all named readers in a partition. */
  byReader(topicId: number, partition: number): Map<string, number> {
    const prefix = keyOf(topicId, partition, "")
    const found = new Map<string, number>()
    for (const [key, position] of this.positionsByKey) if (key.startsWith(prefix)) found.set(key.slice(prefix.length), position)
    return found
  }

  /** undefined forgets it. */
  set(topicId: number, partition: number, position: number | undefined, reader?: string): void {
    this.write(keyOf(topicId, partition, reader), position)
  }

  /** Forgets all positions of that reader. */
  forget(reader: string): void {
    for (const key of [...this.positionsByKey.keys()]) if (key.split("/")[2] === reader) this.write(key, undefined)
  }

  private write(key: string, position: number | undefined): void {
    if (this.positionsByKey.get(key) !== position) this.table.set(key, position)
  }

  /** Like `set`, and waits until it is stored. */
  store(topicId: number, partition: number, position: number | undefined, reader?: string): Effect.Effect<void, StorageError> {
    return awaitCallback((resume) => {
      const done = (error: StorageError | undefined) => resume(error === undefined ? Effect.void : Effect.fail(error))
      this.table.set(keyOf(topicId, partition, reader), position, done)
    })
  }

  /** Forgets the positions of all topics that are not among these. Ids above `knownIdMax` stay: the caller may not have heard of them yet. */
  keepOnly(topicIds: ReadonlySet<number>, knownIdMax = Number.POSITIVE_INFINITY): void {
    for (const key of [...this.positionsByKey.keys()]) {
      const topicId = Number.parseInt(key, 10)
      if (topicId <= knownIdMax && !topicIds.has(topicId)) this.write(key, undefined)
    }
  }

  /** Appends what has gathered in this tick. */
  flush(): void {
    this.table.flush()
  }
}
