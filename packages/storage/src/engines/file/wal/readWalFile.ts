/**
 * Reads a whole file of the write-ahead log. A file is filled with zeros when it is created, and a quiet node has overwritten few of them.
 * The zeros at its end are not copied, so the system gives that part of the buffer no memory.
 */
import { type DiskFile, type DiskService, readFully } from "../../../disk/Disk.js"

export const pieceBytes = 1024 * 1024

const isZero = (piece: Buffer): boolean => piece[0] === 0 && piece.subarray(1).equals(piece.subarray(0, -1))

/** `bytes` is the content of the file. It has only zeros from the position `zerosFrom` on. */
export const readWalFile = async (disk: DiskService, file: DiskFile, sizeBytes: number) => {
  let zerosFrom = sizeBytes
  for (let piece: Buffer | undefined; zerosFrom > pieceBytes; zerosFrom -= pieceBytes) {
    piece ??= Buffer.allocUnsafe(pieceBytes)
    if ((await readFully(disk, file, piece, zerosFrom - pieceBytes)) < pieceBytes || !isZero(piece)) break
  }
  const bytes = Buffer.alloc(sizeBytes)
  const count = await readFully(disk, file, bytes.subarray(0, zerosFrom), 0)
  return { bytes: count < zerosFrom ? bytes.subarray(0, count) : bytes, zerosFrom: count }
}
