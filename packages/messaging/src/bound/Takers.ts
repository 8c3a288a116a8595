/**
 * The way from a tenant's topics to other protocols that store messages themselves: the queues bound to `amq.topic`.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { RouteTable } from "../routing/core/RouteTable.js"
import type { MessageTaker, PendingTake, StreamBinding } from "../routing/core/StreamBinding.js"
import type { Message } from "../messages/Message.js"

const hasTaker = ({ taker }: StreamBinding): boolean => taker !== undefined

/** Answers once for several takers. */
class AllTaken implements PendingTake {
  openCount = 1
  private error: StorageError | undefined

  constructor(
    private readonly pending: PendingTake,
    readonly record: PendingTake["record"]
  ) {}

  get isAccepted(): boolean {
    return this.pending.isAccepted === true
  }

  get isOnlyCopy(): boolean {
    return this.pending.isOnlyCopy === true
  }

  get isWill(): boolean {
    return this.pending.isWill === true
  }

  refused(reason: string): void {
    this.pending.refused?.(reason)
  }

  done(error: StorageError | undefined): void {
    if (this.error === undefined || error?.isOutcomeUnknown === true) this.error = error
    if (--this.openCount === 0) this.pending.done(this.error)
  }
}

export class Takers {
  /** Accepted messages that a queue refused, since the log last said so. */
  refusedCount = 0
  private holder: MessageTaker | undefined

  constructor(private readonly routes: RouteTable) {}

  wants(topic: string): boolean {
    return this.routes.routeWithCrowd(topic).streams.some(hasTaker)
  }

  /** Whether a queue may get the topic's messages, here or in another shard group. */
  mayWant(topic: string): boolean {
    return this.routes.routeWithCrowd(topic).peers !== undefined || this.wants(topic)
  }

  give(taker: MessageTaker, message: Message, pending: PendingTake | undefined): void {
    const isHeld = this.holder !== undefined && taker !== this.holder && !message.topic.startsWith("$")
    if (isHeld && taker.isOnEveryNode !== true) pending?.done(undefined)
    else taker.take(message, pending)
  }

  giveAll(message: Message, pending: PendingTake | undefined, wasHeld = false, record?: PendingTake["record"]): void {
    const all = pending && new AllTaken(pending, record)
    for (const { taker } of this.routes.routeWithCrowd(message.topic).streams) {
      if (taker === undefined || (wasHeld && taker.isOnEveryNode === true)) continue
      if (all !== undefined) all.openCount++
      this.give(taker, message, all)
    }
    all?.done(undefined)
  }

  /** Keeps messages back until the answer is called. */
  hold(): () => void {
    const held: Array<readonly [Message, PendingTake | undefined]> = []
    this.holder = { take: (message, pending) => void held.push([message, pending]) }
    const binding = { topic: "\u0000held", filter: "#", taker: this.holder }
    this.routes.bindStream(binding)
    return () => {
      this.routes.unbindStream(binding)
      this.holder = undefined
      for (const [message, pending] of held.splice(0)) this.giveAll(message, pending, true)
    }
  }
}
