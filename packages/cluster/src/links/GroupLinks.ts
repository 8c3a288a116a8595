/**
 * Gives each active group a `NodeTransport` whose peers are groups, wherever they are now.
 *
 * Invariant: a link ends with the activation on this side, and as soon as the metadata show a later epoch of the other side.
 * A link from another node's endpoint ends when that node is fenced.
 * All links to another node share one connection. The exception is a link from the node's own group in epoch 0 to an implicit group, which
 * uses the plain channel between the nodes. Release 0.10.0 opens such links too.
 */
import { groupOf, isAlive, isImplicit, ownerNodeOf } from "@effectmq/metadata/core/placement/Groups"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import {
  type NodeLink,
  type NodeLinkAcceptor,
  type NodeLinkHandler,
  type NodeTarget,
  type NodeTransportService,
  NodeUnreachable
} from "@effectmq/network/nodes/NodeTransport"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { GroupLinkHello, nodeOfEndpoint } from "@effectmq/schemas/rpc/GroupLink"
import * as Effect from "effect/Effect"
import { LocalLink } from "./LocalLink.js"
import { NodeConnections } from "./NodeConnections.js"
import { SharedConnection } from "./SharedConnection.js"

/** One activation. */
export interface LinkOwner {
  readonly groupId: number
  readonly epoch: number
  readonly isLeaving: boolean
  readonly isOver: boolean
}

interface OpenLink {
  readonly link: NodeLink
  readonly own: LinkOwner
  readonly peerEpoch: number
}

const ignoring: NodeLinkHandler = { onFrame: () => {}, onClose: () => {} }

export class GroupLinks {
  private readonly hosts = new Map<string, { readonly own: LinkOwner; readonly acceptor: NodeLinkAcceptor }>()
  private readonly open = new Set<OpenLink>()
  private readonly connections: NodeConnections | undefined

  constructor(
    private readonly nodeId: number,
    private readonly metadata: MetadataService,
    /** Absent on a node alone. */
    private readonly nodes: NodeTransportService | undefined,
    fork: (effect: Effect.Effect<unknown>) => void
  ) {
    this.connections = nodes && new NodeConnections(nodes, fork)
  }

  /** For `sharedLinksChannel`. */
  readonly acceptShared: NodeLinkAcceptor = (carrier) => new SharedConnection(carrier, this.accept)

  /** Accepts one link of a shared connection, or a link between two groups of this node. */
  readonly accept: NodeLinkAcceptor = (link) => {
    let handler: NodeLinkHandler | undefined
    return {
      onFrame: (frame) => {
        if (handler === undefined) handler = this.onHello(link, frame)
        else handler.onFrame(frame)
      },
      onDrain: () => handler?.onDrain?.(),
      onClose: (reason) => handler?.onClose(reason)
    }
  }

  closeStale(): void {
    for (const { link, own, peerEpoch } of this.open) {
      if (own.isOver || this.isPast(link.peerNodeId, peerEpoch)) link.close("a shard group has a new owner")
    }
    this.connections?.closeStale(this.metadata.image())
  }

  stop(): void {
    this.connections?.closeStale()
  }

  transportOf(own: LinkOwner): NodeTransportService {
    const { hosts, nodeId, nodes } = this
    const { groupId } = own
    return {
      nodeId: groupId,
      host: nodes?.host ?? "",
      port: nodes?.port ?? 0,
      accept: (channel, acceptor) =>
        Effect.gen({ self: this }, function* () {
          const key = `${groupId}/${channel}`
          hosts.set(key, { own, acceptor })
          yield* Effect.addFinalizer(() => Effect.sync(() => hosts.delete(key)))
          if (nodes === undefined || groupId !== nodeId) return
          yield* nodes.accept(channel, (link) => this.host(link, { channel, from: link.peerNodeId, epoch: 0, to: groupId }))
        }),
      connect: (target, channel, acceptor) => Effect.suspend(() => this.connect(own, target, channel, acceptor))
    }
  }

