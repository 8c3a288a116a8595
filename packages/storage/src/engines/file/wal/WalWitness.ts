/**
 * What the file engine records in its `EngineWitness`: how far the write-ahead log was synced, and in which file.
 */
import type { EngineWitness } from "../../../disk/EngineWitness.js"

export interface SyncedEnd {
  /** The part of the log, and the salt in its header. */
  readonly sequence: number
  readonly salt: number
  /** The frames of that part were synced up to this position. */
  readonly position: number
  /** The number in the name of the part's file, and the size of that file. */
  readonly fileNumber: number
  readonly fileBytes: number
}

export const recordOfSyncedEnd = (end: SyncedEnd): ReadonlyArray<number> => [
  end.sequence,
  end.salt,
  end.position,
  end.fileNumber,
  end.fileBytes
]

export const readSyncedEnd = async (witness: EngineWitness): Promise<SyncedEnd | undefined> => {
  const numbers = await witness.read(5)
  if (numbers === undefined) return undefined
  const [sequence, salt, position, fileNumber, fileBytes] = numbers
  return { sequence, salt, position, fileNumber, fileBytes }
}

/** Completes the message about a log that ends before its witness. */
export const witnessAdvice = ({ path }: EngineWitness): string =>
  `Acknowledged writes are missing. Restore the files, or delete ${path} to start without those writes`
