/**
 * A stream keeps its source ids with those of the queues, while a mirror reads and stores the ids of the stream's partition. This joins the two.
 */
import type { DestinationSources, StoredSources } from "./DestinationSources.js"

export const streamByPartition = new WeakMap<DestinationSources, DestinationSources>()

/** As `storedBetween`, for a partition and its stream. */
export const mirroredSourcesOf = (
  partition: DestinationSources,
  firstEnd: number,
  lastEnd: number
): ReadonlyArray<StoredSources> => [
  ...partition.storedBetween(firstEnd, lastEnd),
  ...(streamByPartition.get(partition)?.storedBetween(firstEnd, lastEnd) ?? [])
]

/** Gives a stream the ids that a mirror has copied up to `until`. Ids that are older than the stream's own would evict those, and are left out. */
export const adoptCopied = (stream: DestinationSources, partition: DestinationSources, until: number): void => {
  const storedIn = ({ batchesByNumber }: DestinationSources) =>
    [...batchesByNumber.values()].filter(({ state }) => state === "stored")
  const ownEnd = storedIn(stream).reduce((end, { offset }) => Math.max(end, offset), 0)
  stream.adopt(storedIn(partition).filter(({ offset }) => offset > ownEnd && offset <= until))
}
