/**
 * The owners of exact filters, as one shard group uses them and is one of them. See docs/architecture/cluster-messages.md#exact-filters.
 *
 * Invariant: all links, answers and owned filters belong to one layout, and end with it.
 */
import { LocalLink } from "@effectmq/cluster/links/LocalLink"
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import type { Time } from "@effectmq/runtime/clock/Time"
import { OwnedFilters } from "./OwnedFilters.js"
import { type LayoutGroup, OwnerLayout } from "./OwnerLayout.js"
import { OwnerLink, type OwnerLinkParts } from "./OwnerLink.js"
import { Registrations, type RegistrationsParts } from "./Registrations.js"

export interface FilterOwnersParts
  extends Pick<RegistrationsParts, "processCount" | "tenants" | "wake">,
    Pick<OwnerLinkParts, "memory" | "routesOf" | "whenSettled"> {
  readonly groupId: number
  /** Identifies this activation. */
  readonly start: string
  readonly time: Time
  /** Whether this group would know if it had been offline. */
  hasCaughtUp(): boolean
}

/** A group that publishes to more topics watches whole shapes. */
export const watchedTopicsMax = 20_000
/** A watch ends after it has been unused for one to two such periods. */
export const watchPeriodMs = 5 * 60_000

const refused = (link: NodeLink): NodeLinkHandler => {
  link.close("the groups disagree about the owners of filters")
  return { onFrame: () => {}, onClose: () => {} }
}

export class FilterOwners {
  readonly registrations: Registrations
  private layout: OwnerLayout | undefined
  private owned: OwnedFilters | undefined
  private readonly linksByOwner = new Map<number, OwnerLink>()
  private expireAtMs = 0

  constructor(private readonly parts: FilterOwnersParts) {
    const send: RegistrationsParts["send"] = (ownerId, message) => this.linksByOwner.get(ownerId)?.say(message)
    this.registrations = new Registrations({ ...parts, send })
  }

  /** `groups` includes this group. It is empty while this group is offline or the upgrade is unfinished. */
  follow(groups: ReadonlyArray<LayoutGroup & { readonly isOffline: boolean }>): void {
    const { groupId, time } = this.parts
    const online = groups.filter(({ isOffline }) => !isOffline)
    const offlineIds = groups.flatMap((group) => (group.isOffline ? group.groupId : []))
    const layout = groups.length > 1 && online.some(({ isDedicated }) => !isDedicated) ? new OwnerLayout(online) : undefined
    if (layout?.id === this.layout?.id) return this.owned?.keepOnly(groups.map((group) => group.groupId))
    this.closeLinks("the owners of filters have changed")
    this.layout = layout
    this.owned = layout?.ownerIds.includes(groupId) === true ? new OwnedFilters(layout, time, this.owned, offlineIds) : undefined
    this.registrations.follow(layout)
    if (this.owned === undefined) return
    const link = new LocalLink(groupId)
    link.other.handler = this.owned.accept(groupId, link.other)
    link.handler = this.called(groupId, link)
  }

  /** Whether this group needs a link to the other one. */
  calls(groupId: number): boolean {
    return this.layout?.ownerIds.includes(groupId) === true
  }

  called(ownerId: number, link: NodeLink): NodeLinkHandler {
    const { layout, parts, registrations } = this
    if (layout === undefined || !this.calls(ownerId)) return refused(link)
    this.linksByOwner.get(ownerId)?.close("there is a newer link")
    const made = new OwnerLink(link, layout.id, {
      ...parts,
      ownerId,
      topicsMax: watchedTopicsMax / layout.ownerIds.length,
      confirmed: (number) => registrations.confirmed(ownerId, number)
    })
    this.linksByOwner.set(ownerId, made)
    if (registrations.isRestored) this.registerAll(ownerId, made)
    return made
  }

  /**
   * When this group returns from an outage, the layout has its former id again, and a caller may learn of the return before this group learns
   * of the outage. The owned filters then lack those that were registered meanwhile.
   */
  accept(groupId: number, link: NodeLink): NodeLinkHandler {
    return this.owned !== undefined && this.parts.hasCaughtUp() ? this.owned.accept(groupId, link) : refused(link)
  }

  /** The link to the topic's owner. Without one, messages go to all groups with a cover. */
  linkFor(topic: string): OwnerLink | undefined {
    return this.layout && this.linksByOwner.get(this.layout.ownerOf(topic))
  }

  /** Watches the whole shape at all owners. Returns whether the answer of the topic's owner is worth waiting for. */
  watchShape(tenant: string, shape: string, topic: string): boolean {
    for (const link of this.linksByOwner.values()) link.watchShape(tenant, shape)
    return this.linkFor(topic)?.watchShape(tenant, shape) === true
  }

  /** This group's sessions are restored, so its filters are complete. */
  restored(): void {
    const { registrations } = this
    registrations.send()
    if (registrations.isRestored) return
    registrations.isRestored = true
    for (const [ownerId, link] of this.linksByOwner) this.registerAll(ownerId, link)
  }

  /** The tenant is retired. */
  forget(tenant: string): void {
    for (const link of this.linksByOwner.values()) link.forget(tenant)
  }

  tick(): void {
    this.registrations.tick()
    const nowMs = this.parts.time.uptimeMs()
    if (nowMs < this.expireAtMs) return
    this.expireAtMs = nowMs + watchPeriodMs
    for (const link of this.linksByOwner.values()) link.expire()
  }

  stop(): void {
    this.registrations.stop()
    this.closeLinks("the shard group stops")
    this.layout = this.owned = undefined
  }

  private registerAll(ownerId: number, link: OwnerLink): void {
    const { layout } = this
    this.registrations.registerAll(link, (slot) => layout?.ownerOfSlot(slot) === ownerId, this.parts.start)
  }

  private closeLinks(reason: string): void {
    for (const link of this.linksByOwner.values()) link.close(reason)
    this.linksByOwner.clear()
    this.owned?.close(reason)
  }
}
