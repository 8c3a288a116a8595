/**
 * Keeps the messages of publishers out of the disk reserve. Everything else is appended to a shard directly, and may use the reserve:
 * acknowledgements, offsets, transaction markers, and the entries that replicas have to store.
 */
import { ForwardingShard } from "./ForwardingShard.js"
import type { AppendCallback, Shard } from "../Shard.js"
import { StorageError } from "../StorageError.js"

export const reserveReached = new StorageError({
  reason: "full",
  message: "a disk has reached its reserve, so new messages are refused until space is freed",
  isOutcomeUnknown: false
})

/** Whether a disk that stores the shard has no room for publishers. */
export const isAtReserve = (shard: Pick<Shard, "roomBytes">): boolean => shard.roomBytes?.() === 0

class PublishersShard extends ForwardingShard {
  override append(batch: Uint8Array, done: AppendCallback, sourceIds?: ReadonlyArray<string | undefined>): number {
    if (!isAtReserve(this.shard)) return super.append(batch, done, sourceIds)
    queueMicrotask(() => done(reserveReached, -1))
    return -1
  }
}

/** The same shard, whose `append` fails with `reserveReached` at the reserve. */
export const withinReserve = (shard: Shard): Shard => new PublishersShard(shard, shard.id)
