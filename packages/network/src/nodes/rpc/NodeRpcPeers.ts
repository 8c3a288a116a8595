/**
 * Clients of one RPC group on many nodes: one for each, made when it is first asked for, and made anew when its node moves.
 */
import type * as Rpc from "effect/rpc/Rpc"
import type * as RpcGroup from "effect/rpc/RpcGroup"
import type * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { clientsByNode, type NodeClients } from "./clientsByNode.js"
import { client, type NodeRpcClient, type NodeRpcClientOptions } from "./NodeRpc.js"
import type { NodeTransport } from "../NodeTransport.js"

export interface NodeRpcPeers<Rpcs extends Rpc.Any> extends NodeClients<NodeRpcClient<Rpcs>> {}

/** Until the scope closes. */
export const peers = <Rpcs extends Rpc.Any>(
  group: RpcGroup.RpcGroup<Rpcs>,
  channel: string,
  options: NodeRpcClientOptions = {}
): Effect.Effect<NodeRpcPeers<Rpcs>, never, Scope | NodeTransport | Rpc.MiddlewareClient<Rpcs>> =>
  clientsByNode((target) => client(group, channel, target, options))
