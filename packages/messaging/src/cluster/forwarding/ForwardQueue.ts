/**
 * Messages on their way to another group that are not in this group's log: a frame for each tenant and tick, kept until the other group
 * has it, and sent again on a new link.
 *
 * Invariants
 * - Messages are numbered without gaps from 1, in the order of the frames.
 * - A publisher that waits for a message is answered once: when the other group has it, or when the queue is dropped.
 */
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { Message } from "../../messages/Message.js"
import type { OpenPublish } from "../../subscribers/Subscriber.js"
import { ForwardFrameBuilder } from "./ForwardFrame.js"

interface Contents {
  readonly tenant: number
  waiting: Array<OpenPublish>
  /** Those of `waiting` that are for stored subscriptions. The other group's log will hold their only copy. */
  stored: Array<OpenPublish>
  /** The messages of the other publishes that have choices for shared subscriptions. */
  shared: Array<Message>
}

interface Batch extends Contents {
  readonly builder: ForwardFrameBuilder
  /** The number of the last message in the tenant's newest frame. */
  last: number
}

interface Frame extends Contents {
  /** The number of its last message. */
  readonly last: number
  readonly count: number
  readonly bytes: Buffer
}

/** A frame ends before the tick does when it has grown to this. */
const frameBytesMax = 256 * 1024

export class ForwardQueue {
  /** By the tenant's index. */
  private readonly batches: Array<Batch | undefined> = []
  private begun: Array<Batch> = []
  private readonly frames = new Fifo<Frame>()
  /** How many of the frames were sent on the current link. */
  private sentCount = 0
  /** The number of the last message that was sent on any link. */
  private sentUpTo = 0
  private readonly waiters = new Fifo<{ readonly number: number; readonly callback: () => void }>()
  /** The number of the last message that is in a frame. */
  newest = 0
  acknowledgedUpTo = 0
  /** The size of the frames that the other group does not have yet. */
  sizeBytes = 0

  /** `publish` is given if the publisher waits for the other group. */
  append(tenant: number, message: Message, publish: OpenPublish | undefined, isStored = false): void {
    const batch = (this.batches[tenant] ??= {
      tenant,
      builder: new ForwardFrameBuilder(),
      waiting: [],
      stored: [],
      shared: [],
      last: 0
    })
    if (batch.builder.count === 0) this.begun.push(batch)
    batch.builder.append(message)
    if (publish !== undefined) {
      publish.waiting++
      batch.waiting.push(publish)
      if (isStored) batch.stored.push(publish)
      else if (message.shared !== undefined) batch.shared.push(message)
    }
    if (batch.builder.sizeBytes >= frameBytesMax) this.finish(batch)
  }

  /** Makes frames of what has gathered in this tick, and sends as many as the link takes. */
  flush(link: NodeLink | undefined): void {
    if (this.begun.length > 0) {
      const { begun } = this
      this.begun = []
      for (const batch of begun) this.finish(batch)
    }
    while (link !== undefined && this.sentCount < this.frames.size && !link.saturated) {
      const { bytes, last } = this.frames.at(this.sentCount++) as Frame
      this.sentUpTo = Math.max(this.sentUpTo, last)
      link.send(bytes)
    }
  }

  /** The other group has all messages up to the number. */
  acknowledged(number: number): void {
    this.acknowledgedUpTo = Math.max(this.acknowledgedUpTo, number)
    for (let frame = this.frames.peek(); frame !== undefined && frame.last <= number; frame = this.frames.peek()) {
      this.frames.shift()
      this.sentCount = Math.max(0, this.sentCount - 1)
      this.sizeBytes -= frame.bytes.length
      for (const publish of frame.waiting) publish.done(undefined)
    }
    while ((this.waiters.peek()?.number ?? Number.POSITIVE_INFINITY) <= number) this.waiters.shift()?.callback()
  }

  /** Calls back once the other group has the tenant's messages so far, or the queue is dropped. */
  whenAcknowledged(tenant: number, callback: () => void): void {
    if (this.isIdle(tenant)) return callback()
    this.flush(undefined)
    this.waiters.push({ number: this.newest, callback })
  }

  /** There is a new link, on which the messages after the number are sent again. */
  resume(number: number): void {
    this.acknowledged(number)
    this.sentCount = 0
  }

  /** Passes the unacknowledged messages for stored subscriptions to the caller, in order. They stay in their frames. */
  takeStored(take: (tenant: number, publish: OpenPublish) => void): void {
    this.flush(undefined)
    for (const frame of this.frames.values()) for (const publish of frame.stored.splice(0)) take(frame.tenant, publish)
  }

  /** Before a `drop`: the messages that can go to other members. One of QoS 2 cannot if the other group may have delivered it. */
  takeShared(): { readonly shared: ReadonlyArray<readonly [tenant: number, message: Message]>; readonly dropped: number } {
    const shared: Array<readonly [number, Message]> = []
    let dropped = 0
    this.flush(undefined)
    for (const frame of this.frames.values()) {
      for (const message of frame.shared) {
        if (message.qos < 2 || frame.last > this.sentUpTo) shared.push([frame.tenant, message])
        else dropped++
      }
    }
    return { shared, dropped }
  }

  /** Whether the other group has acknowledged all messages of the tenant. */
  isIdle(tenant: number): boolean {
    const batch = this.batches[tenant]
    return batch === undefined || (batch.builder.count === 0 && batch.last <= this.acknowledgedUpTo)
  }

  /** Frees the buffer of an idle tenant. */
  forget(tenant: number): void {
    if (tenant < this.batches.length) this.batches[tenant] = undefined
  }

  /** The clients that the messages were for are gone. Returns the number of messages that no publisher has waited for. */
  drop(): number {
    this.flush(undefined)
    let dropped = 0
    for (const { count, waiting } of this.frames.values()) dropped += count - waiting.length
    this.acknowledged(this.newest)
    return dropped
  }

  private finish(batch: Batch): void {
    const { builder, shared, stored, tenant, waiting } = batch
    const { count } = builder
    if (count === 0) return
    batch.waiting = []
    batch.stored = []
    batch.shared = []
    const bytes = builder.finish(tenant, this.newest + 1)
    this.newest += count
    batch.last = this.newest
    this.frames.push({ tenant, waiting, stored, shared, last: this.newest, count, bytes })
    this.sizeBytes += bytes.length
  }
}
