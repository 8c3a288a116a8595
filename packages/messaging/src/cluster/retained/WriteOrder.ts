/**
 * Orders the retained publishes that waited for their owner, for example during its failover.
 *
 * An owner applies publishes as they arrive. After an outage, however, the groups send what has waited in any order, and a device's will could
 * replace the state that the device published after it had reconnected. So each batch says how long it has waited, and for a while after a link
 * has changed, the owner remembers when the last publish to each topic was made. No clocks of different nodes are compared.
 *
 * Invariants
 * - The estimated time of a publish is not earlier than its real time, and not later than its arrival. So a publish is never overtaken by one
 *   that was acknowledged before it was made.
 * - The publishes of one group keep their order.
 * - A publish that is too large for the storage engine overtakes no other, because it is not stored. Nor does a refused removal.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { Message } from "../../messages/Message.js"
import type { Retained } from "../../retained/Retained.js"
import type { Time } from "@effectmq/runtime/clock/Time"

/** The group that accepted a publish, and how long the publish waited there. */
export interface WriteOrigin {
  readonly groupId: number
  readonly waitedMs: number
}

interface LastWrite {
  readonly groupId: number
  readonly atMs: number
}

/** How long publishes are remembered after a change of a link, and after the last publish that was late. */
const watchMs = 30_000
/** A publish that has waited this long is part of a backlog, of which more may follow. */
const lateMs = 1000
/** This many topics are remembered beyond the number that the tenant has stored. Publishes to further ones are applied as they arrive. */
const defaultTopicsMax = 200_000

export const uptimeMsOf = (time: Time): number => time.uptimeMs()

export class WriteOrder {
  private lastByTopic: Map<string, LastWrite> | undefined
  private untilMs = 0

  constructor(private readonly time: Time) {}

  /** A link has begun or ended, or a group is starting, so publishes that have waited may arrive. */
  watch(): void {
    this.lastByTopic ??= new LargeMap<string, LastWrite>()
    this.untilMs = uptimeMsOf(this.time) + watchMs
  }

  tick(): void {
    if (this.lastByTopic !== undefined && uptimeMsOf(this.time) > this.untilMs) this.lastByTopic = undefined
  }

  /** Returns false if a later publish from another group has been applied already. Otherwise it notes this one as the topic's last. */
  admit(tenant: string, store: Retained, message: Message, { groupId, waitedMs }: WriteOrigin): boolean {
    if (waitedMs >= lateMs) this.watch()
    const { lastByTopic } = this
    if (lastByTopic === undefined) return true
    const key = `${tenant}\0${message.topic}`
    const last = lastByTopic.get(key)
    const atMs = uptimeMsOf(this.time) - waitedMs
    if (last !== undefined && last.groupId !== groupId && last.atMs > atMs) return false
    const hasRoom = last !== undefined || lastByTopic.size < (store.limits.orderedTopicsMax ?? defaultTopicsMax) + store.count
    if (hasRoom && !store.isTooLarge(message) && !store.refusesRemoval(message)) lastByTopic.set(key, { groupId, atMs })
    return true
  }
}
