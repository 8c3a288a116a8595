/**
 * How a part of the broker gives up a tenant's space when the tenant is deleted.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Effect } from "effect/Effect"

/** A part that keeps the spaces that it has borrowed, and gives up that of a deleted tenant. See docs/architecture/shard-groups.md#deleted-tenants. */
export interface SpaceHolder {
  /** Whether the holder has no client, data or unfinished work in the tenant. It must be false while the holder is opening the tenant. */
  isIdle(tenant: string): boolean
  /** The space is closed, so the holder must drop it. This call follows `isIdle` without a pause. */
  forget(tenant: string): void
  /** Removes the holder's empty shards after `forget`. No space of the tenant is opened meanwhile. */
  removeShards?(tenant: string): Effect<void, StorageError>
}
