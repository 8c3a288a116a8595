/**
 * The limits on the retained messages of one tenant in one shard group.
 */
export interface RetainedLimits {
  readonly messagesMax: number
  /** The memory that it takes to keep and index the messages, including their topics and properties. */
  readonly bytesMax: number
  readonly payloadBytesMax: number
  /** In a cluster, the memory for the removals that are kept while a shard group is offline. Default 112 MiB. */
  readonly removalsBytesMax?: number | undefined
  /** The same for all tenants and shard groups of the process. Default 256 MiB. */
  readonly processRemovalsBytesMax?: number | undefined
  /** In a cluster, the size of the publishes that may wait for one other shard group. Default 64 MiB. */
  readonly waitingBytesMax?: number | undefined
  /** In a cluster, how many topics beyond the stored ones have their publishes ordered after a failover. Default 200,000. */
  readonly orderedTopicsMax?: number | undefined
}
