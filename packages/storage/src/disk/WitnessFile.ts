/**
 * A small file that records how far a store has acknowledged writes. A store whose own files end earlier has lost data: without the witness, a
 * truncated, zeroed or outdated log looks like one whose last write was torn.
 *
 * The witness is written after the store's sync, so it never claims more than is durable. It is exact after a crash of the process. After a
 * power loss it is a lower bound, because the acknowledgement does not wait for the witness to be synced.
 *
 * The file has two sectors of 512 bytes, which are written in turn so that one survives a torn write of the other. Each sector holds the store's
 * record, followed by the CRC-32C of that record.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { type DiskFile, type DiskService, readWhole, writevFully } from "./Disk.js"
import { type DiskWrite, writeLater } from "./DiskWrite.js"

const sectorBytes = 512
const checksumBytes = 4

/** The records of those sectors that are intact, or undefined if there is no such file. */
export const readWitnessFile = async (
  disk: DiskService,
  path: string,
  recordBytes: number
): Promise<ReadonlyArray<Buffer> | undefined> => {
  const bytes = await readWhole(disk, path)
  if (bytes === undefined) return undefined
  return [0, sectorBytes].flatMap((start) => {
    const end = start + recordBytes
    const isIntact = end + checksumBytes <= bytes.length && bytes.readUInt32BE(end) === crc32c(bytes, start, end)
    return isIntact ? [bytes.subarray(start, end)] : []
  })
}

export class WitnessFile {
  private readonly file: DiskFile

  constructor(
    private readonly disk: DiskService,
    path: string
  ) {
    this.file = disk.open(path, "write")
  }

  /** Writes into the system's cache without waiting. Consecutive values of `turn` go to different sectors. */
  write(record: Uint8Array, turn: number): void {
    const { buffers, position } = this.writeOf(record, turn)
    writevFully(this.disk, this.file, buffers, position)
  }

  /** Like `write`, but off the main thread. */
  writeLater(record: Uint8Array, turn: number): Promise<void> {
    return writeLater(this.disk, this.writeOf(record, turn))
  }

  /** The write for a caller that makes it together with other calls. */
  writeOf(record: Uint8Array, turn: number): DiskWrite {
    const bytes = Buffer.allocUnsafe(record.length + checksumBytes)
    bytes.set(record)
    bytes.writeUInt32BE(crc32c(record), record.length)
    return { file: this.file, buffers: [bytes], position: (turn % 2) * sectorBytes }
  }

  sync(): Promise<void> {
    return this.disk.sync(this.file)
  }

  close(): void {
    this.disk.close(this.file)
  }
}
