/**
 * The one link of an RPC client to one node: made when it is first wanted, and again after it broke, after a pause that grows with
 * every failure.
 *
 * Invariants
 * - Connecting is nobody's call: who stops waiting does not stop it, and what it takes is bounded by the transport.
 * - In a pause whoever wants the link is told at once why there is none.
 * - A problem is logged when it begins and when it is over, not each time that it is met.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Random from "effect/Random"
import type { Scope } from "effect/Scope"
import { NodeCallFailed } from "./NodeCallFailed.js"
import type { NodeTarget, NodeTransportService } from "../NodeTransport.js"
import { DrainGate } from "./DrainGate.js"

export interface RpcConnectionOptions {
  readonly channel: string
  readonly target: NodeTarget
  /** Pause after the first failure; the pauses are drawn between half of it and one and a half. */
  readonly backOffMs: number
  readonly backOffMsMax: number
  readonly onFrame: (frame: Uint8Array) => void
  /** A link that was open is no more. */
  readonly onBroken: (reason: string) => void
}

export interface RpcConnection {
  /** An open link, or why there is none. */
  readonly wanted: Effect.Effect<DrainGate, NodeCallFailed>
  /** The open link, if there is one. */
  readonly current: () => DrainGate | undefined
}

/** A node that restarts is out of reach too, and the leader warns if it was not stopped on purpose. So only a rejection is a warning at once. */
const warnAfterMs = 300_000

const noMore = "no more calls are made"

/** Until the scope closes. */
export const makeRpcConnection = (
  transport: NodeTransportService,
  { backOffMs, backOffMsMax, channel, onBroken, onFrame, target }: RpcConnectionOptions
): Effect.Effect<RpcConnection, never, Scope> =>
  Effect.gen(function* () {
    const scope = yield* Effect.scope
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    let gate: DrainGate | undefined
    let connecting: Deferred.Deferred<DrainGate, NodeCallFailed> | undefined
    let failures = 0
    let quietUntilMs = 0
    let problem = ""
    let toldProblem = ""
    let failingSinceMs = 0
    let isRejected = false
    let hasWarned = false
    let closed = false

    const about = { channel, node: target.nodeId, address: target.address }
    const unreachable = () =>
      new NodeCallFailed({
        nodeId: target.nodeId,
        reason: "unreachable",
        message: `node ${target.nodeId} at ${target.address} cannot be reached: ${problem}`
      })

    const tell = Effect.suspend(() => {
      const isFault = problem !== "" && (isRejected || performance.now() - failingSinceMs >= warnAfterMs)
      if (problem === toldProblem && isFault === hasWarned) return Effect.void
      hasWarned = isFault
      toldProblem = problem
      const line =
        problem === ""
          ? Effect.logInfo("a node can be reached again")
          : Effect.annotateLogs((isFault ? Effect.logWarning : Effect.logInfo)("a node cannot be reached"), { reason: problem })
      return Effect.annotateLogs(line, about)
    })

    const fail = (reason: string, isRejection = false) =>
      Effect.flatMap(Random.next, (random) => {
        if (failures++ === 0) failingSinceMs = performance.now()
        problem = reason
        isRejected = isRejection
        const pauseMs = backoffMs({ firstMs: backOffMs, maxMs: backOffMsMax, jitter: [0.5, 1.5] }, failures - 1, random)
        quietUntilMs = performance.now() + pauseMs
        return Effect.andThen(tell, Effect.fail(unreachable()))
      })

    const connect = transport
      .connect(target, channel, (link) => {
        const opened = new DrainGate(link)
        if (closed) link.close("no more calls")
        else gate = opened
        return {
          onFrame,
          onDrain: () => opened.onDrain(),
          onClose: (reason) => {
            opened.onClose()
            if (gate === opened) gate = undefined
            onBroken(reason)
          }
        }
      })
      .pipe(
        Effect.matchEffect({
          onFailure: (error) => fail(error.message, error.isRejected),
          onSuccess: () => {
            if (gate === undefined) return fail("the link ended at once")
            failures = 0
            problem = ""
            return Effect.as(tell, gate)
          }
        })
      )

    const begin = (): Deferred.Deferred<DrainGate, NodeCallFailed> => {
      const done = Deferred.makeUnsafe<DrainGate, NodeCallFailed>()
      connecting = done
      const settle = (exit: Exit.Exit<DrainGate, NodeCallFailed>) => {
        connecting = undefined
        if (Exit.hasInterrupts(exit)) problem = noMore
        return Deferred.done(done, closed || Exit.hasInterrupts(exit) ? Exit.fail(unreachable()) : exit)
      }
      runFork(Effect.forkIn(Effect.ignore(Effect.onExit(connect, settle)), scope))
      return done
    }

    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        closed = true
        problem = noMore
        gate?.link.close("no more calls")
        // A fiber that is interrupted before its first step runs no exit handler, so `settle` may not have run.
        if (connecting !== undefined) Deferred.doneUnsafe(connecting, Exit.fail(unreachable()))
      })
    )

    return {
      current: () => gate,
      wanted: Effect.suspend(() => {
        if (gate !== undefined) return Effect.succeed(gate)
        if (connecting !== undefined) return Deferred.await(connecting)
        if (closed || performance.now() < quietUntilMs) return Effect.fail(unreachable())
        return Deferred.await(begin())
      })
    }
  })
