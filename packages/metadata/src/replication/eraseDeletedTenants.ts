/**
 * Erases the users, secrets and other objects of deleted tenants from this member's Raft store. An idle cluster would keep them in its log
 * and its snapshot indefinitely.
 */
import type { RaftNodeService } from "@effectmq/raft/RaftNode"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { deletedTenants } from "@effectmq/schemas/metadata/DeletedTenant"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import type { Image } from "../core/image/Image.js"
import type { MetadataService } from "../Metadata.js"

/** One erasure covers the deletions of this time. */
export const erasureDelayMs = 5 * 60_000
/** SQLite rewrites the store on the node's thread. With a larger snapshot, that could take as long as an election timeout. */
const snapshotBytesMax = 16 * 1024 * 1024

const recordsOf = (image: Image) => image.definitions.setOf(deletedTenants.kind, defaultTenant)

export const eraseDeletedTenants = Effect.fnUntraced(function* (
  metadata: Pick<MetadataService, "image" | "onChange">,
  raft: Pick<RaftNodeService, "purgeStore" | "takeSnapshot">
) {
  // A start cannot know what the previous process has erased.
  const due = Latch.makeUnsafe(recordsOf(metadata.image()).byName.size > 0)
  const stop = metadata.onChange(({ after, before }) => {
    if (recordsOf(after) !== recordsOf(before)) due.openUnsafe()
  })
  yield* Effect.addFinalizer(() => Effect.sync(stop))
  const round = Effect.gen(function* () {
    yield* due.await
    yield* Effect.sleep(erasureDelayMs)
    due.closeUnsafe()
    const { bytes } = yield* raft.takeSnapshot
    if (bytes <= snapshotBytesMax) yield* raft.purgeStore
  })
  yield* round.pipe(
    Effect.catch(({ message }) =>
      Effect.andThen(due.open, Effect.logInfo(`deleted tenants cannot be erased from the metadata's files now: ${message}`))
    ),
    Effect.forever,
    Effect.forkScoped
  )
})
