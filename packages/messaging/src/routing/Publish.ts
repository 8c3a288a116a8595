/**
 * One publish that waits for storage: what is still open before its publisher may be told. Once it has committed it is the entry
 * of the log that subscribers get.
 */
import { type StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import type { Destinations } from "../messages/Destinations.js"
import type { Route } from "./core/Route.js"
import type { PartialRoute } from "./PartialRoute.js"
import type { Message } from "../messages/Message.js"
import type { SharedGroup } from "../subscribers/SharedGroup.js"
import type { LogEntry } from "../subscribers/Subscriber.js"

/** What a space needs to know about a will. In a cluster, either the client's shard group or the group that keeps the will publishes it. */
export interface PublishedWill {
  /** Identifies the connection that set the will, as the timestamp of its `KeptWill` does. */
  readonly willConnection?: number | undefined
  /** How long the will has been due. In a cluster it replaces no retained message that another group has accepted since. */
  waitedMs?(): number
  /** The will is that of another shard group's client, so no outage of this group has published it. */
  readonly isOfOtherGroup?: boolean
  /** Asked for such a will if it was held back: whether the client's group has returned meanwhile, and publishes it itself. */
  isWithdrawn?(): boolean
}

/** Is notified once per publish, when the broker has taken the message over and the publisher may be acknowledged. */
export interface Acknowledger {
  /** At QoS 0 too, `acknowledged` waits for the bound topics, queues and rules. */
  readonly awaitsStores?: boolean
  /** Present only if the message is a will. */
  readonly publishedWill?: PublishedWill | undefined
  /**
   * @param token as given to `publish`
   * @param matched subscribers and streams that the message was for; 0 is MQTT's "no matching subscribers"
   * @param source and offset: where it stands in the tenant's log; -1 where it is not there
   */
  acknowledged(token: number, error: StorageError | undefined, matched: number, source: number, offset: number): void
  /**
   * Told before, where a message of QoS 2 with an origin has subscribers that get it without the log: they do when `deliver` is
   * called, which must wait until a restart would not publish the message again [MQTT-4.3.3-10]. One who has no such method does
   * not mind: they get it at once.
   */
  deliverLater?(token: number, deliver: () => void): void
  /**
   * Asked before a message with an origin is written to bound topics and queues. `write` is to be called once a retry after a crash would have
   * the same origin. Without this method, that is so already.
   */
  whenOriginDurable?(token: number, write: () => void): void
  /** Told before, where an exchange or a stream behind `amq.topic` does not accept the payload, or where a retained message is over a limit of its owner. */
  refused?(token: number, reason: string, isOverLimit?: boolean): void
  /** Told before the failure of a QoS 2 publish that some places have stored. A retry with the same origin skips those places. */
  storedInPart?(token: number): void
  /** The message came from another shard group, which may not send it again if it cannot be stored. */
  readonly mayLackRetry?: boolean
  /** Asked for a message that was held back: whether another message of its publisher has failed meanwhile, and will be sent again. */
  wouldOvertake?(token: number): boolean
}

/** Fails a message that would overtake a retry. It was not written, but only an unknown outcome makes the client send it again. */
export const outOfOrder = withUnknownOutcome(
  definiteError({ reason: "io", message: "another message of the publisher must be sent again first" })
)

/** For a publish that `TenantSpace.refusesBroadcast`. */
export const broadcastQueueFull = definiteError({
  reason: "full",
  message: "too many messages are waiting for their subscribers: see mqtt.broadcast.bytesMax"
})

/** For a retained message that a limit keeps out. */
export const retainedLimitReached = definiteError({ reason: "full", message: "a limit of retained messages is reached" })

export class PendingPublish implements LogEntry {
  /** Appends that have not committed yet. */
  waiting = 0
  error: StorageError | undefined = undefined
  source = -1
  offset = -1
  /** The shared groups that get it by way of the log. */
  fed: ReadonlyArray<SharedGroup> | undefined = undefined
  /** The other shard groups that get it by way of the log. undefined outside a cluster. */
  destinations: Destinations | undefined = undefined
  /** The route at the time of publishing. It is set only if some durable subscribers had not been rebuilt then. */
  partialRoute: PartialRoute | undefined = undefined
  /** This runs before an error is reported to the publisher. It returns true if some destinations have stored the message. */
  onFailed: (() => boolean) | undefined = undefined
  /** Called when the last append is done, whatever the outcome. */
  onSettled: (() => void) | undefined = undefined

  constructor(
    readonly message: Message,
    public route: Route,
    readonly matched: number,
    private acknowledger: Acknowledger | undefined,
    readonly token: number
  ) {}

  /** A will has no publisher who could be told of a refusal. */
  get isWill(): boolean {
    return this.acknowledger?.publishedWill !== undefined
  }

  get awaitsStores(): boolean {
    return this.message.qos > 0 || this.acknowledger?.awaitsStores === true
  }

  get waitedMs(): number {
    return this.acknowledger?.publishedWill?.waitedMs?.() ?? 0
  }

  whenOriginDurable(write: () => void): void {
    if (this.acknowledger?.whenOriginDurable === undefined) write()
    else this.acknowledger.whenOriginDurable(this.token, write)
  }

  refused(reason: string, isOverLimit?: boolean): void {
    this.acknowledger?.refused?.(this.token, reason, isOverLimit)
  }

  /** One append is done; tells the publisher when it was the last. */
  done(error: StorageError | undefined): void {
    if (this.error === undefined || error?.isOutcomeUnknown === true) this.error = error
    if (--this.waiting !== 0) return
    this.onSettled?.()
    const { acknowledger } = this
    // The entry may be kept for long, its publisher need not.
    this.acknowledger = undefined
    if (this.fed !== undefined && this.offset < 0)
      for (const group of this.fed)
        group.notCommitted(acknowledger?.mayLackRetry === true && this.error !== undefined ? this : undefined)
    if (this.error !== undefined && this.onFailed?.() === true) acknowledger?.storedInPart?.(this.token)
    this.onFailed = undefined
    acknowledger?.acknowledged(this.token, this.error, this.matched, this.source, this.offset)
  }
}
