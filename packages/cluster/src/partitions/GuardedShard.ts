/**
 * A partition as the protocols, rules and connectors get it. It has all reasons for which a shard group refuses a write, so no writer needs
 * a check of its own.
 */
import { topicOf } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { readOnlyReasonOf } from "@effectmq/metadata/core/image/MirroredTopics"
import type { AppendCallback, CopyOptions, Shard, StoredOptions } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"

const noSpaceForFork = definiteError({
  reason: "full",
  message: "there is no space to store the new history of the partition",
  isDeviceFault: true
})

const refuse = (error: StorageError, done: AppendCallback): number => {
  queueMicrotask(() => done(error, -1))
  return -1
}

export class GuardedShard extends ForwardingShard {
  /** Set if a full disk has refused the partition's fork. While it returns true, the partition can be read and trimmed, but takes no records. */
  isForkPending: (() => boolean) | undefined
  private checkedVersion = -1
  private lastRefusal: StorageError | undefined

  constructor(
    shard: Shard,
    private readonly metadata: MetadataService
  ) {
    super(shard, shard.id)
  }

  override append(batch: Uint8Array, done: AppendCallback): number {
    const refusal = this.readOnlyRefusal() ?? this.forkRefusal()
    return refusal === undefined ? super.append(batch, done) : refuse(refusal, done)
  }

  override appendStored(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number {
    const refusal = this.refusalUnlessCopy(options) ?? this.forkRefusal()
    return refusal === undefined ? super.appendStored(batch, done, options) : refuse(refusal, done)
  }

  override trim(offset: number, options?: CopyOptions): Effect.Effect<void, StorageError> {
    const refusal = this.refusalUnlessCopy(options)
    return refusal === undefined ? super.trim(offset) : Effect.fail(refusal)
  }

  private refusalUnlessCopy(options: CopyOptions | undefined): StorageError | undefined {
    return options?.isCopy === true ? undefined : this.readOnlyRefusal()
  }

  /** A topic is read-only while a cluster mirror copies it. */
  private readOnlyRefusal(): StorageError | undefined {
    const image = this.metadata.image()
    if (image.version === this.checkedVersion) return this.lastRefusal
    const topic = topicOf(image, this.id.tenant, this.id.topic)
    const message = topic && readOnlyReasonOf(image, topic)
    this.checkedVersion = image.version
    this.lastRefusal = message === undefined ? undefined : definiteError({ reason: "unsupported", message })
    return this.lastRefusal
  }

  private forkRefusal(): StorageError | undefined {
    return this.isForkPending?.() === true ? noSpaceForFork : undefined
  }
}
