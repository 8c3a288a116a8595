/**
 * The Raft store's `WitnessFile`. SQLite takes a damaged write-ahead log for one that ends earlier, and the witness shows the difference.
 *
 * Its record:
 *
 *     "EMQw" | format (u8, 1) | store id (16) | sequence (i64) | checksum of that write (u32)
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { DiskService } from "@effectmq/storage/disk/Disk"
import { readWitnessFile, WitnessFile } from "@effectmq/storage/disk/WitnessFile"

const magic = "EMQw"
const format = 1
const idBytes = 16
const recordBytes = magic.length + 1 + idBytes + 8 + 4

export interface Testimony {
  readonly storeId: string
  readonly sequence: number
  /** Of that write. */
  readonly checksum: number
}

const encode = (testimony: Testimony): Buffer => {
  const writer = new ByteWriter({ sizeBytes: recordBytes })
  writer.utf8(magic)
  writer.uint8(format)
  writer.bytes(Buffer.from(testimony.storeId, "hex"))
  writer.int64(testimony.sequence)
  writer.uint32(testimony.checksum)
  return writer.copy()
}

const decode = (record: Uint8Array): ReadonlyArray<Testimony> => {
  const reader = new ByteReader(record)
  if (reader.utf8(magic.length) !== magic || reader.uint8() !== format) return []
  return [{ storeId: reader.bytes(idBytes).toString("hex"), sequence: reader.int64(), checksum: reader.uint32() }]
}

/** The testimonies of the intact sectors, newest first. */
export const readWitness = async (disk: DiskService, path: string): Promise<ReadonlyArray<Testimony>> =>
  ((await readWitnessFile(disk, path, recordBytes)) ?? []).flatMap(decode).sort((one, other) => other.sequence - one.sequence)

/** One or more open witness files, which all get the same record. */
export class Witness {
  private readonly files: ReadonlyArray<WitnessFile>

  constructor(disk: DiskService, paths: ReadonlyArray<string>) {
    this.files = paths.map((path) => new WitnessFile(disk, path))
  }

  /** Writes into the system's cache, off the main thread. */
  async write(testimony: Testimony): Promise<void> {
    const record = encode(testimony)
    for (const file of this.files) await file.writeLater(record, testimony.sequence)
  }

  async sync(): Promise<void> {
    for (const file of this.files) await file.sync()
  }

  close(): void {
    for (const file of this.files) file.close()
  }
}
