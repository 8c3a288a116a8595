/**
 * The lanes of a movable shard group that have messages only in memory. A planned move writes those messages to their shards.
 */
export interface UnstoredLanes {
  readonly lanes: Set<{ storeUnstored(): void }>
  /** Set once the move has begun. Every later message is stored at once. */
  isMoving: boolean
}
