/**
 * The routes that this shard group reports to the other groups. A route says whether a filter has subscribers, and whether
 * messages are stored for them.
 *
 * Invariant: who was given `whole()` and every `take()` since knows what there is.
 */
import type { RouteChange } from "@effectmq/schemas/rpc/PeerMessages"
import { groupKey } from "../../routing/core/GroupNodes.js"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"

/** Of a filter: 0 nobody wants it, else the sum of these. A shared group adds four times its connected members, and is not live while they are busy. */
export const liveKind = 1
export const storedKind = 2
/** The filter is a shape, and stands only for exact filters that their owners know. Shared groups use this bit for their members. */
export const coverKind = 4
export const membersOf = (kinds: number): number => kinds >> 2

/** A busy shared group adds its `waitMs` above the lower 32 bits, which the bit operations on the other parts ignore. */
const waitFactor = 2 ** 32
const waitUnitMs = 100
const waitUnitsMax = 2 ** 20
export const waitMsOf = (kinds: number): number | undefined =>
  kinds < waitFactor ? undefined : Math.floor(kinds / waitFactor) * waitUnitMs
export const withoutWait = (kinds: number): number => kinds % waitFactor
const waitKind = (waitMs = 0): number => Math.min(waitUnitsMax, Math.ceil(waitMs / waitUnitMs)) * waitFactor

/** Names a shared group where others have filters; what one client has to itself begins with `exclusivePrefix`. */
export const groupPrefix = "$share/"
export const exclusivePrefix = "$exclusive/"

export type { RouteChange }

export interface ToldGroup {
  readonly name: string
  readonly filter: string
  readonly size: number
  readonly durable: boolean
  readonly onlineCount: number
  readonly isBusy?: boolean
  /** Its busy members take over the messages that have waited longer than this elsewhere. Undefined: they take none. */
  readonly waitMs?: number | undefined
}

const kindsOfGroup = ({ size, durable, isBusy, onlineCount, waitMs }: ToldGroup): number => {
  if (size === 0) return 0
  const state = onlineCount === 0 ? 0 : isBusy === true ? waitKind(waitMs) : liveKind
  return state + (durable ? storedKind : 0) + 4 * onlineCount
}

interface Counts {
  live: number
  stored: number
  /** Those of `live` and `stored` that have an exact filter of this shape. */
  covered: number
  /** As the others know it. */
  told: number
}

const kindsOf = ({ covered, live, stored }: Counts): number =>
  (live > 0 ? liveKind : 0) + (stored > 0 ? storedKind : 0) + (covered > 0 && covered === live + stored ? coverKind : 0)

/** What a node says of itself below `$SYS/` is for its own clients; what bridges say of themselves is for all. */
const isOwnAffair = (filter: string): boolean => filter.startsWith("$SYS/") && !filter.startsWith("$SYS/broker/connection/")

export class OwnRoutes {
  private readonly countsByFilter = new LargeMap<string, Counts>()
  private readonly changed = new Set<string>()
  private readonly changedGroups = new Set<ToldGroup>()
  private readonly toldByGroup = new Map<string, number>()

  constructor(
    /** There is something to take. */
    private readonly mark: () => void
  ) {}

  get hasChanges(): boolean {
    return this.changed.size + this.changedGroups.size > 0
  }

  /** The group has no routes, and has reported that. */
  get isEmpty(): boolean {
    return this.countsByFilter.size + this.toldByGroup.size === 0 && !this.hasChanges
  }

  /** Whether the filter has subscriptions, or the other groups still believe so. */
  has(filter: string): boolean {
    return this.countsByFilter.has(filter)
  }

  /** Adds `by` subscriptions to the filter. The number is negative if some have ended. */
  subscribed(filter: string, isStored: boolean, by: number): void {
    if (!isOwnAffair(filter)) this.count(filter, isStored, by, false)
  }

  /** The same for exact filters of this shape, which only their owners learn. */
  covered(shape: string, isStored: boolean, by: number): void {
    this.count(shape, isStored, by, true)
  }

  private count(filter: string, isStored: boolean, by: number, isCovered: boolean): void {
    let counts = this.countsByFilter.get(filter)
    if (counts === undefined) {
      counts = { live: 0, stored: 0, covered: 0, told: 0 }
      this.countsByFilter.set(filter, counts)
    }
    if (isStored) counts.stored += by
    else counts.live += by
    if (isCovered) counts.covered += by
    const kinds = kindsOf(counts)
    if (kinds !== counts.told) {
      this.changed.add(filter)
      this.mark()
      return
    }
    this.changed.delete(filter)
    if (kinds === 0) this.countsByFilter.delete(filter)
  }

  /** Members of a shared group came, went, or are connected or not. */
  grouped(group: ToldGroup): void {
    this.changedGroups.add(group)
    this.mark()
  }

  /** What has changed since the last call. */
  take(): ReadonlyArray<RouteChange> {
    const changes: Array<RouteChange> = []
    for (const filter of this.changed) {
      const counts = this.countsByFilter.get(filter) as Counts
      counts.told = kindsOf(counts)
      changes.push([filter, counts.told])
      if (counts.told === 0) this.countsByFilter.delete(filter)
    }
    this.changed.clear()
    for (const group of this.changedGroups) {
      const text = groupPrefix + groupKey(group)
      const kinds = kindsOfGroup(group)
      if (kinds === (this.toldByGroup.get(text) ?? 0)) continue
      if (kinds === 0) this.toldByGroup.delete(text)
      else this.toldByGroup.set(text, kinds)
      changes.push([text, kinds])
    }
    this.changedGroups.clear()
    return changes
  }

  /** All that was taken; may go on while there are changes, which are to be told behind it. */
  *whole(): Generator<RouteChange> {
    for (const [filter, { told }] of this.countsByFilter) if (told !== 0) yield [filter, told]
    yield* this.toldByGroup
  }
}
