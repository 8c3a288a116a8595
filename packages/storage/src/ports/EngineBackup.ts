/**
 * A copy of a storage engine as of one moment: files that, in an empty directory, are an engine with the same shards.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { Stream } from "effect/Stream"
import type { StorageError } from "../StorageError.js"

export interface BackupFile {
  /** Below the engine's directory, with slashes. */
  readonly path: string
  readonly sizeBytes: number
  /** Bytes from a position on: as many as are asked for, fewer only at the end. */
  read(position: number, bytesMax: number): Effect.Effect<Uint8Array, StorageError>
  /** After the file has been read from start to end: the damage that was found in it. The rest of the copy is still usable. */
  damage?(): string | undefined
}

export const fileOfBytes = (path: string, bytes: Uint8Array): BackupFile => ({
  path,
  sizeBytes: bytes.length,
  read: (position, bytesMax) => Effect.succeed(bytes.subarray(position, position + bytesMax))
})

/** Tells an engine that prepares a backup which shards only wait for their removal. It may leave their records out. */
export class IsDeletedShard extends Context.Reference("@effectmq/storage/EngineBackup/IsDeletedShard", {
  defaultValue:
    () =>
    (_id: ShardId): boolean =>
      false
}) {}

/** A backup whose slow preparations are done, so that several engines can be captured within one short pause. */
export interface PreparedBackup {
  /**
   * Fixes the content of the backup, and can be run once. A write that the backup lacks neither completes nor becomes readable until the
   * scope of this effect closes.
   */
  readonly capture: Effect.Effect<CapturedBackup, StorageError, Scope>
}

export interface CapturedBackup {
  /** Waits until the files can be read. They stay readable until the scope of the preparation closes. */
  readonly files: Effect.Effect<Stream<BackupFile, StorageError>, StorageError>
}

/** Captures a backup of one engine, and resumes its writes immediately. */
export const captureAlone = ({ capture }: PreparedBackup): CapturedBackup["files"] =>
  Effect.flatMap(Effect.scoped(capture), ({ files }) => files)
