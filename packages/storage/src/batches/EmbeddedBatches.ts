/**
 * Tells an engine that a batch contains whole batches which will soon be appended to its other shards, as a journal's entry does. The engine
 * may then store those bytes once. These are only hints: the engine compares the bytes, and may ignore them.
 */
const ranges = Symbol("embedded")
const destination = Symbol("destination")

/**
 * Stands for one shard. The writer cannot name the engine's own shard, because namespaces and tiers wrap it. Instead it marks the batches that
 * it appends with `setDestination`, and the engine learns from them which shard the object stands for.
 */
export type Destination = object

export interface EmbeddedRange {
  readonly start: number
  readonly end: number
  readonly destination?: Destination | undefined
}

interface HintedBatch extends Uint8Array {
  [ranges]?: ReadonlyArray<EmbeddedRange>
  [destination]?: Destination
}

export const setEmbedded = (batch: Uint8Array, embedded: ReadonlyArray<EmbeddedRange>): void => {
  ;(batch as HintedBatch)[ranges] = embedded
}

export const embeddedIn = (batch: Uint8Array): ReadonlyArray<EmbeddedRange> | undefined => (batch as HintedBatch)[ranges]

export const setDestination = (batch: Uint8Array, shard: Destination): void => {
  ;(batch as HintedBatch)[destination] = shard
}

export const destinationOf = (batch: Uint8Array): Destination | undefined => (batch as HintedBatch)[destination]
