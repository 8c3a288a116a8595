/**
 * Follows the batches that journals' entries announce for a shard until they are appended to it, so that the place of a large one can be
 * predicted. Only shards that have had a large batch are followed.
 */
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import type { Destination } from "../../../Shard.js"
import type { ExpectedBatch } from "./BatchPlace.js"
import type { FileShard } from "../FileShard.js"

export class ExpectedBatches {
  readonly #byDestination = new WeakMap<Destination, { readonly shard: FileShard; batches: Array<ExpectedBatch> }>()

  bind(destination: Destination, shard: FileShard): void {
    if (this.#byDestination.get(destination)?.shard !== shard) this.#byDestination.set(destination, { shard, batches: [] })
  }

  isBound(destination: Destination): boolean {
    return this.#byDestination.has(destination)
  }

  /**
   * Notes a batch, which replaces those that were announced for the same or later offsets. Returns its shard and all batches that are
   * expected there, or undefined if some of those before it are unknown.
   */
  announce(
    destination: Destination,
    batch: Uint8Array
  ): { shard: FileShard; expected: ReadonlyArray<ExpectedBatch> } | undefined {
    const known = this.#byDestination.get(destination)
    if (known === undefined || known.shard.removed) return undefined
    const { batches, shard } = known
    const baseOffset = batchBaseOffset(batch)
    while (batches.length > 0 && batches[batches.length - 1].endOffset > baseOffset) batches.pop()
    if (batches.at(-1)?.endOffset !== baseOffset) batches.length = 0
    while (batches.length > 0 && batches[0].baseOffset < shard.end) batches.shift()
    batches.push({ baseOffset, endOffset: batchEndOffset(batch), sizeBytes: batch.length })
    return batches[0].baseOffset === shard.end ? { shard, expected: batches } : undefined
  }
}
