/**
 * A partition whose fork a full disk has refused. It can be read, trimmed and deleted, but it takes records only once the fork is durable.
 */
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { definiteError } from "@effectmq/storage/shards/WriteOutcome"

const refuse = (done: AppendCallback): number => {
  const message = "there is no space to store the new history of the partition"
  queueMicrotask(() => done(definiteError({ reason: "full", message, isDeviceFault: true }), -1))
  return -1
}

export class ForkPendingShard extends ForwardingShard {
  constructor(
    shard: Shard,
    private readonly isPending: () => boolean
  ) {
    super(shard, shard.id)
  }

  override append(batch: Uint8Array, done: AppendCallback): number {
    return this.isPending() ? refuse(done) : super.append(batch, done)
  }

  override appendStored(batch: Uint8Array, done: AppendCallback): number {
    return this.isPending() ? refuse(done) : super.appendStored(batch, done)
  }
}
