/**
 * What the compacted topic `__amqp-settled` says of the lanes of queues. The newest record of a key counts; one without a value removes it.
 * Integers are zigzag varlongs.
 *
 * | key                 | value, version 1                                                                                    |
 * | ------------------- | --------------------------------------------------------------------------------------------------- |
 * | shard               | u8 version, lowest unsettled offset, offset before which messages may have been given out, offset up to which the bytes are counted, those bytes; count of messages that came back, of each its offset less the lowest and how often |
 * |                     | version 2 goes on: from which offset, less the lowest, and up to which there may be messages that a restart forgets |
 * | shard 0 page        | u8 version, then one bit for each of 8192 offsets, 1 settled, the lowest first; zeros at the end are left out |
 * | queue 0 removed     | u8 version: its shards are being removed                                                            |
 * | queue 0 leftover    | u8 version: its shards are not those of the queue that has its name now                             |
 * | 0 running           | u8 version: queues are open. Found at a start, it means that they were not closed                   |
 *
 * No record speaks of an offset that was not committed when it was written: after a crash another message could have it.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { BytesError } from "@effectmq/bytes/BytesError"
import { pageOffsets, type SettledPage } from "../core/SettledOffsets.js"

const version = 1
/** Written where there is something for it to say, so that a broker of before reads the others. */
const headVersion = 2
const separator = "\u0000"
const removedMark = "removed"
/** More are forgotten: those messages begin to be counted anew after a crash. */
const failuresMax = 4096

export interface LaneHead {
  readonly lowest: number
  readonly givenOut: number
  readonly countedTo: number
  readonly bytes: number
  readonly failures: ReadonlyArray<readonly [offset: number, failures: number]>
  /** Between these offsets there may be messages that were not to outlive the process. */
  readonly passing?: readonly [from: number, to: number]
}

export const headKey = (shard: string): string => shard
export const pageKey = (shard: string, page: number): string => `${shard}${separator}${page}`
export const leftoverSuffix = `${separator}leftover`
export const runningKey = `${separator}running`
export const removedKey = (queue: string): string => `${queue}${separator}${removedMark}`

/** The parts of a key: `page` undefined for a head, "removed" for a queue that is being removed. */
export const readKey = (key: string): { readonly name: string; readonly page: number | "removed" | undefined } => {
  const at = key.indexOf(separator)
  if (at === -1) return { name: key, page: undefined }
  const rest = key.slice(at + 1)
  return { name: key.slice(0, at), page: rest === removedMark ? removedMark : Number(rest) }
}

/** Shared, because allocating its buffer costs much more than encoding a head. */
const headWriter = new ByteWriter({ sizeBytes: 1024 })

export const encodeHead = ({ lowest, givenOut, countedTo, bytes, failures, passing }: LaneHead): Buffer => {
  const writer = headWriter
  writer.reset()
  writer.uint8(passing === undefined ? version : headVersion)
  writer.varlong(lowest)
  writer.varlong(givenOut)
  writer.varlong(countedTo)
  writer.varlong(bytes)
  const kept = failures.slice(0, failuresMax)
  writer.varlong(kept.length)
  for (const [offset, count] of kept) {
    writer.varlong(offset - lowest)
    writer.varlong(count)
  }
  for (const offset of passing ?? []) writer.varlong(offset - lowest)
  return writer.copy()
}

const begin = (value: Uint8Array, versionMax = version): ByteReader => {
  const reader = new ByteReader(value)
  const found = reader.uint8()
  if (found < version || found > versionMax) throw new BytesError(`a record of settled messages of version ${found}`)
  return reader
}

/** @throws BytesError */
export const decodeHead = (value: Uint8Array): LaneHead => {
  const reader = begin(value, headVersion)
  const lowest = reader.varlong()
  const givenOut = reader.varlong()
  const countedTo = reader.varlong()
  const bytes = reader.varlong()
  const count = reader.varlong()
  const failures: Array<readonly [number, number]> = []
  for (let index = 0; index < count; index++) failures.push([lowest + reader.varlong(), reader.varlong()])
  const head = { lowest, givenOut, countedTo, bytes, failures }
  return value[0] === version ? head : { ...head, passing: [lowest + reader.varlong(), lowest + reader.varlong()] }
}

/** The bits below `bitsMax` of a page. */
export const encodePage = (page: SettledPage, bitsMax = pageOffsets): Buffer => {
  const bits = Buffer.alloc(1 + pageOffsets / 8)
  bits[0] = version
  let end = 1
  for (let at = 0; at < bitsMax; at++) {
    if (page.bits !== undefined && ((page.bits[at >>> 5] as number) & (1 << (at & 31))) === 0) continue
    end = 2 + (at >>> 3)
    bits[end - 1] = (bits[end - 1] as number) | (1 << (at & 7))
  }
  return bits.subarray(0, end)
}

/** @throws BytesError */
export const decodePage = (value: Uint8Array): SettledPage => {
  begin(value)
  const bits = new Uint32Array(pageOffsets / 32)
  let count = 0
  for (let at = 0; at < Math.min(pageOffsets, (value.length - 1) * 8); at++) {
    if (((value[1 + (at >>> 3)] as number) & (1 << (at & 7))) === 0) continue
    bits[at >>> 5] = (bits[at >>> 5] as number) | (1 << (at & 31))
    count++
  }
  return { bits: count === pageOffsets ? undefined : bits, count }
}
