/**
 * The exact filters that this shard group owns in one layout: which groups have them, and which groups watch them. Nothing of it is stored.
 *
 * Invariants
 * - A watcher gets every change of a topic after the answer for that topic, in order.
 * - A change is confirmed once its watchers have applied it, and only while every online group has joined. A group that has not joined
 *   may still route by the answers of an earlier owner or link, about which this owner knows nothing.
 * - A group's filters outlive its link, so publishers can omit it during its failover. Its next link replaces them. They outlive the layout
 *   only while the group is offline, because it can then register no filter with another owner.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import type { Time } from "@effectmq/runtime/clock/Time"
import { filtersPerMessage, type FromFilterOwner, type ToFilterOwner } from "@effectmq/schemas/rpc/FilterMessages"
import { chunksOf } from "effect/Iterable"
import { LargeSet } from "../../collections/LargeSet.js"
import { type CallerEvents, CallerLink } from "./CallerLink.js"
import type { OwnerLayout } from "./OwnerLayout.js"
import { shapeKeyOf, shapeOf } from "./shapeOf.js"

type Request<Kind> = Extract<ToFilterOwner, { readonly is: Kind }>

/** The filters of one activation of a group, by `shapeKeyOf`. */
interface Registration {
  readonly start: string
  /** The layout in which the group has registered them. */
  readonly layout: OwnerLayout
  isComplete: boolean
  readonly filtersByKey: Map<string, LargeSet<string>>
}

interface Watch {
  readonly id: number
  readonly caller: CallerLink
  readonly key: string
  /** It is undefined if the whole shape is watched. */
  readonly topics: Set<string> | undefined
}

/** The answer to a watch. It reads each group's filters only as they are sent. */
function* answerOf(
  { id, topics }: Request<"watch">,
  filtersByGroup: ReadonlyArray<readonly [number, Iterable<string>]>
): Generator<FromFilterOwner> {
  for (const [groupId, filters] of filtersByGroup)
    for (const added of chunksOf(filters, filtersPerMessage)) yield { is: "filters", id, groupId, added, removed: [] }
  yield { is: "answered", id, topics }
}

export class OwnedFilters implements CallerEvents {
  /** The links whose callers have this layout. */
  private readonly callersByGroup = new Map<number, CallerLink>()
  /** All open links, each with its watches by their ids. */
  private readonly watchesByCaller = new Map<CallerLink, Map<number, Watch>>()
  private readonly watchesByKey = new Map<string, Set<Watch>>()
  private readonly registrationsByGroup = new Map<number, Registration>()
  private joinedCount = 0

  /** `earlier` is this activation's state in the previous layout. `offlineIds` are the groups that are offline now. */
  constructor(
    private readonly layout: OwnerLayout,
    private readonly time: Pick<Time, "afterTick">,
    earlier: OwnedFilters | undefined,
    offlineIds: ReadonlyArray<number>
  ) {
    for (const [groupId, registration] of earlier?.registrationsByGroup ?? [])
      if (offlineIds.includes(groupId)) this.registrationsByGroup.set(groupId, registration)
  }

  accept(groupId: number, link: NodeLink): NodeLinkHandler {
    const caller = new CallerLink(groupId, link, this.time, this)
    this.watchesByCaller.set(caller, new Map())
    return caller
  }

  /** Drops the filters of groups that have left the cluster. */
  keepOnly(groupIds: ReadonlyArray<number>): void {
    for (const groupId of this.registrationsByGroup.keys())
      if (!groupIds.includes(groupId)) this.registrationsByGroup.delete(groupId)
  }

  close(reason: string): void {
    for (const caller of this.watchesByCaller.keys()) caller.close(reason)
  }

  handle(caller: CallerLink, message: ToFilterOwner): void {
    if (message.is === "hello") return this.greet(caller, message.layout)
    if (this.callersByGroup.get(caller.groupId) !== caller) return caller.close("the first message must be hello")
    switch (message.is) {
      case "joined":
        if (!caller.hasJoined) this.joinedCount++
        caller.hasJoined = true
        return this.confirm(this.callersByGroup.values())
      case "begin":
        return this.begin(caller, message)
      case "complete":
      case "filters":
        return this.register(caller, message)
      case "watch":
        return this.watch(caller, message)
      case "unwatch":
        return this.unwatch(caller, message.id)
      case "applied":
        caller.appliedUpTo = message.number
        return this.confirm(this.callersByGroup.values())
      default:
        return
    }
  }

  closed(caller: CallerLink): void {
    for (const id of this.watchesByCaller.get(caller)?.keys() ?? []) this.unwatch(caller, id)
    this.watchesByCaller.delete(caller)
    if (caller.hasJoined) this.joinedCount--
    if (this.callersByGroup.get(caller.groupId) === caller) this.callersByGroup.delete(caller.groupId)
  }

