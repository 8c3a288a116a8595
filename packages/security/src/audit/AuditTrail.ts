/**
 * The port that takes entries for the audit topic. By default there is none. `AuditRecorder.layer` provides one, and admin's `AuditTopic.layer`
 * stores what it gathers.
 */
import type { AuditChainName, AuditEntry } from "@effectmq/schemas/admin/Audit"
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { AuditEvent } from "../Audit.js"

export type TrailEntry = Omit<AuditEntry, "atMs" | "count" | "nodeId">

export interface AuditTrailService {
  /** Synchronous; it never fails. */
  record(chain: AuditChainName, entry: TrailEntry): void
  recordEvent(event: AuditEvent): void
  /** Waits, for two seconds at most, until what was recorded so far is stored. */
  stored(chain: AuditChainName): Effect.Effect<void>
  /** Gives the chain's entries to `store` in order, for ever. After a failure it gives the same again, with the same numbers. */
  drain(
    chain: AuditChainName,
    store: (firstSequence: number, entries: ReadonlyArray<AuditEntry>) => Effect.Effect<void, { readonly message: string }>
  ): Effect.Effect<never>
  /** Writes the summaries of repeats now. */
  summarise(): void
}

export class AuditTrail extends Context.Reference("@effectmq/security/audit/AuditTrail", {
  defaultValue: (): AuditTrailService | undefined => undefined
}) {}
