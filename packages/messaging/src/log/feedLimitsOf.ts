/**
 * The limits of a tenant's feeds, from its options.
 */
import type { FeedQueues } from "./FeedQueues.js"
import type { FeedLimits } from "./LogFeed.js"

interface FeedOptions {
  readonly feedQueueMax: number
  readonly feedQueueBytesMax: number
  readonly feedQueues?: FeedQueues | undefined
  readonly offlineMax: number
}

export const feedLimitsOf = ({ feedQueueBytesMax, feedQueueMax, feedQueues, offlineMax }: FeedOptions): FeedLimits => ({
  queues: feedQueues,
  queueMax: feedQueueMax,
  queueBytesMax: feedQueueBytesMax,
  offlineMax
})
