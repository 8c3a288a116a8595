/**
 * The format of the file that holds the carried tails of many shards. It is a sequence of blocks. Integers are big-endian.
 *
 * | at | field   | type   | meaning                                                           |
 * | -- | ------- | ------ | ----------------------------------------------------------------- |
 * |  0 | crc     | uint32 | CRC-32C of the rest of the block                                  |
 * |  4 | size    | uint32 | bytes of the block                                                |
 * |  8 | start   | double | position of the block in the file                                 |
 * | 16 | entries |        | each is the number of a shard (uint32) and one of its batches     |
 *
 * The batches of one shard are in offset order. The file is named like a segment of shard 0, which does not exist, and is removed like one.
 * Only the bytes up to the size in the catalog count, and they never change.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { batchSizeBytes } from "@effectmq/schemas/record/RecordBatch"
import { DiskError, type DiskService, readFully } from "../../../disk/Disk.js"
import { Segment } from "../segments/Segment.js"
import { corrupt } from "../../../disk/StorageFailure.js"

const blockHeaderBytes = 16
export const entryHeaderBytes = 4

export const tailsFileOf = (generation: number, sizeBytes = 0): Segment => {
  const file = new Segment(0, 0, generation, 0)
  file.sizeBytes = sizeBytes
  return file
}

export class BlockBuilder {
  readonly #bytes: Buffer
  #at = blockHeaderBytes

  /** `entriesBytes` is the exact size of the entries that will be added. */
  constructor(entriesBytes: number) {
    this.#bytes = Buffer.allocUnsafeSlow(blockHeaderBytes + entriesBytes)
  }

  /** Returns the copy of the batch in the block. */
  add(shardNumber: number, batch: Uint8Array): Buffer {
    const start = this.#bytes.writeUInt32BE(shardNumber, this.#at)
    this.#bytes.set(batch, start)
    this.#at = start + batch.length
    return this.#bytes.subarray(start, this.#at)
  }

  finish(position: number): Buffer {
    const bytes = this.#bytes
    bytes.writeUInt32BE(bytes.length, 4)
    bytes.writeDoubleBE(position, 8)
    bytes.writeUInt32BE(crc32c(bytes, 4), 0)
    return bytes
  }
}

/** Reads the block at a position and verifies it. Rejects with `corrupt` if it is damaged or missing. */
export const readBlock = async (disk: DiskService, path: string, position: number, fileBytes: number): Promise<Buffer> => {
  const damaged = () => corrupt(`${path} is damaged at ${position}, in data that was synced`)
  const file = openExisting(disk, path)
  try {
    const sizeBytes = disk.sizeBytes(file)
    if (sizeBytes < fileBytes) throw corrupt(`${path} is truncated to ${sizeBytes} of its ${fileBytes} bytes`)
    const header = Buffer.alloc(blockHeaderBytes)
    await readFully(disk, file, header, position)
    const blockBytes = header.readUInt32BE(4)
    if (blockBytes < blockHeaderBytes || position + blockBytes > fileBytes) throw damaged()
    const block = Buffer.allocUnsafeSlow(blockBytes)
    const isWhole = (await readFully(disk, file, block, position)) === blockBytes
    if (!isWhole || block.readUInt32BE(0) !== crc32c(block, 4) || block.readDoubleBE(8) !== position) throw damaged()
    return block
  } finally {
    disk.close(file)
  }
}

const openExisting = (disk: DiskService, path: string) => {
  try {
    return disk.open(path, "read")
  } catch (error) {
    throw error instanceof DiskError && error.code === "ENOENT" ? corrupt(`${path} is missing`) : error
  }
}

/** The batches are views of the block. */
export const forEachEntry = (block: Buffer, visit: (shardNumber: number, batch: Buffer) => void): void => {
  for (let at = blockHeaderBytes; at < block.length;) {
    const [shardNumber, start] = [block.readUInt32BE(at), at + entryHeaderBytes]
    at = start + batchSizeBytes(block, start)
    visit(shardNumber, block.subarray(start, at))
  }
}
