/**
 * Under `--processes`, moves a connection once, before its first message, to the process that has its queues. `SocketMoves` passes the socket.
 *
 * The frame of that basic.publish or basic.consume is put back and handled by whichever process has the connection afterwards.
 * A connection in any state that `isMovable` does not list stays, and reaches its queues through links.
 */
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { PeerAddress } from "@effectmq/network/connections/Carrier"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import type { ProcessChannelService } from "@effectmq/network/moves/ProcessChannel"
import { type Reservation, SocketMoves } from "@effectmq/network/moves/SocketMoves"
import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import type { Queue } from "@effectmq/queues/Queue"
import * as Effect from "effect/Effect"
import { MirrorHost } from "../../cluster/MirrorHost.js"
import type { Run } from "../../cluster/QueueLinks.js"
import { connectionIdOf } from "../../connections/connectionIdOf.js"
import type { ConnectionContext, OpenedHost } from "../../connections/ConnectionContext.js"
import { waitsFor } from "../../connections/Intake.js"
import type { ServedConnection } from "../../connections/ServedConnection.js"
import { waitUntil } from "../../waitUntil.js"
import { AmqpConnection } from "../AmqpConnection.js"
import type { Channel } from "../Channel.js"
import { isPublish } from "../codec/PublishReader.js"
import { firstQueues, hasFurtherPublish, isPublishOrConsume } from "./firstQueues.js"
import type { MovedConnection } from "./MovedConnection.js"

export interface ConnectionMovesParts {
  readonly channel: ProcessChannelService
  readonly context: ConnectionContext
  readonly connections: Set<ServedConnection>
  readonly listeners: ReadonlyArray<BoundListener>
  readonly metadata: Pick<MetadataService, "image">
  readonly run: Run
  isStopping(): boolean
  /** The node has lost its quorum, and ends its connections. */
  hasSteppedDown(): boolean
}

/** A connection that has been open for this time is expected to last. */
const lastingMsMin = 1000
/** How long a target waits to learn what the source knows. */
const catchUpMsMax = 200
/** How long a stopping process waits for the connections that it has accepted. */
const arrivalsMsMax = 2000

const isUnused = ({ isClosing, lastDeliveryTag, publishing, replyName, transaction }: Channel): boolean =>
  !isClosing && lastDeliveryTag === 0 && !publishing.isOpen && replyName === undefined && transaction === undefined

export class ConnectionMoves {
  private readonly sockets: SocketMoves<MovedConnection>

  constructor(private readonly parts: ConnectionMovesParts) {
    this.sockets = new SocketMoves<MovedConnection>(parts.channel, {
      listeners: parts.listeners,
      reserve: (moved, peer, done) => this.reserve(moved, peer, done)
    })
  }

  /** For a connection that this process has accepted from its client. */
  watch(connection: AmqpConnection): void {
    connection.putsBack = (channel, bytes, start, end) => {
      if (!isPublishOrConsume(bytes, start, end)) return false
      connection.putsBack = undefined
      // A move costs more than it saves for a connection that sends one message and closes.
      const isYoung = connection.receivedAtMs - connection.sinceMs < lastingMsMin
      if (isYoung && isPublish(bytes, start) && !hasFurtherPublish(bytes, end)) return false
      if (!this.isMovable(connection)) return false
      const to = this.processOf(firstQueues(channel, bytes, start, end))
      return to !== undefined && this.offer(connection, to)
    }
  }

  /** Call it once `isStopping` holds, and before the connections are closed. */
  get stop(): Effect.Effect<void> {
    const arrivals = waitUntil(() => !this.sockets.awaitsSockets, arrivalsMsMax)
    return Effect.map(arrivals, () => this.sockets.close())
  }

  private get isServing(): boolean {
    return !this.parts.isStopping() && !this.parts.hasSteppedDown()
  }

