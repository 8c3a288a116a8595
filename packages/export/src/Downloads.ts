/**
 * Shares a node's exports between tenants and addresses. Each export holds a few groups of records in memory, so their number is limited,
 * and a client that has stopped reading loses its turn.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import { addressOf } from "@effectmq/admin/callers/AdminGuard"
import { disconnect } from "@effectmq/admin/http/disconnect"
import { AdminError } from "@effectmq/admin/http/AdminRequest"
import { currentRequester, FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { affordableExports } from "./exportMemory.js"

/** A client may pause for `idleMsMax`, but only for `contendedIdleMsMax` while another export waits for its turn. */
const idleMsMax = 10 * 60_000
const contendedIdleMsMax = 10_000
/** A paused export also keeps the encoder's thread, so it ends this soon while the node disconnects its stalled clients. */
const sheddingIdleMsMax = 2000
const waitMsMax = 2 * contendedIdleMsMax
const checkEveryMs = 500
/** A client is idle while it does not accept this much. */
const pieceBytes = 256 * 1024

const piecesOf = (bytes: Uint8Array): ReadonlyArray<Uint8Array> =>
  Array.from({ length: Math.ceil(bytes.length / pieceBytes) }, (_, at) => bytes.subarray(at * pieceBytes, (at + 1) * pieceBytes))

const add = (counts: Map<string, number>, tenant: string, change: 1 | -1) =>
  Effect.sync(() => {
    const count = (counts.get(tenant) ?? 0) + change
    if (count === 0) counts.delete(tenant)
    else counts.set(tenant, count)
  })

export class Downloads {
  private readonly runningMax: number
  private readonly runningPerTenantMax: number
  private readonly queue: FairQueue
  private readonly waitingByTenant = new Map<string, number>()
  private readonly runningByTenant = new Map<string, number>()

  constructor(
    private readonly budget: Budget,
    private readonly wishedMax = 8
  ) {
    this.runningMax = Math.min(wishedMax, affordableExports(budget))
    this.runningPerTenantMax = Math.ceil(this.runningMax / 2)
    this.queue = new FairQueue({ runningMax: this.runningMax, runningPerTenantMax: this.runningPerTenantMax })
  }

  private busy(): AdminError {
    const limit = `a node runs ${this.runningMax} exports at a time, and ${this.runningPerTenantMax} for one tenant`
    const setting = this.runningMax < this.wishedMax ? "node.memoryBytes" : "admin.exportsMax"
    return new AdminError({ status: 503, error: "Busy", message: `${limit}: try again later, or raise ${setting}` })
  }

  /** Whether a waiting export could start if one of this tenant ended. A tenant that is at its own limit gains nothing from other tenants. */
  private isContended(tenant: string): boolean {
    for (const waiting of this.waitingByTenant.keys()) {
      if (waiting === tenant || (this.runningByTenant.get(waiting) ?? 0) < this.runningPerTenantMax) return true
    }
    return false
  }

  private idleMsMaxOf(tenant: string): number {
    if (this.budget.of.pausedExports.isFull) return sheddingIdleMsMax
    return this.isContended(tenant) ? contendedIdleMsMax : idleMsMax
  }

  /** Waits for a turn, which lasts until the request's scope closes. The response's content must pass through the returned function. */
  begin(tenant: string) {
    return Effect.gen({ self: this }, function* () {
      const request = yield* HttpServerRequest.HttpServerRequest
      const address = addressOf(request)
      const turn = Effect.interruptible(this.queue.hold({ ...(yield* currentRequester), tenant }))
      yield* Effect.acquireUseRelease(
        add(this.waitingByTenant, tenant, 1),
        () => Effect.timeoutOrElse(turn, { duration: waitMsMax, orElse: () => Effect.fail(this.busy()) }),
        () => add(this.waitingByTenant, tenant, -1)
      )
      yield* Effect.acquireRelease(add(this.runningByTenant, tenant, 1), () => add(this.runningByTenant, tenant, -1))
      /** Undefined while the export waits for records, which is not the client's fault. */
      let idleMs: number | undefined
      const watch = Effect.gen({ self: this }, function* () {
        while ((idleMs ?? 0) < this.idleMsMaxOf(tenant)) {
          yield* Effect.sleep(checkEveryMs)
          if (idleMs !== undefined) idleMs += checkEveryMs
        }
        yield* Effect.annotateLogs(Effect.logWarning("an export was ended because its client stopped reading"), {
          tenant,
          address
        })
        disconnect(request)
      })
      yield* Effect.forkScoped(watch, { startImmediately: true })
      const setIdle = (value: number | undefined) =>
        Effect.sync(() => {
          idleMs = value
        })
      const accepted = Stream.fromEffectDrain(setIdle(undefined))
      return <E>(content: Stream.Stream<Uint8Array, E>): Stream.Stream<Uint8Array, E> =>
        Stream.flatMap(Stream.flattenIterable(Stream.map(content, piecesOf)), (piece) =>
          Stream.concat(Stream.fromEffect(Effect.as(setIdle(0), piece)), accepted)
        )
    })
  }
}
