/**
 * A write of several buffers that runs off the main thread.
 */
import { type DiskFile, type DiskService, writeFully } from "./Disk.js"
import { backgroundOf } from "./backgroundCalls.js"

export interface DiskWrite {
  readonly file: DiskFile
  /** They must not change until the write has ended. */
  readonly buffers: ReadonlyArray<Uint8Array>
  readonly position: number
}

export const sizeBytesOf = ({ buffers }: DiskWrite): number => buffers.reduce((sum, { length }) => sum + length, 0)

/** Writes all bytes, and continues after short writes. */
export const writeLater = async (disk: DiskService, write: DiskWrite): Promise<void> => {
  const { buffers, file } = write
  const writtenBytes = buffers.length > 1 ? ((await backgroundOf(disk.writev)?.(file, buffers, write.position)) ?? 0) : 0
  let start = 0
  for (const buffer of buffers) {
    const doneBytes = Math.max(0, writtenBytes - start)
    if (doneBytes < buffer.length) await writeFully(disk, file, buffer.subarray(doneBytes), write.position + start + doneBytes)
    start += buffer.length
  }
}