  private connect(
    own: LinkOwner,
    target: NodeTarget,
    channel: string,
    acceptor: NodeLinkAcceptor
  ): Effect.Effect<NodeLink, NodeUnreachable> {
    const image = this.metadata.image()
    const peer = groupOf(image, target.nodeId)
    const unreachable = () =>
      Effect.fail(new NodeUnreachable({ target, message: `shard group ${target.nodeId} has no owner to call` }))
    if (peer === undefined || own.isOver) return unreachable()
    const isPlain = isImplicit(peer) && own.groupId === this.nodeId && own.epoch === 0
    let made: NodeLink | undefined
    const greet: NodeLinkAcceptor = (link) => {
      const hello: GroupLinkHello = { channel, from: own.groupId, epoch: own.epoch, to: peer.groupId }
      if (!isPlain) link.send(Buffer.from(JSON.stringify(hello)))
      return this.track(link, own, peer.groupId, peer.epoch, (between) => acceptor((made = between)))
    }
    if (peer.owner === this.nodeId) {
      const link = new LocalLink(this.nodeId)
      link.other.handler = this.accept(link.other)
      link.handler = greet(link)
      return Effect.succeed(made as NodeLink)
    }
    const owner = ownerNodeOf(image, peer.groupId)
    const address = owner?.rpcAddress
    const { connections, nodes } = this
    if (owner === undefined || address === undefined || nodes === undefined || connections === undefined) return unreachable()
    const linked = () => made as NodeLink
    return isPlain
      ? Effect.map(nodes.connect({ nodeId: peer.owner, address }, channel, greet), linked)
      : Effect.map(connections.open(owner, greet), linked)
  }

  private onHello(link: NodeLink, frame: Uint8Array): NodeLinkHandler {
    let hello: GroupLinkHello
    try {
      hello = parseChecked(GroupLinkHello, frame)
    } catch (error) {
      link.close(`the first frame of a link cannot be read: ${(error as SyntaxError).message}`)
      return ignoring
    }
    return this.host(link, hello)
  }

  private host(link: NodeLink, { channel, epoch, from, to }: GroupLinkHello): NodeLinkHandler {
    const host = this.hosts.get(`${to}/${channel}`)
    if (host !== undefined && !host.own.isLeaving && !this.isPast(from, epoch))
      return this.track(link, host.own, from, epoch, host.acceptor)
    link.close(`shard group ${to} is not active here, or ${from} has a new owner`)
    return ignoring
  }

  private isPast(groupId: number, epoch: number): boolean {
    const image = this.metadata.image()
    const group = image.groupsById.get(String(groupId)) ?? groupOf(image, groupId)
    if (group !== undefined) return group.epoch > epoch
    const nodeId = nodeOfEndpoint(groupId)
    return nodeId > 0 && nodeId !== this.nodeId && !isAlive(image, nodeId)
  }

  private track(
    carrier: NodeLink,
    own: LinkOwner,
    peerId: number,
    peerEpoch: number,
    acceptor: NodeLinkAcceptor
  ): NodeLinkHandler {
    // A carrier to a node that hangs takes a while to close. The handler does not wait for that.
    const close = (reason: string) => {
      if (!this.open.delete(open)) return
      carrier.close(reason)
      setImmediate(() => handler.onClose(reason))
    }
    const link: NodeLink = {
      peerNodeId: peerId,
      peerAddress: carrier.peerAddress,
      send: (frame) => carrier.send(frame),
      get saturated() {
        return carrier.saturated
      },
      close
    }
    const open = { link, own, peerEpoch }
    this.open.add(open)
    const handler = acceptor(link)
    if (own.isOver || this.isPast(peerId, peerEpoch)) close("a shard group has a new owner")
    return {
      onFrame: (frame) => {
        if (this.open.has(open)) handler.onFrame(frame)
      },
      onDrain: () => handler.onDrain?.(),
      onClose: (reason) => {
        if (this.open.delete(open)) handler.onClose(reason)
      }
    }
  }
}
