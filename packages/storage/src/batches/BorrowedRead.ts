/**
 * Decides whether the engine may lend the memory of a read, which it reuses after `ReadResult.giveBack`.
 *
 * Invariant: memory is lent only if every shard between the reader and the engine has declared that it keeps no batches. The request names the
 * `read` function that was called, and such a shard addresses it anew to the next one. Any other wrapper, such as a user's cache, passes on a
 * request that names its own function, and so gets batches that never change.
 */
import type { ReadOptions, Shard } from "../Shard.js"

/** Returns the options with which `ownRead` calls `inner`. `ownRead` must not use the batches after it has returned them. */
export const passBorrowing = (options: ReadOptions, ownRead: Shard["read"], inner: Pick<Shard, "read">): ReadOptions =>
  options.borrowsFrom === ownRead ? { ...options, borrowsFrom: inner.read } : options
