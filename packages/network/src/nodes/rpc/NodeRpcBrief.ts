/**
 * The calls of an RPC group by callbacks, for those that are made thousands of times a second. They have no errors of their own and cannot be
 * interrupted. On the wire they are the calls of `NodeRpc`, and each side may be either; here they cost a tenth, since no call has a fiber.
 */
import type * as Rpc from "effect/rpc/Rpc"
import type * as RpcGroup from "effect/rpc/RpcGroup"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type { Scope } from "effect/Scope"
import { type Answer, makeBriefCaller } from "./BriefCaller.js"
import { type BriefCall, type BriefCallerNode, hostBriefCalls, withoutServices } from "./BriefHost.js"
import { clientsByNode, type NodeClients } from "./clientsByNode.js"
import { NodeCallFailed } from "./NodeCallFailed.js"
import type { NodeRpcClientOptions, NodeRpcServerOptions } from "./NodeRpc.js"
import { NodeTransport, type NodeTarget } from "../NodeTransport.js"

export type { BriefCallerNode } from "./BriefHost.js"

type Named<Rpcs extends Rpc.Any, Tag> = Extract<Rpcs, { readonly _tag: Tag }>

/** The handler of a call that has a result calls `answer` once, at once or later. */
export type BriefHandlers<Rpcs extends Rpc.Any> = {
  readonly [Tag in Rpcs["_tag"]]: (
    payload: Rpc.Payload<Named<Rpcs, Tag>>,
    caller: BriefCallerNode,
    answer: (result: Rpc.Success<Named<Rpcs, Tag>>) => void
  ) => void
}

/** Carries out the calls of a group until the scope closes; the handlers are all that the channel answers to. */
export const serve = <Rpcs extends Rpc.Any>(
  group: RpcGroup.RpcGroup<Rpcs>,
  channel: string,
  handlers: BriefHandlers<NoInfer<Rpcs>>,
  { callsMax = 4096 }: NodeRpcServerOptions = {}
): Effect.Effect<void, never, Scope | NodeTransport> =>
  Effect.flatMap(NodeTransport, (transport) => {
    const calls = Array.from(group.requests.values(), (rpc) => ({
      rpc: rpc as unknown as Rpc.AnyWithProps,
      handler: (handlers as Record<string, unknown>)[rpc._tag] as BriefCall["handler"]
    }))
    return hostBriefCalls(transport, calls, channel, callsMax)
  })

export interface BriefClientOptions extends NodeRpcClientOptions {
  /** Where this node is reached, `host:port`: those that it calls are told. */
  readonly address?: string | undefined
}

export interface BriefCallOptions {
  /**
   * For a call without a result, whose loss the caller can bear. If the link is open and has room, the other node sends no answer, and
   * `answer` is called as soon as the call is sent.
   */
  readonly mayBeOneWay?: boolean
}

/** Makes a call; `answer` is called once, perhaps at once: undefined where it was carried out. */
export type BriefClient<Rpcs extends Rpc.Any> = <Tag extends Rpcs["_tag"]>(
  tag: Tag,
  payload: Rpc.Payload<Named<Rpcs, Tag>>,
  answer: (failure: NodeCallFailed | undefined, result?: Rpc.Success<Named<Rpcs, Tag>>) => void,
  options?: BriefCallOptions
) => void

/** Calls one node, until the scope closes; otherwise as `NodeRpc.client`. */
export const client = <Rpcs extends Rpc.Any>(
  group: RpcGroup.RpcGroup<Rpcs>,
  channel: string,
  target: NodeTarget,
  { backOffMs = 50, backOffMsMax = 1_000, callTimeoutMs = 30_000, callsMax = 1024, address }: BriefClientOptions = {}
): Effect.Effect<BriefClient<Rpcs>, never, Scope | NodeTransport> =>
  Effect.gen(function* () {
    const options = { channel, target, backOffMs, backOffMsMax, callTimeoutMs, callsMax, address }
    const call = yield* makeBriefCaller(yield* NodeTransport, options)
    return (tag, payload, answer, { mayBeOneWay = false } = {}) => {
      const { payloadSchema, successSchema } = group.requests.get(tag) as unknown as Rpc.AnyWithProps
      const answered: Answer = (failure, encoded) => {
        if (failure !== undefined) return answer(failure)
        const result = Schema.decodeUnknownResult(withoutServices<never>(successSchema))(encoded)
        if (Result.isSuccess(result)) return answer(undefined, result.success)
        answer(new NodeCallFailed({ nodeId: target.nodeId, reason: "refused", message: `the answer to ${tag} cannot be read` }))
      }
      call(tag, Schema.encodeSync(withoutServices(payloadSchema))(payload), answered, mayBeOneWay)
    }
  })

/** A client for each node, as `NodeRpcPeers.peers`. */
export const peers = <Rpcs extends Rpc.Any>(
  group: RpcGroup.RpcGroup<Rpcs>,
  channel: string,
  options: BriefClientOptions = {}
): Effect.Effect<NodeClients<BriefClient<Rpcs>>, never, Scope | NodeTransport> =>
  clientsByNode((target) => client(group, channel, target, options))
