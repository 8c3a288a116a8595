/**
 * Lets `EncryptedShard` decrypt in place the batches that the engine directly below it has read. Nothing depends on it but speed.
 */
import type { ReadResult, Shard } from "../Shard.js"

const readerByResult = new WeakMap<ReadResult, Shard>()

/** The shard has read these batches into new memory, and does not look at it again. */
export const handOver = (result: ReadResult, shard: Shard): void => void readerByResult.set(result, shard)

/** Only whoever asked that very shard may write to them: a shard in between may have kept them. */
export const isHandedOver = (result: ReadResult, shard: Shard): boolean => readerByResult.get(result) === shard
