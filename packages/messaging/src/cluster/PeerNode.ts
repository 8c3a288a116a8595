/**
 * Another node, as this one deals with it: what is on its way there, what came from there, and whether anybody waits for it.
 */
import type { NodeLink } from "@effectmq/network/NodeTransport"
import { LiveQueue } from "./LiveQueue.js"
import { PeerInbox } from "./PeerInbox.js"
import type { PeerWord } from "./PeerWords.js"

/** What is on its way to one tenant's subscribers there. */
export interface TenantMessages {
  /** The node takes messages, and says where it stands in the sources of the tenant's log. */
  attach(theirs?: ReadonlyArray<number>): void
  detach(): void
  acknowledged(source: number, position: number): void
  pump(): void
  flush(): void
  /** Nobody waits for the node any more. */
  release(): void
  end(): void
}

/** One tenant's retained messages on their way there. */
export interface TenantRetained {
  readonly isUnderWay: boolean
  begin(): void
  kept(position: number, log?: string): void
  pump(): void
}

/** The link on which the node publishes to this one. */
export interface IncomingLink {
  welcome(): void
  tell(word: PeerWord): void
  flush(): void
  fenced(): void
  close(reason: string): void
}

/** Of all nodes; read at scrape time. */
export class PeerCounters {
  sent = 0
  received = 0
  /** Not sent: QoS 0 while the other took no more, or what is too large for a link. */
  dropped = 0
  /** Taken from the log by its retention before the other had it. */
  lost = 0
}

/** Beyond it publishers of QoS 1 and 2 are refused. */
const waitingBytesMax = 64 * 1024 * 1024
/** Beyond it messages of QoS 0 are dropped, and the log is read no further. */
const underWayBytesMax = 16 * 1024 * 1024

export class PeerNode {
  readonly live = new LiveQueue()
  readonly inbox: PeerInbox
  /** By tenant. */
  readonly spaces = new Map<string, TenantMessages>()
  /** Of this node's retained messages, by tenant. */
  readonly copies = new Map<string, TenantRetained>()
  /** It may have missed some of them. */
  isBehind = true
  isFenced = false
  /** It was, and has not been told yet. */
  wasLost = false
  /** By this node, of its clients when it was lost. */
  areWillsPublished = false
  /** Of its subscribers, at least once since this node began. */
  hasToldAll = false
  /** Its process is there and does not know its subscribers yet. */
  private isStarting = false
  /** Number of the newest change of this node's routes that it goes by. */
  confirmed = -1
  /** Names the life of its process. */
  private start: string | undefined
  /** Where this node publishes to it, while it takes that. */
  link: NodeLink | undefined
  /** Where it publishes to this node. */
  host: IncomingLink | undefined
  /** Where it says that it stands in this node's logs. */
  private positionsOf: (tenant: string) => ReadonlyArray<number> | undefined = () => undefined
  private readonly marked = new Set<TenantMessages>()

  constructor(
    readonly nodeId: number,
    readonly counters: PeerCounters,
    /** There is something to send at the end of the tick. */
    readonly mark: () => void
  ) {
    this.inbox = new PeerInbox(nodeId, mark)
  }

  /** Whether publishers wait for it. */
  get isThere(): boolean {
    return !this.isFenced && !this.isStarting
  }

  get hasRoom(): boolean {
    return this.live.sizeBytes < waitingBytesMax
  }

  get takesMore(): boolean {
    return this.link !== undefined && !this.link.saturated && this.live.sizeBytes < underWayBytesMax
  }

  /** Takes messages of the log: it is known whom there they are for. */
  get takesStored(): boolean {
    return this.link !== undefined && this.hasToldAll
  }

  /** Has told all that its subscribers want. */
  toldAll(): void {
    const isFirst = !this.hasToldAll
    this.hasToldAll = true
    if (isFirst && this.link !== undefined) this.attachSpaces()
  }

  private attachSpaces(): void {
    for (const [tenant, space] of this.spaces) space.attach(this.positionsOf(tenant))
  }

  /** Its process says that it begins. */
  starting(start: string): void {
    this.restarted(start)
    this.isStarting = true
    this.isBehind = true
    for (const space of this.spaces.values()) space.release()
  }

  welcomed(
    link: NodeLink,
    start: string,
    live: number,
    positionsOf: (tenant: string) => ReadonlyArray<number> | undefined
  ): void {
    this.restarted(start)
    this.isStarting = false
    this.link = link
    this.live.resume(live)
    this.positionsOf = positionsOf
    if (this.hasToldAll) this.attachSpaces()
    if (this.isBehind) for (const copy of this.copies.values()) copy.begin()
    this.isBehind = false
    this.mark()
  }

  /** The link on which this node publishes is no more. */
  unlinked(link: NodeLink): void {
    if (this.link !== link) return
    this.link = undefined
    for (const copy of this.copies.values()) if (copy.isUnderWay) this.isBehind = true
    for (const space of this.spaces.values()) space.detach()
  }

  /** Nobody waits for it any more. */
  fenced(): void {
    this.isFenced = true
    this.wasLost = true
    this.isBehind = true
    this.live.drop()
    for (const space of this.spaces.values()) space.release()
    this.host?.fenced()
  }

  /** The link takes more again. */
  drained(): void {
    this.live.flush(this.link)
    for (const space of this.spaces.values()) space.pump()
    for (const copy of this.copies.values()) copy.pump()
  }

  markSpace(space: TenantMessages): void {
    this.marked.add(space)
    this.mark()
  }

  /** The end of a tick. */
  flush(): void {
    this.live.flush(this.link)
    for (const space of this.marked) space.flush()
    this.marked.clear()
    this.host?.flush()
  }

  end(): void {
    this.live.drop()
    for (const space of this.spaces.values()) space.end()
  }

  private restarted(start: string): void {
    // Whoever got messages without the log was a client of the process that is gone.
    if (this.start !== undefined && this.start !== start) {
      this.live.drop()
      this.isBehind = true
    }
    this.start = start
  }
}
