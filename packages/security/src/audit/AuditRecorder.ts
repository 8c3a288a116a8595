/**
 * Gathers the entries of the `AuditTrail`: the events of `AuditLog`, each change that passes the `Controller`, whichever protocol asked for it,
 * and each login that the `Authenticator` accepts.
 */
import * as Latch from "effect/Latch"
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { Controller, type ControllerService } from "@effectmq/metadata/Controller"
import type { AuditChainName } from "@effectmq/schemas/admin/Audit"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import { nodeClock } from "@effectmq/runtime/clock/NodeClock"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { currentActor } from "./AuditActor.js"
import { AuditTrail, type AuditTrailService, type TrailEntry } from "./AuditTrail.js"
import { AuthenticationFailed, Authenticator, type Credentials, type Principal } from "../Authenticator.js"
import { checkImmediately, withImmediateCheck } from "../authentication/ImmediateCheck.js"
import { guardedLike } from "../guards/PartGuard.js"
import { AuditQueue } from "./core/AuditQueue.js"
import { changesOf, entryOfEvent } from "./core/auditEntries.js"

export interface AuditRecorderOptions {
  readonly nodeId: number
  /** How often repeats are summarised; 10 s. */
  readonly summaryMs?: number | undefined
}

const limits = { waitingMax: 50_000, differentMax: 20_000 }
const textLengthMax = 1000
const entriesPerCall = 200
const retryMs = 500
const storedWaitMsMax = 2000

/** A slice would keep the whole text alive, and may end within a character. */
const shortened = (entry: TrailEntry): TrailEntry =>
  Object.fromEntries(
    Object.entries(entry).map(([name, text]) => [
      name,
      text !== undefined && text.length > textLengthMax ? `${Buffer.from(text.slice(0, textLengthMax))}...` : text
    ])
  ) as TrailEntry

const makeTrail = ({ nodeId, summaryMs = 10_000 }: AuditRecorderOptions) =>
  Effect.gen(function* () {
    const clock = yield* nodeClock
    const newChain = () => ({ queue: new AuditQueue(limits), wake: Latch.makeUnsafe() })
    const chains = { changes: newChain(), access: newChain() }
    const record = (name: AuditChainName, given: TrailEntry) => {
      const { queue, wake } = chains[name]
      const entry = { ...shortened(given), atMs: Math.floor(clock.nowMs()), nodeId }
      if (name === "changes") queue.add(entry)
      else queue.addOrCount(entry)
      // Opening the latch runs the writer at once, which must not happen in the middle of the caller's work.
      if (!wake.isOpen()) queueMicrotask(() => wake.openUnsafe())
    }
    const trail: AuditTrailService = {
      record,
      recordEvent: (event) => record(...entryOfEvent(event)),
      summarise: () => {
        chains.access.queue.summarise()
        chains.access.wake.openUnsafe()
      },
      stored: (name) =>
        Effect.gen(function* () {
          const { queue } = chains[name]
          const end = queue.firstSequence + queue.size
          while (queue.firstSequence < end) yield* Effect.sleep(2)
        }).pipe(Effect.interruptible, Effect.timeoutOption(storedWaitMsMax), Effect.asVoid),
      drain: (name, store) =>
        Effect.gen(function* () {
          const chain = chains[name]
          chain.wake.closeUnsafe()
          const entries = chain.queue.oldest(entriesPerCall)
          if (entries.length === 0) return yield* chain.wake.await
          for (let tries = 1; ; tries++) {
            const result = yield* Effect.result(store(chain.queue.firstSequence, entries))
            if (result._tag === "Success") break
            // A start and a failover take a few tries.
            if (tries % 120 === 10) {
              const fields = { chain: name, waiting: chain.queue.size, problem: result.failure.message }
              yield* Effect.annotateLogs(
                Effect.logWarning("the audit topic rejects writes; records are buffered in memory"),
                fields
              )
            }
            yield* Effect.sleep(backoffMs({ firstMs: 25, maxMs: retryMs }, tries))
          }
          chain.queue.remove(entries.length)
        }).pipe(Effect.forever)
    }
    yield* Effect.sync(trail.summarise).pipe(Effect.delay(summaryMs), Effect.forever, Effect.forkScoped)
    return trail
  })

