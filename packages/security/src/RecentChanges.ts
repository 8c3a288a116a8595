/**
 * The port that remembers the latest changes and their authors. The audit log, where it is on, keeps them for longer.
 *
 * `note` is synchronous and never fails. The adapters are `layer`, in memory, `layerStored` and `layerNone`. `layerAudit` notes the changes
 * that an audit records.
 */
import type { ChangeSummary } from "@effectmq/schemas/admin/Changes"
import * as Clock from "effect/Clock"
import { ownPrefix } from "@effectmq/runtime/memory/OwnCopies"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Audit, type AuditEvent } from "./Audit.js"

export type RecentChange = ChangeSummary

export interface RecentChangesService {
  note(change: Omit<RecentChange, "atMs" | "count">): void
  /** Newest first. */
  all(): ReadonlyArray<RecentChange>
  /** Waits until the changes noted so far would survive a restart, or could not be written. Absent if the adapter stores nothing. */
  readonly stored?: Effect.Effect<void> | undefined
}

/** Keeps the changes over a restart. */
export interface ChangeStore {
  /** What was appended before the restart, oldest first. */
  readonly loaded: ReadonlyArray<RecentChange>
  /** `kept` is the whole list, oldest first. The store may discard every change that is not in it. */
  append(change: RecentChange, kept: ReadonlyArray<RecentChange>): void
  readonly stored: Effect.Effect<void>
}

export class RecentChanges extends Context.Service<RecentChanges, RecentChangesService>()("@effectmq/security/RecentChanges") {}

/** Remembers nothing. */
export const layerNone: Layer.Layer<RecentChanges> = Layer.succeed(RecentChanges, { note: () => {}, all: () => [] })

const changesMax = 1000
const textMax = 500

const isRepeat = (last: RecentChange, change: Omit<RecentChange, "atMs" | "count">): boolean =>
  (last.values ?? change.values) === undefined &&
  (["by", "change", "target", "tenant", "detail"] as const).every((field) => last[field] === change[field])

const make = (store?: ChangeStore) =>
  Effect.map(Clock.Clock, (clock): RecentChangesService => {
    /** Oldest first. */
    const changes: Array<RecentChange> = []
    const add = (change: RecentChange): void => {
      // A repeat takes the place of the entry that it counts.
      if (change.count > 1 && changes.length > 0 && isRepeat(changes[changes.length - 1], change)) changes.pop()
      if (changes.push(change) > changesMax) changes.shift()
    }
    store?.loaded.forEach(add)
    return {
      note: ({ detail, target, ...rest }) => {
        const given = { ...rest, target: ownPrefix(target, textMax), ...(detail && { detail: ownPrefix(detail, textMax) }) }
        const last = changes.at(-1)
        const count = last !== undefined && isRepeat(last, given) ? last.count + 1 : 1
        const change = { atMs: clock.currentTimeMillisUnsafe(), ...given, count }
        add(change)
        store?.append(change, changes)
      },
      all: () => changes.toReversed(),
      stored: store?.stored
    }
  })

export const layer: Layer.Layer<RecentChanges> = Layer.effect(RecentChanges, make())

export const layerStored = <R>(open: Effect.Effect<ChangeStore, never, R>) =>
  Layer.effect(RecentChanges, Effect.flatMap(open, make))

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
