/**
 * Decides whether the outcome of a write shows that this node still owns the shard group.
 */
import type { StorageError } from "./StorageError.js"

/**
 * A former owner cannot commit a write. A disk that takes no writes must not stop a group with one replica, which cannot fail over.
 * A replicated group does fail over, so there the refusal proves nothing.
 */
export const provesOwnership = (error: StorageError | undefined, isReplicated: boolean): boolean =>
  error === undefined || (error.isDeviceFault === true && !isReplicated)
