/**
 * Tells resets of a group's offsets from a consumer's progress, and audits the resets. The protocol has one request for both.
 *
 * A reset is a commit that moves an offset back, or one from outside the group that moves it forward. A consumer that assigns its partitions
 * itself also commits from outside, all the time, so of a series on one connection only the first are recorded. Any consumer can
 * also go back as often as it likes, which must not push other changes out of their chain: the rest of such a series is summarised in `access`.
 */
import { AuditTrail } from "@effectmq/security/audit/AuditTrail"
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import type { OffsetCommit } from "../groups/Group.js"
import type { Session } from "../sessions/Session.js"
import { type AuditChange, auditChanges } from "./auditChanges.js"

const recordedPerSeries = 10
/** A pause that ends a series. */
const pauseMs = 10 * 60_000
const seriesPerSessionMax = 1000
/** More do not fit into a record. */
const namedMax = 100

/** Called before the commit. What it returns is called once that is durable. */
export type AuditCommit = (
  call: Call,
  groupId: string,
  commits: ReadonlyArray<OffsetCommit>,
  isMember: boolean
) => (() => void) | undefined

export const makeAuditCommit = (audit: AuditChange, nowMs: () => number): AuditCommit => {
  const seriesBySession = new WeakMap<Session, Map<string, { readonly count: number; readonly lastMs: number }>>()

  const isEarlyInSeries = (session: Session, groupId: string, movesBack: boolean): boolean => {
    const byKey = seriesBySession.get(session) ?? new Map()
    const key = `${movesBack} ${groupId}`
    const series = byKey.get(key)
    const count = series !== undefined && nowMs() - series.lastMs < pauseMs ? series.count + 1 : 1
    if (series === undefined && byKey.size >= seriesPerSessionMax) byKey.clear()
    seriesBySession.set(session, byKey.set(key, { count, lastMs: nowMs() }))
    return count <= recordedPerSeries
  }

  return (call, groupId, commits, isMember) => {
    const offsets = call.client.groups.group(groupId)?.offsets
    const before = ({ partition, topic }: OffsetCommit) => offsets?.get(topic, partition)?.offset
    const movesBack = commits.some((one) => one.committed.offset < (before(one) ?? Number.NEGATIVE_INFINITY))
    if (isMember && !movesBack) return undefined
    const moved = commits.filter((one) => one.committed.offset !== before(one))
    if (moved.length === 0) return undefined
    if (!isEarlyInSeries(call.session, groupId, movesBack)) {
      return movesBack ? () => audit(call, "offsets-reset", groupId, undefined, "access") : undefined
    }
    const detail = moved
      .slice(0, namedMax)
      .map((one) => `${one.topic}/${one.partition} from ${before(one) ?? "none"} to ${one.committed.offset}`)
      .join(", ")
    return () => audit(call, "offsets-reset", groupId, detail)
  }
}

/** undefined where there is no audit topic. */
export const auditCommits: Effect.Effect<AuditCommit | undefined> = Effect.zipWith(
  AuditTrail,
  auditChanges,
  (trail, audit) => trail && makeAuditCommit(audit, () => performance.now())
)
