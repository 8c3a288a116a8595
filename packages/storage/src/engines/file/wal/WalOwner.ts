/**
 * What the write-ahead log needs from the engine that appends to it.
 */
import type { Durability } from "../../../Shard.js"
import type { StorageError } from "../../../StorageError.js"
import type { FrameSource } from "./GroupEncoder.js"
import type { FrameFields } from "./WalFrame.js"

export interface WalEntry extends FrameFields {
  readonly durability: Durability
  /** It waits a moment for the sync of a later entry before it gets its own. */
  readonly canWait: boolean
}

export interface WalOwner<E extends WalEntry> extends FrameSource<E> {
  /** Writes what the frames since the last call refer to; undefined if there is nothing. If it resolves with false, `frameOf` must be asked again. */
  writeReferenced(): Promise<boolean> | undefined
  /** Makes durable what frames refer to, as far as these entries promise it. */
  syncReferenced(entries: ReadonlyArray<E> | "all"): Promise<void>
  /** These are as durable as they asked to be. */
  stored(entries: ReadonlyArray<E>): void
  /** These, all that were not stored, are refused. Returns the ones to keep and write first when there is space again. */
  refused(entries: ReadonlyArray<E>, error: StorageError): Array<E>
  /** A file is full: the ones before want to be written behind and released. */
  rolled(): void
  synced(seconds: number, bytes: number): void
}