  private greet(caller: CallerLink, layoutId: string): void {
    // One of the two groups has older metadata. The caller calls again.
    if (layoutId !== this.layout.id || !this.layout.groupIds.includes(caller.groupId))
      return caller.close("the groups disagree about the owners of filters")
    this.callersByGroup.get(caller.groupId)?.close("the other group has a newer link")
    this.callersByGroup.set(caller.groupId, caller)
    for (const [groupId, { isComplete, layout, start }] of this.registrationsByGroup) {
      const ownerIds = layout === this.layout ? undefined : layout.ownerIds
      if (isComplete && groupId !== caller.groupId) caller.outbox.send({ is: "complete", groupId, start, ownerIds })
    }
  }

  /** The caller's changes are confirmed as soon as the other groups no longer rely on its earlier filters. */
  private begin(caller: CallerLink, { number, start }: Request<"begin">): void {
    const { groupId } = caller
    const isReplaced = this.registrationsByGroup.has(groupId)
    this.registrationsByGroup.set(groupId, { start, layout: this.layout, isComplete: false, filtersByKey: new Map() })
    for (const other of isReplaced ? this.othersThan(caller) : []) {
      other.outbox.send({ is: "begin", groupId })
      caller.notified.add(other)
    }
    this.endChange(caller, number)
  }

  private register(caller: CallerLink, message: Request<"complete" | "filters">): void {
    const { groupId } = caller
    const registration = this.registrationsByGroup.get(groupId)
    if (registration === undefined) return caller.close("filters must follow begin")
    if (message.is === "complete") {
      registration.isComplete = true
      for (const { outbox } of this.othersThan(caller)) outbox.send({ is: "complete", groupId, start: registration.start })
      return
    }
    this.change(caller, registration, message)
    if (message.number !== undefined) this.endChange(caller, message.number)
  }

  private endChange(caller: CallerLink, number: number): void {
    caller.endChange(number)
    this.confirm([caller])
  }

  private change(caller: CallerLink, { filtersByKey }: Registration, { added, removed, tenant }: Request<"filters">): void {
    const changesByWatch = new Map<Watch, { readonly added: Array<string>; readonly removed: Array<string> }>()
    for (const [kind, changed] of [["added", added] as const, ["removed", removed] as const]) {
      for (const [shape = "", ofShape] of Map.groupBy(changed, shapeOf)) {
        const key = shapeKeyOf(tenant, shape)
        const filters = filtersByKey.get(key) ?? new LargeSet<string>()
        for (const filter of ofShape) {
          if (kind === "added") filters.add(filter)
          else filters.delete(filter)
        }
        if (filters.size === 0) filtersByKey.delete(key)
        else filtersByKey.set(key, filters)
        for (const watch of this.watchesByKey.get(key) ?? []) {
          const watched = watch.caller === caller ? [] : ofShape.filter((filter) => watch.topics?.has(filter) !== false)
          if (watched.length > 0)
            changesByWatch.set(watch, { added: [], removed: [], ...changesByWatch.get(watch), [kind]: watched })
        }
      }
    }
    for (const [{ caller: watcher, id }, changes] of changesByWatch) {
      watcher.outbox.send({ is: "filters", id, groupId: caller.groupId, ...changes })
      caller.notified.add(watcher)
    }
  }

  private watch(caller: CallerLink, request: Request<"watch">): void {
    const { id, shape, tenant, topics } = request
    const key = shapeKeyOf(tenant, shape)
    const watches = this.watchesByCaller.get(caller)
    const watch = watches?.get(id) ?? { id, caller, key, topics: topics && new Set<string>() }
    watches?.set(id, watch)
    this.watchesByKey.set(key, (this.watchesByKey.get(key) ?? new Set<Watch>()).add(watch))
    for (const topic of topics ?? []) watch.topics?.add(topic)
    // The registrations are chosen now. A later one reaches the watcher as changes, after its `begin`.
    const filtersByGroup = [...this.registrationsByGroup].flatMap(([groupId, { filtersByKey }]) => {
      const filters = groupId === caller.groupId ? undefined : filtersByKey.get(key)
      return filters === undefined ? [] : [[groupId, topics?.filter((topic) => filters.has(topic)) ?? filters] as const]
    })
    caller.outbox.add(answerOf(request, filtersByGroup))
  }

  private unwatch(caller: CallerLink, id: number): void {
    const watch = this.watchesByCaller.get(caller)?.get(id)
    if (watch === undefined) return
    this.watchesByCaller.get(caller)?.delete(id)
    const others = this.watchesByKey.get(watch.key)
    if (others?.delete(watch) === true && others.size === 0) this.watchesByKey.delete(watch.key)
  }

  private othersThan(caller: CallerLink): ReadonlyArray<CallerLink> {
    return [...this.callersByGroup.values()].filter((other) => other !== caller)
  }

  private confirm(callers: Iterable<CallerLink>): void {
    if (this.joinedCount === this.layout.groupIds.length) for (const caller of callers) caller.confirm()
  }
}
