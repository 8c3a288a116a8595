/**
 * The disk calls of one group commit: a write, a sync of the same file, and the write of a witness. Each call begins only if the one before it
 * has succeeded.
 */
import type { DiskFile, DiskService } from "./Disk.js"
import { type DiskWrite, writeLater } from "./DiskWrite.js"

export interface Commit {
  readonly file: DiskFile
  readonly write?: DiskWrite | undefined
  /** Called once if there is a write, with its error if it has failed, and before the commit settles. */
  readonly written?: ((error?: unknown) => void) | undefined
  /** Whether the caller gains from hearing of the write before the sync has ended. */
  readonly reportsWrite?: boolean | undefined
  /** Another sync, which runs at the same time and must succeed before the witness is written. */
  readonly otherSync?: Promise<void> | undefined
  readonly witness?: DiskWrite | undefined
}

export interface CommitResult {
  /** False if the write has failed. A failed sync rejects the commit. */
  readonly isSynced: boolean
  readonly witnessError?: unknown
}

/** Makes the calls one by one, on any disk. */
export const commitInSteps = async (disk: DiskService, commit: Commit): Promise<CommitResult> => {
  const { file, otherSync, witness, write, written } = commit
  if (write !== undefined) {
    const error = await writeLater(disk, write).catch((cause: unknown) => cause)
    written?.(error)
    if (error !== undefined) return { isSynced: false }
  }
  const sync = disk.sync(file)
  if (otherSync !== undefined) await Promise.allSettled([sync, otherSync])
  await Promise.all([sync, otherSync])
  return { isSynced: true, witnessError: witness && (await writeLater(disk, witness).catch((cause: unknown) => cause)) }
}
