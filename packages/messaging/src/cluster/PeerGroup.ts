/**
 * Another shard group, as this one sees it: what is on its way there, what came from there, and whether publishers wait for it.
 */
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import type { Message } from "../messages/Message.js"
import type { OpenPublish } from "../subscribers/Subscriber.js"
import { defaultForwardingLimits, type ForwardingLimits } from "../limits/BufferLimits.js"
import { ForwardQueue } from "./forwarding/ForwardQueue.js"
import { PeerInbox } from "./forwarding/PeerInbox.js"
import type { PeerMessage } from "./links/PeerMessages.js"
import type { RouteFeed } from "./routes/RouteFeed.js"

/** The messages on their way to one tenant's subscribers in the group. */
export interface TenantMessages {
  readonly tenant: string
  /** The group accepts messages, and says where it stands in the sources of the tenant's log. */
  attach(theirs?: ReadonlyArray<number>): void
  detach(): void
  acknowledged(source: number, position: number): void
  pump(): void
  flush(): void
  /** Appends a copy of the message to the log, from which the group will get it. */
  appendCopy(publish: OpenPublish): void
  /** The group will not get the message, so the shared subscriptions for which it was chosen need other members. */
  takeBack(message: Message): void
  /** Sends messages for stored subscriptions by way of the log until the group has caught up. */
  useLog(): void
  /** Publishers no longer wait for the group. */
  release(): void
  end(): void
}

/** The link on which the group publishes to this one. */
export interface IncomingLink {
  welcome(): void
  tell(word: PeerMessage): void
  flush(): void
  fenced(): void
  takeDeferred(): void
  forgetIfUnused(tenant: string): void
  close(reason: string): void
}

/** For all groups together; read at scrape time. */
export class PeerCounters {
  sent = 0
  received = 0
  /** Not sent: QoS 0 while the other group took no more, or a message that is too large for a link. */
  dropped = 0
  /** Still unconfirmed when one of the two groups ended. */
  abandoned = 0
  /** Removed from the log by its retention before the other group had it. */
  lost = 0
}

export class PeerGroup {
  readonly queue = new ForwardQueue()
  readonly inbox: PeerInbox
  /** By the tenant's index. */
  readonly forwarders = new Map<number, TenantMessages>()
  isOffline = false
  /** As in `KnownGroup`. */
  outage: string | undefined
  /** Both groups run in the same process. */
  isNear = false
  /** The group was offline, and does not know that yet. */
  wasLost = false
  /** This group has had its routes at least once since it was activated. */
  hasBeenSynced = false
  /** Carries this group's routes to the group's process. */
  feed: RouteFeed | undefined
  /** The group has said that the confirmations of its process count for it. */
  isConfirming = false
  /** Size of the messages that forwarders hold back until the group has caught up with the log. */
  parkedBytes = 0
  /** The link on which this group publishes, once the other has welcomed it. */
  link: NodeLink | undefined
  host: IncomingLink | undefined
  /** The group is active, but does not know its subscribers yet. */
  private isStarting = false
  /** The starting group has been handed connected clients. */
  private isContinuing = false
  /** Identifies its activation, or the first in a series of planned moves. */
  private start: string | undefined
  /** The activation that sent the latest welcome. */
  welcomedStart: string | undefined
  /** Where it says that it stands in this group's logs. */
  positionsOf: (tenant: string) => ReadonlyArray<number> | undefined = () => undefined
  private readonly marked = new Set<TenantMessages>()

  constructor(
    readonly groupId: number,
    /** False for a dedicated group, which has no subscribers. */
    readonly hasSubscribers: boolean,
    /** The router has all subscriptions that the group has granted, and the group grants none without this one's confirmation. */
    public isSynced: boolean,
    readonly counters: PeerCounters,
    /** There is something to send at the end of the tick. */
    readonly mark: () => void,
    readonly limits: () => ForwardingLimits = () => defaultForwardingLimits
  ) {
    this.inbox = new PeerInbox(groupId, mark)
  }

  /** Whether publishers wait for it. */
  get isAwaited(): boolean {
    return !this.isOffline && !this.isStarting && this.isSynced
  }

  /** Whether it can have subscribers without a stored session. */
  get hasLiveSubscribers(): boolean {
    return !this.isOffline && (!this.isStarting || this.isContinuing) && this.isSynced
  }

  /** Without room, publishers of QoS 1 and 2 are refused, unless the log can hold their messages. */
  get hasRoom(): boolean {
    return this.queue.sizeBytes + this.parkedBytes < this.limits().bytesMax
  }