/** A command that was given up, or not answered in time, may have been applied. */
const mayBeApplied = (cause: Cause.Cause<MetadataError>): boolean =>
  Option.match(Cause.findErrorOption(cause), {
    onNone: () => true,
    onSome: (error) => error._tag === "MetadataUnavailable" && (error.reason === "timeout" || error.reason === "unknown")
  })

const recording = (controller: ControllerService, trail: AuditTrailService): ControllerService => ({
  ...forwarding(controller),
  submit: (command) =>
    Effect.onExit(controller.submit(command), (exit) =>
      Effect.map(currentActor, (actor) => {
        if (Exit.isFailure(exit) && !mayBeApplied(exit.cause)) return
        const kind = Exit.isSuccess(exit) ? "metadata-change" : "metadata-change-unconfirmed"
        const who = { by: actor?.by, address: actor?.address, clientId: actor?.clientId }
        const { atMs, commandId } = command
        const parts = command._tag === "ChangeAccounts" ? command.steps.map((step) => ({ ...step, atMs, commandId })) : [command]
        for (const part of parts) {
          const tenant = "tenant" in part ? part.tenant : ""
          for (const change of changesOf(part)) trail.record("changes", { kind, tenant, ...who, ...change })
        }
      })
    )
})

/** Provides the trail, and takes the place of the `Controller` below it. It goes below `AuditLog.layer`. */
export const layer = (options: AuditRecorderOptions): Layer.Layer<Controller, never, Controller> =>
  Layer.provideMerge(
    Layer.effect(
      Controller,
      Effect.zipWith(Controller, AuditTrail, (controller, trail) => recording(controller, trail as AuditTrailService))
    ),
    Layer.effect(AuditTrail, makeTrail(options))
  )

/** Takes the place of the `Authenticator` below it. */
export const logins: Layer.Layer<Authenticator, never, Authenticator> = Layer.effect(
  Authenticator,
  Effect.zipWith(Authenticator, AuditTrail, (inner, trail) => {
    const loggedIn = (credentials: Credentials, principal: Principal | undefined) => {
      // `effectmq auth try` logs nobody in.
      const { address, clientId, explain, listener } = credentials
      if (principal === undefined || explain !== undefined) return
      trail?.record("access", {
        kind: "login",
        tenant: principal.tenant,
        by: principal.user,
        clientId,
        address,
        target: listener
      })
    }
    const recorded = Authenticator.of({
      ...forwarding(inner),
      authenticate: withImmediateCheck(
        (credentials) =>
          Effect.tap(inner.authenticate(credentials), (principal) => Effect.sync(() => loggedIn(credentials, principal))),
        (credentials) => {
          const result = checkImmediately(inner, credentials)
          if (!(result instanceof AuthenticationFailed)) loggedIn(credentials, result)
          return result
        }
      ),
      exchange: (method, credentials) =>
        Effect.map(inner.exchange(method, credentials), (exchange) => ({
          ...forwarding(exchange),
          step: (data) => Effect.tap(exchange.step(data), ({ principal }) => Effect.sync(() => loggedIn(credentials, principal)))
        }))
    })
    return guardedLike(inner, recorded)
  })
)

/** All members, also the methods of a class: an adapter's `holds` must not get lost. */
const forwarding = <A extends object>(service: A): A => {
  const members: Record<string, unknown> = {}
  for (let from: object | null = service; from !== null && from !== Object.prototype; from = Object.getPrototypeOf(from)) {
    for (const name of Object.getOwnPropertyNames(from)) {
      const member = service[name as keyof A]
      if (name !== "constructor") members[name] = typeof member === "function" ? member.bind(service) : member
    }
  }
  return members as A
}
