/**
 * The file in which a node keeps its own generation and those that it has seen of other nodes. It is JSON, and is replaced as a whole.
 *
 * A file that is missing or unreadable proves nothing. The directory then gets a new id, which no other node has seen.
 */
import { Generation } from "@effectmq/schemas/rpc/Generations"
import { type DiskService, readWhole, replaceWhole } from "@effectmq/storage/disk/Disk"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"

const StoredGenerations = Schema.Struct({
  directoryId: Generation.fields.directoryId,
  number: Schema.Int,
  isRolledBack: Schema.Boolean,
  /** By node id. */
  seen: Schema.Array(Schema.Tuple([Schema.Int, Generation]))
})
export type StoredGenerations = typeof StoredGenerations.Type

const decode = Schema.decodeUnknownOption(Schema.fromJsonString(StoredGenerations))

export const readGenerations = async (disk: DiskService, path: string): Promise<StoredGenerations | undefined> =>
  Option.getOrUndefined(decode((await readWhole(disk, path).catch(() => undefined))?.toString()))

/** Resolves once they are durable. */
export const writeGenerations = (disk: DiskService, path: string, stored: StoredGenerations): Promise<void> =>
  replaceWhole(disk, path, JSON.stringify(stored))
