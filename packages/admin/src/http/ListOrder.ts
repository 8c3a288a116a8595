/**
 * The order of each list that is put together from several nodes. It is sorted before it is cut to its limit, so that no node's part
 * pushes the others out.
 */
import type { BacklogEntry } from "@effectmq/schemas/admin/Backlog"
import type { ChangeSummary } from "@effectmq/schemas/admin/Changes"
import type { DelayedSummary } from "@effectmq/schemas/admin/Messages"
import type { Subscribers } from "@effectmq/schemas/admin/Routing"
import type { ClientError, SessionSummary } from "@effectmq/schemas/admin/Sessions"

export type ListOrder = (left: unknown, right: unknown) => number

/** A resource of which each node has a part. */
export interface MergedList {
  /** undefined: as the nodes answer. */
  order?(query: URLSearchParams): ListOrder | undefined
  /** Where the query has none; 100 unless given. */
  readonly limit?: number
  /** For a resource of which each node has its own figures: makes one of their answers to a GET, also for a single item. */
  sum?(answers: ReadonlyArray<unknown>, isPartial?: boolean): unknown
  /** The parts belong to shard groups, so a request waits for a group that is moving. */
  readonly isOfGroups?: boolean
  /** Nodes that are no brokers have a part too. */
  readonly isOfAllRoles?: boolean
}

export const by =
  <A>(keyOf: (item: A) => string | number): ListOrder =>
  (left, right) => {
    const [one, other] = [keyOf(left as A), keyOf(right as A)]
    return one < other ? -1 : one > other ? 1 : 0
  }

export const byClientId = by<SessionSummary>(({ clientId }) => clientId)

/** Ids are counters, so a shorter one is older. Pages need an order that also holds for messages which are due together. */
export const compareDelayed = (left: Pick<DelayedSummary, "dueMs" | "id">, right: Pick<DelayedSummary, "dueMs" | "id">): number =>
  left.dueMs - right.dueMs || left.id.length - right.id.length || (left.id < right.id ? -1 : left.id > right.id ? 1 : 0)

/** Reads the parameter `after` of a page. */
export const delayedPositionOf = (after: string) => ({ dueMs: Number.parseFloat(after), id: after.slice(after.indexOf(",") + 1) })

const byDueTime: ListOrder = (left, right) => compareDelayed(left as DelayedSummary, right as DelayedSummary)

export const subscribersListedMax = 25

/** A shared subscription with members in several places is one. */
export const sumSubscribers = (parts: ReadonlyArray<Subscribers>): Subscribers => {
  const groups = new Map<string, Subscribers["groups"][number]>()
  for (const group of parts.flatMap((part) => part.groups)) {
    const key = `${group.name}/${group.filter}`
    const { connected = 0, members = 0 } = groups.get(key) ?? {}
    groups.set(key, { ...group, members: members + group.members, connected: connected + group.connected })
  }
  return {
    clientCount: parts.reduce((sum, part) => sum + part.clientCount, 0),
    clients: parts
      .flatMap((part) => part.clients)
      .sort(byClientId)
      .slice(0, subscribersListedMax),
    groups: [...groups.values()]
  }
}

const ofEachNode: MergedList = {
  order: () => by<{ readonly nodeId: number }>(({ nodeId }) => nodeId),
  limit: 10_000,
  isOfAllRoles: true
}

/** By the first part of the path. */
export const mergedLists: Readonly<Record<string, MergedList>> = {
  backlog: { order: () => by<BacklogEntry>(({ messages }) => -messages), limit: 10, isOfGroups: true },
  brokers: {},
  changes: { order: () => by<ChangeSummary>(({ atMs }) => -atMs), isOfAllRoles: true },
  "client-errors": { order: () => by<{ readonly errors: ReadonlyArray<ClientError> }>(({ errors }) => -(errors[0]?.atMs ?? 0)) },
  connections: {},
  subscribers: { sum: (answers) => sumSubscribers(answers as ReadonlyArray<Subscribers>), isOfGroups: true },
  encryption: ofEachNode,
  diagnostics: ofEachNode,
  delayed: { order: () => byDueTime, isOfGroups: true }
}
