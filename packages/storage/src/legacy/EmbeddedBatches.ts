/**
 * Hints that programs of earlier releases attach to a batch, and that their own engines may read. The broker passes `StoredOptions` instead.
 */
import type { Destination, EmbeddedRange } from "../Shard.js"

export type { Destination, EmbeddedRange }

const ranges = Symbol("embedded")
const destination = Symbol("destination")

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
