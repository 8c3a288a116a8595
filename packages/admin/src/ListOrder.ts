/**
 * The order of each list that is put together from several nodes. It is sorted before it is cut to its limit, so that no node's part
 * pushes the others out.
 */
import type { BacklogEntry } from "@effectmq/schemas/admin/Backlog"
import type { ChangeSummary } from "@effectmq/schemas/admin/Changes"
import type { GroupSummary } from "@effectmq/schemas/admin/Groups"
import type { DelayedSummary } from "@effectmq/schemas/admin/Messages"
import type { ClientError, SessionSummary } from "@effectmq/schemas/admin/Sessions"

export type ListOrder = (left: unknown, right: unknown) => number

const by =
  <A>(keyOf: (item: A) => string | number): ListOrder =>
  (left, right) => {
    const [one, other] = [keyOf(left as A), keyOf(right as A)]
    return one < other ? -1 : one > other ? 1 : 0
  }

export const byClientId = by<SessionSummary>(({ clientId }) => clientId)

/** By the first part of the path. */
export const listOrders: Readonly<Record<string, ListOrder>> = {
  backlog: by<BacklogEntry>(({ messages }) => -messages),
  changes: by<ChangeSummary>(({ atMs }) => -atMs),
  "client-errors": by<{ readonly errors: ReadonlyArray<ClientError> }>(({ errors }) => -(errors[0]?.atMs ?? 0)),
  delayed: by<DelayedSummary>(({ dueMs }) => dueMs),
  groups: by<GroupSummary>(({ group }) => group),
  "slow-subscribers": by<{ readonly latencyMs: number }>(({ latencyMs }) => -latencyMs)
}
