/**
 * The three sides of a link that passes through a third node: the caller, the third node and the host. `schemas/rpc/Detour` has the frames.
 *
 * Invariants
 * - A node forwards only to the registered address of a node of its cluster, and only over a direct link. So a detour has one hop and cannot loop.
 * - The third node does not look at `saturated`. The two ends run a `NodeStream`, which has at most a window and one frame in flight, and that is
 *   less than a link may buffer.
 * - When either hop ends, the whole link ends.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { Buffer } from "node:buffer"
import { DetourMessage, detourChannel, detourMessageBytesMax } from "@effectmq/schemas/rpc/Detour"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { NodeStream } from "../NodeStream.js"
import type { NodeLink, NodeLinkAcceptor, NodeLinkHandler, NodeTarget, NodeTransportService } from "../NodeTransport.js"
import { DialedLink, type RunFork } from "../DialedLink.js"

export interface DetourFailure {
  readonly message: string
  /** True if the detour works and the host has refused the channel. */
  readonly isReached: boolean
}

interface OpenDetour {
  readonly stream: NodeStream
  /** The channel that this node accepted it for; undefined if this node is the caller. */
  readonly accepted: string | undefined
}

/** Longer than the connection attempts of both hops take to fail. */
const answerMsMax = 7_000

export const ignoring: NodeLinkHandler = { onFrame: () => {}, onClose: () => {} }

const encode = (message: DetourMessage): Buffer => Buffer.from(JSON.stringify(message))

const decode = (frame: Uint8Array): DetourMessage | undefined =>
  frame.length > detourMessageBytesMax
    ? undefined
    : Option.getOrUndefined(Schema.decodeUnknownOption(Schema.fromJsonString(DetourMessage))(Buffer.from(frame).toString()))

/** Gives the first frame to `begin`, and everything after it to the handler that `begin` returns. */
const afterFirstFrame = (
  begin: (message: DetourMessage | undefined) => NodeLinkHandler,
  closedEarly: (reason: string) => void = () => {}
): NodeLinkHandler => {
  let handler: NodeLinkHandler | undefined
  return {
    onFrame: (frame) => {
      if (handler === undefined) handler = begin(decode(frame))
      else handler.onFrame(frame)
    },
    onDrain: () => handler?.onDrain?.(),
    onClose: (reason) => (handler === undefined ? closedEarly(reason) : handler.onClose(reason))
  }
}

export class DetourLinks {
  readonly acceptors = new Map<string, NodeLinkAcceptor>()
  private readonly open = new Set<OpenDetour>()

  constructor(
    private readonly direct: Pick<NodeTransportService, "connect" | "nodeId">,
    private readonly addressOf: (nodeId: number) => string | undefined,
    private readonly run: RunFork
  ) {}

  /** The acceptor of `detourChannel`. */
  readonly accept: NodeLinkAcceptor = (link) =>
    afterFirstFrame((message) => {
      if (message?.is === "forward") return this.forward(link, message.to, message.channel)
      if (message?.is === "deliver") return this.deliver(link, message.from, message.channel)
      link.close("the first frame of a detour cannot be read")
      return ignoring
    })

  connect(via: NodeTarget, nodeId: number, channel: string, acceptor: NodeLinkAcceptor): Effect.Effect<NodeLink, DetourFailure> {
    return awaitCallback<NodeLink, DetourFailure>((resume) => {
      let isSettled = false
      const giveUp = (message: string, isReached = false): NodeLinkHandler => {
        if (isSettled) return ignoring
        isSettled = true
        clearTimeout(timer)
        hop.close(message)
        resume(Effect.fail({ message: `through node ${via.nodeId}: ${message}`, isReached }))
        return ignoring
      }
      const timer = setTimeout(() => giveUp(`no answer within ${answerMsMax} ms`), answerMsMax)
      const answered = (message: DetourMessage | undefined): NodeLinkHandler => {
        if (message?.is === "refused") return giveUp(`the other node does not accept ${channel}, or not yet`, true)
        if (isSettled || message?.is !== "accepted") return giveUp("the answer cannot be read")
        isSettled = true
        clearTimeout(timer)
        const stream = this.stream(hop, nodeId, via.nodeId, undefined, acceptor)
        resume(Effect.succeed(stream))
        return stream
      }
      const hop = new DialedLink(this.direct, via, detourChannel, afterFirstFrame(answered, giveUp), this.run)
      hop.send(encode({ is: "forward", to: nodeId, channel }))
      return Effect.sync(() => giveUp("the caller no longer waits"))
    })
  }

  /** Ends the detours that this node has opened to a node. */
  closeTo(nodeId: number, reason: string): void {
    for (const { accepted, stream } of this.open) if (accepted === undefined && stream.peerNodeId === nodeId) stream.close(reason)
  }

  /** Ends the detours that this node has accepted for a channel. */
  closeAccepted(channel: string, reason: string): void {
    for (const { accepted, stream } of this.open) if (accepted === channel) stream.close(reason)
  }

  private forward(link: NodeLink, nodeId: number, channel: string): NodeLinkHandler {
    const address = nodeId === this.direct.nodeId || nodeId === link.peerNodeId ? undefined : this.addressOf(nodeId)
    if (address === undefined) {
      link.close(`node ${nodeId} is not a third node of this cluster`)
      return ignoring
    }
    const back: NodeLinkHandler = { onFrame: (frame) => link.send(frame), onClose: (reason) => link.close(reason) }
    const onward = new DialedLink(this.direct, { nodeId, address }, detourChannel, back, this.run)
    onward.send(encode({ is: "deliver", from: link.peerNodeId, channel }))
    return { onFrame: (frame) => onward.send(frame), onClose: (reason) => onward.close(reason) }
  }

  private deliver(link: NodeLink, from: number, channel: string): NodeLinkHandler {
    const acceptor = channel === detourChannel ? () => ignoring : this.acceptors.get(channel)
    if (acceptor === undefined || from === this.direct.nodeId) {
      link.send(encode({ is: "refused" }))
      link.close("the detour is refused")
      return ignoring
    }
    link.send(encode({ is: "accepted" }))
    return this.stream(link, from, link.peerNodeId, channel, acceptor)
  }

  private stream(
    hop: Pick<NodeLink, "send" | "saturated" | "close">,
    peerNodeId: number,
    viaNodeId: number,
    accepted: string | undefined,
    acceptor: NodeLinkAcceptor
  ): NodeStream {
    const link: NodeLink = {
      peerNodeId,
      peerAddress: `node ${peerNodeId} through node ${viaNodeId}`,
      send: (frame) => hop.send(frame),
      get saturated() {
        return hop.saturated
      },
      close: (reason) => hop.close(reason)
    }
    return new NodeStream(link, (stream) => {
      const open = { stream, accepted }
      this.open.add(open)
      return onClosed(acceptor(stream), () => this.open.delete(open))
    })
  }
}

/** The same handler, which first calls `closed` when its link ends. */
export const onClosed = (handler: NodeLinkHandler, closed: () => void): NodeLinkHandler => ({
  onFrame: (frame) => handler.onFrame(frame),
  onDrain: () => handler.onDrain?.(),
  onClose: (reason) => {
    closed()
    handler.onClose(reason)
  }
})
