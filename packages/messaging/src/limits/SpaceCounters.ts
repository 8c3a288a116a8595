/** What the space of a tenant counts; read at scrape time. */
import { ReachedLimits } from "./ReachedLimits.js"

export class SpaceCounters {
  messagesIn = 0
  bytesIn = 0
  deliveries = 0
  unmatched = 0
  logged = 0
  sharedDropped = 0
  broadcastDropped = 0
  readonly reachedLimits = new ReachedLimits()
}
