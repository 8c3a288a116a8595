/**
 * Carries requests to the admin API from node to node.
 */
import type { BrokerNodes } from "@effectmq/messaging/cluster/BrokerNodes"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import { type NodeTarget, NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { type AdminRequest, AdminRpcs, adminChannel } from "@effectmq/schemas/rpc/AdminRpcs"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { AdminCallerService } from "../AdminCaller.js"
import { type Answered, asOneReply, fetchedAnswer, HeldAnswers } from "./longAnswers.js"
import { GatheredBodies, gatheredBytesMax, sendInParts, wholeBodyBytesMax } from "./longBodies.js"

export type Asked = Omit<typeof AdminRequest.payloadSchema.Type, "caller"> & { readonly caller?: AdminCallerService }

/** The longest that any request may take. */
export const importMsMax = 600_000
/** A node that gives no sign of life for so long counts as silent. */
export const answerMsMax = 10_000

type SentCaller = AdminCallerService & { readonly tenantRole?: AdminCallerService["role"] }

/** Between nodes, a role that is limited to a tenant travels as `tenantRole`, and `role` is always one of the cluster. */
const toSent = ({ caller, ...asked }: Asked): Asked => {
  const sent: SentCaller | undefined =
    caller?.tenant === undefined ? caller : { ...caller, role: undefined, tenantRole: caller.role }
  return sent === undefined ? asked : { ...asked, caller: sent }
}

const fromSent = (asked: Asked & { readonly caller?: SentCaller }): Asked =>
  asked.caller?.tenant === undefined ? asked : { ...asked, caller: { ...asked.caller, role: asked.caller.tenantRole } }

/**
 * Returns how to ask; undefined is no answer. A request that has arrived is carried out whole, also if its caller gives up.
 * `answer` must return a whole answer unless the request has `takesStream`.
 */
export const nodeRequests = (nodes: BrokerNodes, importBytesMax: number, answer: (asked: Asked) => Effect.Effect<Answered>) =>
  Effect.gen(function* () {
    const run = Effect.runForkWith(yield* Effect.context<never>())
    const held = new HeldAnswers()
    yield* Effect.addFinalizer(() => Effect.sync(() => held.clear()))
    const bodies = new GatheredBodies(Math.max(gatheredBytesMax, 2 * importBytesMax))
    yield* Effect.addFinalizer(() => Effect.sync(() => bodies.clear()))
    const handlers = AdminRpcs.toLayer({
      AdminRequest: (asked) =>
        Effect.suspend(() => {
          const answering = run(bodies.receive(fromSent(asked as Asked), answer))
          if (asked.takesParts === true && asked.method === "GET") return held.firstReply(answering)
          // A change cannot be repeated, so its answer competes for a slot only if it does not fit into a frame.
          return Effect.flatMap(Fiber.join(answering), (whole) =>
            asked.takesParts === true && Buffer.byteLength(whole.body) > wholeBodyBytesMax
              ? held.firstReply(answering)
              : Effect.succeed(asOneReply(whole))
          )
        }),
      AdminAnswerPart: (wanted) => held.part(wanted)
    })
    yield* Effect.provide(NodeRpc.serve(AdminRpcs, adminChannel), handlers)
    const peers = yield* NodeRpcPeers.peers(AdminRpcs, adminChannel, { callTimeoutMs: importMsMax, backOffMsMax: 0 })
    const call = (target: NodeTarget, asked: Asked): Effect.Effect<Answered | undefined, unknown> => {
      const peer = peers.at(target)
      const reply =
        asked.method === "GET"
          ? Effect.timeout(peer.AdminRequest({ ...asked, takesParts: true, takesStream: true }), answerMsMax)
          : peer.AdminRequest({ ...asked, takesParts: true })
      return Effect.flatMap(reply, (first) =>
        fetchedAnswer(first, (wanted) => Effect.timeout(peer.AdminAnswerPart(wanted), answerMsMax))
      )
    }
    return (target: NodeTarget, asked: Asked): Effect.Effect<Answered | undefined> => {
      const sent = toSent(asked)
      const isLong = sent.body.length > wholeBodyBytesMax || Buffer.byteLength(sent.body) > wholeBodyBytesMax
      const answered = isLong ? sendInParts(sent, (part) => call(target, part)) : call(target, sent)
      return Effect.orElseSucceed(answered, () => undefined)
    }
  }).pipe(Effect.provideService(NodeTransport, nodes.transport))
