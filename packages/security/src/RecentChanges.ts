/**
 * The port that remembers who changed what of late, for who asks what is different. The audit log has all of it, and for longer.
 *
 * `note` is synchronous and never fails. Adapters: `RecentChanges.layer`, in memory, and
 * `layerNone`; `RecentChanges.layerAudit` takes note of the changes that an audit records.
 */
import * as Clock from "effect/Clock"
import { ownPrefix } from "@effectmq/runtime/memory/OwnCopies"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Audit, type AuditEvent } from "./Audit.js"

export interface RecentChange {
  /** Wall-clock ms of the last time. */
  readonly atMs: number
  /** "" for what belongs to no tenant. */
  readonly tenant: string
  readonly by: string
  /** For instance `user-put`. */
  readonly change: string
  readonly target: string
  /** What it is now, in words. */
  readonly detail?: string
  /** How many times in a row. */
  readonly count: number
}

export interface RecentChangesService {
  note(change: Omit<RecentChange, "atMs" | "count">): void
  /** Newest first. */
  all(): ReadonlyArray<RecentChange>
}

export class RecentChanges extends Context.Service<RecentChanges, RecentChangesService>()("@effectmq/security/RecentChanges") {}

/** Remembers nothing. */
export const layerNone: Layer.Layer<RecentChanges> = Layer.succeed(RecentChanges, { note: () => {}, all: () => [] })

const changesMax = 500
const textMax = 500

export const layer: Layer.Layer<RecentChanges> = Layer.effect(
  RecentChanges,
  Effect.map(Clock.Clock, (clock) => {
    /** Oldest first. */
    const changes: Array<RecentChange> = []
    return {
      note: ({ by, change, detail, target: whole, tenant }) => {
        const target = ownPrefix(whole, textMax)
        const last = changes.at(-1)
        const isSame =
          last !== undefined && last.by === by && last.change === change && last.target === target && last.tenant === tenant
        if (isSame) changes.pop()
        const count = isSame ? last.count + 1 : 1
        changes.push({
          atMs: clock.currentTimeMillisUnsafe(),
          tenant,
          by,
          change,
          target,
          count,
          ...(detail === undefined ? {} : { detail: ownPrefix(detail, textMax) })
        })
        if (changes.length > changesMax) changes.shift()
      },
      all: () => [...changes].reverse()
    }
  })
)

const changeOf = (event: AuditEvent): Omit<RecentChange, "atMs" | "count"> | undefined => {
  if (event.kind === "admin-change") {
    const { kind, trace: _, ...change } = event
    return change
  }
  // What the broker does by itself; bans that people make are their changes.
  if (event.kind === "ban-made") return { tenant: event.tenant, by: "the broker", change: "ban-put", target: event.ban }
  return undefined
}

/** Wraps the provided `Audit`, so that administrative changes are also kept as recent changes. */
export const layerAudit: Layer.Layer<Audit, never, Audit | RecentChanges> = Layer.effect(
  Audit,
  Effect.gen(function* () {
    const audit = yield* Audit
    const changes = yield* RecentChanges
    return {
      record: (event) => {
        const change = changeOf(event)
        if (change !== undefined) changes.note(change)
        audit.record(event)
      }
    }
  })
)
