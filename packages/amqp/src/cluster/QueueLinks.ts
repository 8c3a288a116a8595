/**
 * The links from a node, or from one shard group, to the queues of all groups.
 */
import { randomUUID } from "node:crypto"
import type { Time } from "@effectmq/runtime/clock/Time"
import { groupOf, isAlive, isOffline, preferredOwnerOf } from "@effectmq/metadata/core/placement/Groups"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { hostGroupOf } from "@effectmq/metadata/core/placement/Placement"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { NodeLinkAcceptor, NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import { patienceMs, QueueLink } from "@effectmq/queues/links/client/QueueLink"
import type { StreamFacts } from "@effectmq/queues/links/client/RemoteQueue"
import { Turns } from "@effectmq/queues/scheduling/Turns"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { streamOfTopic } from "@effectmq/schemas/metadata/Topic"
import { type ConsumersRequest, queueLinkChannel } from "@effectmq/schemas/rpc/QueueLink"
import * as Effect from "effect/Effect"
import type { ReportDrop } from "../messages/DroppedMessages.js"
import { loggedStream } from "./loggedStream.js"

export type Run = (effect: Effect.Effect<void>) => void

export interface QueueLinksParts {
  /** The shard group, or the endpoint of the node. */
  readonly origin: { readonly groupId: number; readonly epoch: number }
  readonly metadata: MetadataService
  readonly transport: Pick<NodeTransportService, "connect">
  readonly pressure: WritePressure
  readonly time: Time
  readonly run: Run
  readonly dropped: ReportDrop
  /** Set for the links of a node. Those of a shard group end when that group moves, and so do their consumers. */
  readonly areResumable?: boolean
}

const noStream: StreamFacts = {}

export class QueueLinks {
  readonly groupId: number
  readonly epoch: number
  readonly metadata: MetadataService
  readonly time: Time
  readonly run: Run
  readonly dropped: ReportDrop
  private readonly linksByGroup = new Map<number, QueueLink>()
  private readonly turns: Turns
  private isStopped = false

  constructor(private readonly parts: QueueLinksParts) {
    this.groupId = parts.origin.groupId
    this.epoch = parts.origin.epoch
    this.metadata = parts.metadata
    this.time = parts.time
    this.run = parts.run
    this.dropped = parts.dropped
    this.turns = new Turns(parts.time)
  }

  get hasUnansweredPublishes(): boolean {
    return [...this.linksByGroup.values()].some(({ unansweredCount }) => unansweredCount > 0)
  }

  link(group: number): QueueLink {
    const known = this.linksByGroup.get(group)
    if (known !== undefined) return known
    const link = new QueueLink({
      turns: this.turns,
      pressure: this.parts.pressure.branch(),
      hello: { name: group, epoch: this.epoch, linkId: this.parts.areResumable === true ? randomUUID() : undefined },
      dropped: (queue) => this.dropped("the queue is out of reach or cannot store", queue),
      isMoving: this.watchMoves(group),
      connect: (accept, failed) => {
        const image = this.metadata.image()
        // The queues of a group that is retired begin again, empty.
        const isRetired = image.groupsById.get(String(group))?.replicas.length === 0
        this.connect(isRetired ? hostGroupOf(image, defaultTenant) : group, queueLinkChannel, accept, failed)
      }
    })
    this.linksByGroup.set(group, link)
    if (this.isStopped) link.stop()
    return link
  }

  /** As `QueueLink.ownerChanged`. */
  ownerChanged({ epoch, group }: ConsumersRequest): boolean {
    return this.linksByGroup.get(group)?.ownerChanged(epoch) === true
  }

  /** A new owner gets the usual patience to open its queues. */
  private watchMoves(groupId: number): () => boolean {
    const { metadata, time } = this
    let seen = { epoch: groupOf(metadata.image(), groupId)?.epoch, atMs: Number.NEGATIVE_INFINITY }
    return () => {
      const image = metadata.image()
      const group = groupOf(image, groupId)
      if (group === undefined || metadata.isStale() || isOffline(image, group) || !isAlive(image, group.owner)) return false
      if (group.epoch !== seen.epoch) seen = { epoch: group.epoch, atMs: time.nowMs() }
      const [wanted = group.primary] = group.target
      const goes = (from: number, to: number) => from !== to && isAlive(image, to)
      return goes(group.primary, wanted) || goes(group.owner, preferredOwnerOf(group)) || time.nowMs() - seen.atMs < patienceMs
    }
  }

  connect(group: number | undefined, channel: string, accept: NodeLinkAcceptor, failed: () => void): void {
    const peer = groupOf(this.metadata.image(), group)
    if (peer?.isOpen !== true || this.isStopped) return failed()
    const connected = this.parts.transport.connect({ nodeId: peer.groupId, address: "" }, channel, loggedStream(this.run, accept))
    this.run(Effect.match(connected, { onFailure: failed, onSuccess: () => {} }))
  }

  /** Returns the facts that decide the rights to a stream. Another client may create its topic before the stream is open. */
  streamFacts(tenant: string, queue: string, { foreignTopic, ownTopic }: StreamFacts): StreamFacts {
    const topic = foreignTopic ?? ownTopic
    if (topic === undefined) return noStream
    const current = () => topicOf(this.metadata.image(), tenant, topic)
    return {
      get foreignTopic() {
        const found = current()
        return foreignTopic ?? (found === undefined || streamOfTopic(found) === queue ? undefined : topic)
      },
      ownTopic,
      mqttFilter: () => current()?.mqttFilter
    }
  }

  stop(): void {
    this.isStopped = true
    for (const link of this.linksByGroup.values()) link.stop()
  }
}
