/**
 * Carries out brief calls: those whose handlers are plain functions. The messages are those of RPC, and who sends them cannot tell the
 * difference; here a call costs no fiber, it is carried out when its frame comes.
 *
 * Invariants
 * - Calls of one link are carried out in the order in which they came, each once and as from whoever the link proved.
 * - A link whose other side sends what is no call, or takes no answers, is ended, and said so.
 * - A one-way call is not answered. If it fails, that is only logged.
 * - A call that is not known here, that cannot be read or whose handler throws is answered as failed; it is nobody else's trouble.
 */
import type * as Rpc from "effect/rpc/Rpc"
import type { FromServerEncoded } from "effect/rpc/RpcMessage"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type { Scope } from "effect/Scope"
import { LineBudget } from "../../budgets/core/LineBudget.js"
import { unpackFrame } from "./core/RpcFrame.js"
import type { NodeLink, NodeTransportService } from "../NodeTransport.js"
import { addressIn, defectIn, failedExit, fieldsOf, isId, unknownCall } from "./RpcMessages.js"
import { packResponse } from "./wireCodec.js"

export interface BriefCallerNode {
  /** As the link proved. */
  readonly nodeId: number
  /** Where it is reached, as it said on this link; undefined where it did not. */
  readonly address: string | undefined
}

export interface BriefCall {
  readonly rpc: Rpc.AnyWithProps
  readonly handler: (payload: unknown, caller: BriefCallerNode, answer: (result: unknown) => void) => void
}

const linesAtOnce = 20
const linesQuietMs = 5_000

/** Brief calls run in no fiber, so their schemas cannot use services. */
export const withoutServices = <A = unknown>({ ast }: Schema.Top): Schema.Codec<A, unknown> => Schema.make(ast)

/** A call without a result is answered when its handler returns. */
export const carriedOut = ({ rpc, handler }: BriefCall) => {
  const decode = Schema.decodeUnknownResult(withoutServices(rpc.payloadSchema))
  const encode = Schema.encodeSync(withoutServices(rpc.successSchema))
  const hasResult = rpc.successSchema.ast._tag !== "Void"
  return (requestId: string, payload: unknown, caller: BriefCallerNode, send: (response: FromServerEncoded) => void): void => {
    const read = decode(payload)
    if (Result.isFailure(read)) return send(failedExit(requestId, read.failure.message))
    const answer = (result: unknown) => send({ _tag: "Exit", requestId, exit: { _tag: "Success", value: encode(result) } })
    try {
      handler(read.success, caller, hasResult ? answer : () => {})
      if (!hasResult) answer(undefined)
    } catch (error) {
      send(failedExit(requestId, String(error)))
    }
  }
}

/** Until the scope closes. */
export const hostBriefCalls = (
  transport: NodeTransportService,
  calls: ReadonlyArray<BriefCall>,
  channel: string,
  answersMax: number
): Effect.Effect<void, never, Scope> =>
  Effect.gen(function* () {
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const carryOutByTag = new Map(calls.map((call) => [call.rpc._tag, carriedOut(call)]))
    const budget = new LineBudget(linesAtOnce, linesQuietMs, performance.now())

    const warn = ({ peerAddress, peerNodeId }: NodeLink, message: string, more: Record<string, unknown>): void => {
      const count = budget.take(performance.now())
      if (count === 0) return
      const about = { channel, node: peerNodeId, address: peerAddress, ...(count > 1 ? { count } : {}) }
      runFork(Effect.annotateLogs(Effect.logWarning(message), { ...about, ...more }))
    }

    yield* transport.accept(channel, (link) => {
      /** That wait until the other side takes more. */
      let answers: Array<Uint8Array> = []
      let ended = false
      let caller: BriefCallerNode = { nodeId: link.peerNodeId, address: undefined }

      /** Nothing more of this link is looked at. */
      const refuse = (reason: string): void => {
        ended = true
        link.close(reason)
        warn(link, "a node's calls are not taken", { reason })
      }

      const answer = (call: string, response: FromServerEncoded, isOneWay: boolean): void => {
        if (ended) return
        const defect = defectIn(response)
        if (defect !== undefined) warn(link, "a node's call failed", { call, defect })
        if (isOneWay) return
        const frame = packResponse(response)
        if (!link.saturated) link.send(frame)
        else if (answers.length < answersMax) answers.push(frame)
        else refuse(`more than ${answersMax} calls at once`)
      }

      return {
        onFrame: (frame) => {
          if (ended) return
          let message: Record<string, unknown>
          try {
            message = fieldsOf(unpackFrame(frame))
          } catch {
            return refuse("a frame is no message")
          }
          const { _tag, id, tag, payload } = message
          // No call can be interrupted.
          if ((_tag === "Ack" || _tag === "Interrupt") && isId(message["requestId"])) return
          if (_tag !== "Request") return refuse("a frame is no message that is known here")
          if (!isId(id) || typeof tag !== "string") return refuse("a call is not whole")
          const address = addressIn(message)
          if (address !== undefined) caller = { nodeId: link.peerNodeId, address }
          const carryOut = carryOutByTag.get(tag)
          const isOneWay = message["isOneWay"] === true
          if (carryOut === undefined) answer(tag, unknownCall(id, tag), isOneWay)
          else carryOut(id, payload, caller, (response) => answer(tag, response, isOneWay))
        },
        onDrain: () => {
          const waited = answers
          answers = []
          for (const frame of waited) {
            if (link.saturated) answers.push(frame)
            else link.send(frame)
          }
        },
        onClose: () => {
          ended = true
        }
      }
    })
  })
