/**
 * The protocol of an RPC client over the link to one node.
 *
 * Invariants
 * - Every call that was sent is answered, or fails when the link breaks; none is forgotten, and none waits for another.
 * - What the other sends that is no message ends the link.
 */
import * as RpcClient from "effect/rpc/RpcClient"
import { RpcClientDefect, RpcClientError } from "effect/rpc/RpcClientError"
import type { FromClientEncoded, FromServerEncoded } from "effect/rpc/RpcMessage"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { packFrame } from "./core/RpcFrame.js"
import { NodeCallFailed } from "./NodeCallFailed.js"
import { nodeFrameBytesMax, type NodeTarget, type NodeTransportService } from "../NodeTransport.js"
import { CallDeadlines } from "./CallDeadlines.js"
import { FrameInbox } from "./FrameInbox.js"
import { makeRpcConnection, type RpcConnection } from "./RpcConnection.js"
import { failedExit } from "./RpcMessages.js"
import { codecFor, type Response, unpackResponse } from "./wireCodec.js"

export interface RpcCallerOptions {
  readonly channel: string
  readonly target: NodeTarget
  readonly backOffMs: number
  readonly backOffMsMax: number
  readonly callTimeoutMs: number
  /** Has one answer; others are streams, which have no time limit. */
  readonly isTimed: (tag: string) => boolean
}

/** Name of the defect that a call without an answer ends with; whoever wraps the client makes a failed call of it. */
export const timeoutName = "NodeCallTimeout"

export interface RpcCaller {
  readonly protocol: RpcClient.Protocol["Service"]
  readonly connection: RpcConnection
}

type Item = Uint8Array | { readonly broken: string }

export const callTooLarge = (tag: string, bytes: number): string =>
  `a call of ${tag} with ${bytes} bytes is larger than ${nodeFrameBytesMax}`

export const makeRpcCaller = (
  transport: NodeTransportService,
  options: RpcCallerOptions
): Effect.Effect<RpcCaller, never, Scope> =>
  Effect.gen(function* () {
    const { target } = options
    const inbox = new FrameInbox<Item>()
    const connection = yield* makeRpcConnection(transport, {
      ...options,
      onFrame: (frame) => inbox.offer(frame),
      onBroken: (broken) => inbox.offer({ broken })
    })
    const scope = yield* Effect.scope
    /** The open streams, and whether each has a chunk that is not acknowledged yet. The other node sends no further chunk until it is. */
    const owesAckByStream = new Map<string, boolean>()

    const broken = (reason: string) =>
      new RpcClientError({
        reason: new RpcClientDefect({
          message: reason,
          cause: new NodeCallFailed({
            nodeId: target.nodeId,
            reason: "broken",
            message: `the link to node ${target.nodeId} at ${target.address} ended: ${reason}`
          })
        })
      })

    const protocol = yield* RpcClient.Protocol.make((write) =>
      Effect.gen(function* () {
        /** The protocol serves one client, which names itself with each message that it sends. */
        let clientId: number | undefined
        const writeResponse = (response: FromServerEncoded) => (clientId === undefined ? Effect.void : write(clientId, response))
        const failAll = (reason: string) =>
          Effect.suspend(() => {
            deadlines.endAll()
            owesAckByStream.clear()
            return writeResponse({ _tag: "ClientProtocolError", error: broken(reason) })
          })

        /** Fails this call alone: the client makes a defect of it, and whoever wraps the client a failed call. */
        const failOne = (requestId: string, defect: unknown) => Effect.suspend(() => writeResponse(failedExit(requestId, defect)))

        const deadlines = yield* CallDeadlines.make(options.callTimeoutMs, (requestId) => {
          const message = `node ${target.nodeId} at ${target.address} did not answer within ${options.callTimeoutMs} ms`
          const stop = connection.current()?.send(() => packFrame({ _tag: "Interrupt", requestId })) ?? Effect.void
          // Where the link is saturated, nobody waits until the other has heard of it.
          return Effect.andThen(failOne(requestId, { name: timeoutName, message }), Effect.asVoid(Effect.forkIn(stop, scope)))
        })

        const forget = (requestId: string): void => {
          deadlines.end(requestId)
          owesAckByStream.delete(requestId)
        }

        /** The client hands a chunk to its reader in another fiber, so a slow reader does not delay the answers to other calls. */
        const takeChunk = (message: Extract<Response, { _tag: "Chunk" }>) => {
          const owesAck = owesAckByStream.get(message.requestId)
          if (owesAck === undefined) return Effect.void
          if (owesAck) return Effect.sync(() => connection.current()?.link.close("a chunk came too early"))
          owesAckByStream.set(message.requestId, true)
          return writeResponse(message)
        }

        const take = (item: Item): Effect.Effect<void> => {
          if ("broken" in item) return failAll(item.broken)
          const message = unpackResponse(item)
          if (message === undefined) return Effect.sync(() => connection.current()?.link.close("a frame is no message"))
          if (message._tag === "Chunk") return takeChunk(message)
          if (message._tag === "Exit") forget(message.requestId)
          // What went wrong over there is no defect here.
          return message._tag === "Defect" ? failAll("the other node failed in its calls") : writeResponse(message)
        }
        yield* Effect.forkScoped(
          Effect.forever(Effect.flatMap(inbox.takeAll, (items) => Effect.forEach(items, take, { discard: true })))
        )

        return {
          codecFor,
          send: (sender: number, request: FromClientEncoded) =>
            Effect.suspend(() => {
              clientId = sender
              const gate = connection.current()
              if (gate === undefined) return request._tag === "Request" ? failAll("it ended just now") : Effect.void
              if (request._tag === "Interrupt") forget(String(request.requestId))
              if (request._tag === "Ack" && owesAckByStream.has(String(request.requestId)))
                owesAckByStream.set(String(request.requestId), false)
              if (request._tag !== "Request") return gate.send(() => packFrame(request))
              const frame = packFrame({ ...request, headers: [] })
              if (frame.length > nodeFrameBytesMax) return failOne(String(request.id), callTooLarge(request.tag, frame.length))
              if (options.isTimed(request.tag)) deadlines.begin(String(request.id))
              else owesAckByStream.set(String(request.id), false)
              return gate.send(() => frame)
            }),
          supportsAck: true,
          supportsTransferables: false
        }
      })
    )
    return { protocol, connection }
  })
