/**
 * Carries the calls about client ids: to this group itself at once, and to others by RPC.
 */
import type { BrokerNodes } from "@effectmq/messaging/cluster/BrokerNodes"
import * as NodeRpcBrief from "@effectmq/network/nodes/rpc/NodeRpcBrief"
import { type NodeTarget, NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { ClaimRpcs, type ClaimWord, claimsChannel } from "@effectmq/schemas/rpc/ClientClaims"
import * as Effect from "effect/Effect"

export type ClaimHandler = (word: ClaimWord, answer: (result: NonNullable<unknown>) => void) => void

const callsMax = 100_000
/** Short, since a group that moves is back in a moment and its clients wait. */
const backOffMs = 20

/** Returns how to ask. `done` is called once, with undefined where no answer came. */
export const claimCalls = (nodes: BrokerNodes, handler: ClaimHandler) =>
  Effect.gen(function* () {
    const served = (word: ClaimWord, _caller: NodeRpcBrief.BriefCallerNode, answer: (result: never) => void) =>
      handler(word, (result) => answer(result as never))
    const handlers = { find: served, look: served, drop: served, compare: served }
    yield* NodeRpcBrief.serve(ClaimRpcs, claimsChannel, handlers, { callsMax })
    const peers = yield* NodeRpcBrief.peers(ClaimRpcs, claimsChannel, { callsMax, backOffMs, backOffMsMax: backOffMs })
    const stop = nodes.onChange(() => peers.retain(nodes.alive().map(({ nodeId }) => nodeId)))
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    return (target: NodeTarget, word: ClaimWord, done: (answer: unknown) => void): void => {
      if (target.nodeId === nodes.transport.nodeId) handler(word, done)
      else peers.at(target)(word.is, word as never, (_, result) => done(result))
    }
  }).pipe(Effect.provideService(NodeTransport, nodes.transport))
