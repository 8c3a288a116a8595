/**
 * Appends a batch from another shard. A shard without the optional member `appendStored` gets it as an ordinary append.
 */
import type { AppendCallback, Shard, StoredOptions } from "../Shard.js"

export const appendStored = (shard: Shard, batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number =>
  shard.appendStored === undefined ? shard.append(batch, done) : shard.appendStored(batch, done, options)