  private isMovable(connection: AmqpConnection): boolean {
    const { alarm, channels, holds, isClosing, opened, tap } = connection
    if (!this.isServing || isClosing || holds > 0 || alarm !== undefined || tap !== undefined) return false
    if (!(opened?.host instanceof MirrorHost) || opened.host.isEnded) return false
    const hasExclusiveQueues = opened.host.numbersByOwner.has(connection)
    return !hasExclusiveQueues && [...channels].every(isUnused)
  }

  /** The node id of the other process that has all these queues. */
  private processOf(queues: ReadonlyArray<Queue>): number | undefined {
    const image = this.parts.metadata.image()
    const ownerOf = (queue: Queue) =>
      queue instanceof RemoteQueue ? groupOf(image, queue.link.ports.hello.name)?.owner : undefined
    const owner = queues[0] && ownerOf(queues[0])
    const isReached = owner !== undefined && this.parts.channel.reaches(owner)
    return isReached && queues.every((queue) => ownerOf(queue) === owner) ? owner : undefined
  }

  private offer(connection: AmqpConnection, to: number): boolean {
    const { channel, metadata } = this.parts
    const { intake, opened, output } = connection
    const login = opened?.portableLogin?.()
    const topologyVersion = opened?.host instanceof MirrorHost ? opened.host.version : undefined
    if (opened === undefined || login === undefined || topologyVersion === undefined) return false
    const moved: MovedConnection = {
      ...connection.handshake.describe(opened.host.name, login.principal),
      ...login,
      id: connectionIdOf(channel.nodeId, output),
      username: connection.username,
      sinceMs: connection.sinceMs,
      heartbeatDueMs: connection.heartbeatDueMs,
      channels: Array.from(connection.channels, ({ confirms, id, lastQueue, prefetch, prefetchShared }) => ({
        id,
        hasConfirms: confirms !== undefined,
        prefetch,
        prefetchShared,
        lastQueue
      })),
      metadataVersion: metadata.image().version,
      topologyVersion
    }
    const isOffered = this.sockets.offer(output, to, moved, {
      canLeave: () => this.isMovable(connection) && opened.holds() && intake.waitsOnlyFor(waitsFor.move),
      leave: () => connection.leave(),
      stay: () => intake.resume(waitsFor.move)
    })
    if (isOffered) intake.pause(waitsFor.move)
    return isOffered
  }

  private reserve(moved: MovedConnection, peer: PeerAddress, done: (reservation: Reservation | undefined) => void): void {
    const { connections, context, hasSteppedDown, metadata, run } = this.parts
    let connection: AmqpConnection | undefined
    const reservationOf = (opened: OpenedHost): Reservation => ({
      accept: (output) => {
        connection = new AmqpConnection(output, context, connections, "moved")
        connection.arrive(moved, opened)
        if (hasSteppedDown() || opened.host.router.gate.isStopped) connection.onShutdown()
        return connection
      },
      release: () => opened.left()
    })
    const knowsMetadata = () => metadata.image().version >= moved.metadataVersion
    const knowsTopology = ({ host }: OpenedHost): boolean => {
      const version = host instanceof MirrorHost && !host.isEnded ? host.version : undefined
      return version?.epoch === moved.topologyVersion.epoch && version.changes >= moved.topologyVersion.changes
    }
    const open = () =>
      context.relayed(moved, peer.remoteAddress, "tcp").open(
        moved.virtualHost,
        (opened) => {
          if ("refused" in opened || "home" in opened) return done(undefined)
          whenKnown(
            () => knowsTopology(opened),
            () => done(reservationOf(opened)),
            () => {
              opened.left()
              done(undefined)
            }
          )
        },
        () => connection?.reviewRights()
      )
    const whenKnown = (isKnown: () => boolean, proceed: () => void, refuse: () => void): void =>
      run(Effect.map(waitUntil(isKnown, catchUpMsMax), () => (isKnown() && this.isServing ? proceed() : refuse())))
    whenKnown(knowsMetadata, open, () => done(undefined))
  }
}
