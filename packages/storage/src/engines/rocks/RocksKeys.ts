/**
 * What lies under which key of the database. Numbers in keys are big-endian, so keys are in offset order; numbers in values are doubles.
 *
 * | key                             | value                                                                         |
 * | ------------------------------- | ----------------------------------------------------------------------------- |
 * | `s` shard u32                   | start offset, clean end, then the shard's name in UTF-8                       |
 * | `r` shard u32, first offset u64 | a run: end offset, bytes, greatest timestamp, first timestamp                 |
 * | `b` shard u32, last offset u64  | a batch; by its last offset, so that one seek finds the batch of any offset   |
 * | `y`                             | the count of synced writes; up to version 0.6.0 the letter y                  |
 *
 * Runs say what a shard has without its batches being read. Every append rewrites the last run of its shard, in the same write.
 */

/** Batches that follow each other: what retention removes at once. */
export interface Run {
  readonly firstOffset: number
  readonly endOffset: number
  readonly sizeBytes: number
  readonly maxTimestampMs: number
  readonly firstTimestampMs: number
}

export interface StoredShard {
  readonly startOffset: number
  /** What lies before was left by a compaction. */
  readonly cleanEnd: number
  readonly name: string
}

const space = { shard: 0x73, run: 0x72, batch: 0x62 } as const

const offsetKey = (first: number, shardNumber: number, offset: number): Buffer => {
  const key = Buffer.allocUnsafe(13)
  key[0] = first
  key.writeUInt32BE(shardNumber, 1)
  key.writeUInt32BE(Math.floor(offset / 0x100000000), 5)
  key.writeUInt32BE(offset % 0x100000000, 9)
  return key
}

export const runKey = (shardNumber: number, firstOffset: number): Buffer => offsetKey(space.run, shardNumber, firstOffset)

export const batchKey = (shardNumber: number, lastOffset: number): Buffer => offsetKey(space.batch, shardNumber, lastOffset)

export const shardKey = (shardNumber: number): Buffer => {
  const key = Buffer.allocUnsafe(5)
  key[0] = space.shard
  key.writeUInt32BE(shardNumber, 1)
  return key
}

export const syncKey = Buffer.from("y")
export const syncKeys = { gte: syncKey, lt: Buffer.from("z") }

export const encodeSyncCount = (count: number): Buffer => {
  const value = Buffer.allocUnsafe(8)
  value.writeDoubleBE(count)
  return value
}

/** undefined if version 0.6.0 or older wrote the value. */
export const decodeSyncCount = (value: Buffer): number | undefined => (value.length === 8 ? value.readDoubleBE(0) : undefined)

/** All shards, and all runs. */
export const shardKeys = { gte: Buffer.from([space.shard]), lt: Buffer.from([space.shard + 1]) }
export const runKeys = { gte: Buffer.from([space.run]), lt: Buffer.from([space.run + 1]) }

export const shardNumberOf = (key: Buffer): number => key.readUInt32BE(1)

export const isShardKey = (key: Buffer): boolean => key[0] === space.shard

/** Whether the key is that of a batch or a run. */
export const isRecordKey = (key: Buffer): boolean => key[0] === space.batch || key[0] === space.run

export const encodeShard = ({ cleanEnd, name, startOffset }: StoredShard): Buffer => {
  const value = Buffer.allocUnsafe(16 + Buffer.byteLength(name))
  value.writeDoubleBE(startOffset, 0)
  value.writeDoubleBE(cleanEnd, 8)
  value.write(name, 16)
  return value
}

export const decodeShard = (value: Buffer): StoredShard => ({
  startOffset: value.readDoubleBE(0),
  cleanEnd: value.readDoubleBE(8),
  name: value.toString("utf8", 16)
})

export const encodeRun = (run: Run): Buffer => {
  const value = Buffer.allocUnsafe(32)
  value.writeDoubleBE(run.endOffset, 0)
  value.writeDoubleBE(run.sizeBytes, 8)
  value.writeDoubleBE(run.maxTimestampMs, 16)
  value.writeDoubleBE(run.firstTimestampMs, 24)
  return value
}

export const decodeRun = (key: Buffer, value: Buffer): Run => ({
  firstOffset: key.readUInt32BE(5) * 0x100000000 + key.readUInt32BE(9),
  endOffset: value.readDoubleBE(0),
  sizeBytes: value.readDoubleBE(8),
  maxTimestampMs: value.readDoubleBE(16),
  firstTimestampMs: value.readDoubleBE(24)
})
