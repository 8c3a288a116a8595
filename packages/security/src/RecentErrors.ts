/**
 * The port that remembers what went wrong for each client of late: for who asks why a device is not let in, or gets nothing.
 *
 * `note` is synchronous and never fails. Adapters: `RecentErrors.layer`, in memory, and
 * `layerNone`; `RecentErrors.layerAudit` also takes note of what rules deny.
 */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Audit } from "./Audit.js"
import { type ClientError, type ClientErrors, ErrorTable } from "./audit/core/ErrorTable.js"

export interface ErringClient {
  readonly tenant: string
  readonly clientId: string
  readonly address: string
}

export interface RecentErrorsService {
  note(client: ErringClient, what: string, detail: string): void
  /** Newest first. */
  of(tenant: string, clientId: string): ReadonlyArray<ClientError>
  /** Clients of a tenant that something went wrong for, the latest first. */
  all(tenant: string): ReadonlyArray<ClientErrors>
}

export class RecentErrors extends Context.Service<RecentErrors, RecentErrorsService>()("@effectmq/security/RecentErrors") {}

/** Remembers nothing. */
export const layerNone: Layer.Layer<RecentErrors> = Layer.succeed(RecentErrors, { note: () => {}, of: () => [], all: () => [] })

export const layer: Layer.Layer<RecentErrors> = Layer.effect(
  RecentErrors,
  Effect.map(Clock.Clock, (clock) => {
    const table = new ErrorTable()
    return {
      note: ({ address, clientId, tenant }, what, detail) =>
        table.add(tenant, clientId, { atMs: clock.currentTimeMillisUnsafe(), what, detail, address }),
      of: (tenant, clientId) => table.of(tenant, clientId),
      all: (tenant) => table.all(tenant)
    }
  })
)

/** Wraps the provided `Audit`, so that the denied actions of clients are also kept as recent errors. */
export const layerAudit: Layer.Layer<Audit, never, Audit | RecentErrors> = Layer.effect(
  Audit,
  Effect.gen(function* () {
    const audit = yield* Audit
    const errors = yield* RecentErrors
    return {
      record: (event) => {
        if (event.kind === "denied") {
          const by = event.ruleId === undefined ? "no rule allows it" : `by the rule ${event.ruleId}`
          errors.note(event.subject, `${event.action} denied`, `${event.target}: ${by}`)
        }
        audit.record(event)
      }
    }
  })
)
