/**
 * What a session needs of the world, and what it gives to it: small interfaces, so that it runs in memory under test.
 */
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import type { Message, QoS } from "@effectmq/messaging/messages/Message"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { Slices } from "@effectmq/messaging/scheduling/Slices"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { type Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Will } from "../../codec/Packets.js"
import type { StoredWill } from "./SessionRecords.js"
import { UnreleasedCount } from "./UnreleasedCount.js"

/** The connection of a session's client, as the session sees it. */
export interface SessionOutput {
  /** CONNACK has told the client that it is let in. */
  readonly accepted: boolean
  /** True while the client reads slower than it is sent to: nothing new should be written. */
  readonly saturated: boolean
  /** The session is moving to another node, so no new delivery of QoS 1 or 2 may begin. */
  readonly isMoving?: boolean
  /** Packets that the client has sent are held back because an interceptor needs time. */
  readonly isBehindInterceptor?: boolean
  /** What its client published to last, and with which retain flag; "" before the first. */
  readonly lastTopic?: string
  readonly lastRetain?: boolean
  /** Why the connection has ended, where its `DisconnectReason` does not say it all. */
  readonly endDetail?: string | undefined
  /** Asks the client to connect again. */
  onShutdown?(): void
  /**
   * Writes a PUBLISH; `packetId` 0 for QoS 0. False where the packet would be larger than the client takes: then nothing was
   * written [MQTT-3.1.2-24].
   */
  publish(
    message: Message,
    qos: QoS,
    packetId: number,
    dup: boolean,
    retain: boolean,
    subscriptionIds: ReadonlyArray<number> | undefined
  ): boolean
  pubrel(packetId: number): void
  /** Whether the client may read this topic. See `Outbound.checksEachMessage`. */
  mayReceive?(topic: string): boolean
  /** The rates that clients may have are others now. */
  followRate(): void
  /** Ends the connection where the client may not stay; in small steps. */
  reviewRights?(): Iterable<void>
  /** Called before a takeover, because a DISCONNECT that still waits for its turn would discard the will [MQTT-3.14.4-3]. */
  handleWaitingInput?(): void
  /** Called before `handleWaitingInput`, because that DISCONNECT may still be in a socket thread. It usually calls back at once. */
  fetchInput?(done: () => void): void
  /** Ends the connection, in version 5 with DISCONNECT. */
  end(reasonCode: number, reasonString: string): void
}

/** Keeps persistent sessions (`S`); see `SessionStore`. What is marked is written at the end of the tick, the newest state of it. */
export interface SessionJournal<S> {
  headerChanged(session: S): void
  /** `filter` as the client wrote it. */
  subscriptionChanged(session: S, filter: string): void
  /** Must be durable soon: something waits for it (`Session.whenDurable`). */
  progressChanged(session: S): void
  /** May be written within seconds. */
  progressMoved(session: S): void
  /** Whether progress includes the session's backlog. */
  readonly storesBacklogs: boolean
  /** Messages wait that the stored backlog may lack. The journal resets `Session.isBacklogMarked` before it writes them. */
  backlogChanged(session: S): void
  /** The will is being published, or (undefined) that is over; `done` when that is durable. */
  willChanged(clientId: string, origin: string, will: StoredWill | undefined, done?: () => void): void
  /** Calls back when all that was marked of the client is durable, or could not be written. */
  whenWritten(clientId: string, done: () => void): void
  /** Calls back at once if few changes wait to be written. Otherwise it calls back when they are durable, or could not be written. */
  whenCaughtUp(done: () => void): void
  /** The session has ended: everything of it is removed. `filters`: those of its subscriptions. */
  ended(session: S, filters: ReadonlyArray<string>): void
}

/**
 * The limit of `SessionContext.dropping`. The log takes ten lines a second, so a whole fleet would stay there for a day, including the sessions
 * that have ended. A session that finds no room is reported after its next drop.
 */
export const droppingMax = 10_000

/** Counted in plain numbers, read at scrape time. */
export class SessionCounters {
  droppedQos0Saturated = 0
  droppedQueueFull = 0
  droppedExpired = 0
  droppedTooLarge = 0
  droppedLost = 0
  droppedOffline = 0
  /** Messages sent again on a new connection. */
  resent = 0
  /** The sums of `inflightCount` and `queuedCount` over all sessions. */
  readonly totals: DeliveryTotals = { inflight: 0, queued: 0 }
  /** The QoS 2 identifiers that clients have published under and not released. */
  readonly unreleased: UnreleasedCount

  constructor({ of }: Budget = noBudget) {
    this.unreleased = new UnreleasedCount(of.unreleasedPublishes)
  }
}

export interface DeliveryTotals {
  inflight: number
  queued: number
}

export type QueueDrop = "oldest" | "newest"

export interface SessionOptions {
  /** QoS 1 and 2 messages in flight to one client. */
  readonly inflightMax: number
  /** Bytes in flight to one client past which nothing more is sent. Each message counts with `deliveryOverheadBytes`. */
  readonly inflightBytesMax: number
  /** Messages that wait in memory for one session. */
  readonly queueMax: number
  /** Bytes of those messages. */
  readonly queueBytesMax: number
  /** Bytes that all connected clients may leave unacknowledged before each is held to little; absent: any. */
  readonly waitingBytesMax?: number | undefined
  /** Which message goes when the queue is full. */
  readonly queueDrop: QueueDrop
}

/** Of a node: bytes that its clients have not acknowledged. */
export interface AllWaiting {
  bytes: number
  /** In flight to sessions whose clients have gone. */
  offlineBytes: number
}

/** What the way of messages to a client needs. */
export interface DeliveryContext {
  /** Shared with all tenants of the node. */
  readonly waiting: AllWaiting
  readonly space: TenantSpace
  /** As they are now. */
  options: SessionOptions
  readonly counters: SessionCounters
  /** Wall clock, ms; exact enough for expiry. */
  nowMs(): number
  /** For what would take long at once: retained messages of a new subscription, the subscriptions of an ended session. */
  readonly slices: Slices
}

/** Whose will or waiting message is judged. */
export interface SessionPublisher {
  readonly clientId: string
  readonly user: string | undefined
  readonly external?: ExternalIdentity | undefined
  readonly address: string
}

/** What all sessions (`S`) of a tenant share. */
export interface SessionContext<S> extends DeliveryContext {
  readonly journal: SessionJournal<S>
  readonly account: TenantAccount
  /** False while the shard group waits for wills or is about to leave this node. */
  mayWaitForRate(): boolean
  /** Paces the CONNACKs and SUBACKs that have waited for a write. */
  readonly answers: Slices
  /** For wills. */
  readonly pipeline?: Pipeline | undefined
  /** A delivery to a connected client was acknowledged so long after the broker took the message. */
  observeLatency(session: S, topic: string, latencyMs: number): void
  /** Who holds which `$exclusive/` subscription, by filter. */
  readonly exclusiveByFilter: Map<string, S>
  /** Whether the rules let a client publish its will, or what it had wait, now. */
  mayPublish(publisher: SessionPublisher, message: Pick<Will, "topic" | "retain">): boolean
  /** Sessions that did not get a message since somebody looked. */
  readonly dropping: Set<S>
  /** The session's deadline (will delay or expiry) has come. */
  deadline(session: S, nowMs: number): void
}