  get hasRoomForQos0(): boolean {
    return this.queue.sizeBytes < this.limits().qos0BytesMax
  }

  /** Forwarding from the log gives way to a long queue of other messages. A low limit for QoS 0 does not make a queue count as long. */
  get takesMoreLogged(): boolean {
    const bytesMax = Math.max(this.limits().qos0BytesMax, defaultForwardingLimits.qos0BytesMax)
    return this.link !== undefined && !this.link.saturated && this.queue.sizeBytes < bytesMax
  }

  get takesLogged(): boolean {
    return this.link !== undefined && this.hasBeenSynced
  }

  /** Whether it accepts messages for stored subscriptions that are in no log. */
  get takesDirect(): boolean {
    return this.link !== undefined && this.isAwaited
  }

  hasConfirmed(number: number): boolean {
    return this.isConfirming && this.feed !== undefined && this.feed.confirmed >= number
  }

  synced(): void {
    const isFirst = !this.hasBeenSynced
    this.isSynced = true
    this.hasBeenSynced = true
    if (isFirst && this.link !== undefined) this.attachForwarders()
  }

  /** A new activation says that it is starting. */
  starting(start: string, lineage?: string, isSlow = false): void {
    this.restarted(lineage ?? start)
    this.isContinuing = lineage !== undefined
    if (this.isContinuing && !isSlow) return
    this.isStarting = true
    this.useLog()
    for (const forwarder of this.forwarders.values()) forwarder.release()
  }

  welcomed(
    link: NodeLink,
    { failed, lineage, live, start }: Extract<PeerMessage, { readonly is: "welcome" }>,
    positionsOf: (tenant: string) => ReadonlyArray<number> | undefined
  ): void {
    this.restarted(lineage ?? start)
    this.isStarting = false
    this.link = link
    this.failed(failed)
    this.queue.resume(live)
    // The messages in the queue are older than their copies in the log.
    if (lineage !== undefined) this.queue.flush(link)
    this.positionsOf = positionsOf
    if (this.hasBeenSynced) this.attachForwarders()
    this.mark()
  }

  /** The group could not store the message with this number. To be called before the acknowledgement that passes it. */
  failed(number: number | undefined): void {
    if (number !== undefined && number > this.queue.acknowledgedUpTo) this.useLog()
  }

  /** Moves the unacknowledged messages for stored subscriptions to this group's log, in order. Later ones follow them there. */
  useLog(): void {
    this.queue.takeStored((tenant, publish) => this.forwarders.get(tenant)?.appendCopy(publish))
    for (const forwarder of this.forwarders.values()) forwarder.useLog()
  }

  /** The link on which this group publishes has ended. */
  unlinked(link: NodeLink): void {
    if (this.link !== link) return
    this.link = undefined
    for (const forwarder of this.forwarders.values()) forwarder.detach()
  }

  wentOffline(): void {
    this.isOffline = true
    this.wasLost = true
    this.isConfirming = false
    this.abandonQueue()
    for (const forwarder of this.forwarders.values()) forwarder.release()
    this.host?.fenced()
  }

  /** The link takes more again. */
  drained(): void {
    this.queue.flush(this.link)
    for (const forwarder of this.forwarders.values()) forwarder.pump()
  }

  markForwarder(forwarder: TenantMessages): void {
    this.marked.add(forwarder)
    this.mark()
  }

  /** Sends what has gathered in this tick. */
  flush(): void {
    this.queue.flush(this.link)
    if (this.marked.size > 0) {
      for (const forwarder of this.marked) forwarder.flush()
      this.marked.clear()
    }
    this.host?.flush()
  }

  /** One of the two groups ends. */
  end(): void {
    this.isOffline = true
    this.useLog()
    this.counters.abandoned += this.queue.drop()
    for (const forwarder of this.forwarders.values()) forwarder.end()
  }

  private abandonQueue(): void {
    this.useLog()
    const { dropped, shared } = this.queue.takeShared()
    this.counters.abandoned += dropped + this.queue.drop()
    for (const [tenant, message] of shared) this.forwarders.get(tenant)?.takeBack(message)
  }

  private attachForwarders(): void {
    for (const forwarder of this.forwarders.values()) forwarder.attach(this.positionsOf(forwarder.tenant))
  }

  private restarted(start: string): void {
    // The clients without a stored session ended with the previous activation.
    if (this.start !== undefined && this.start !== start) this.abandonQueue()
    this.start = start
  }
}
