/**
 * The link that this group has opened to another. This group publishes on it, and may learn the other's routes on it.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import type { PeerGroup } from "../PeerGroup.js"
import type { PeerGroups } from "../PeerGroups.js"
import { decodeMessage, encodeMessage, type PeerMessage, type NamedTenant } from "./PeerMessages.js"
import type { RouteReport } from "../routes/Router.js"

type Welcome = Extract<PeerMessage, { readonly is: "welcome" }>

export class OutboundLink implements NodeLinkHandler {
  welcome: Welcome | undefined
  /** Present if this link carries the other group's routes. */
  private report: RouteReport | undefined
  private isSynced = false
  private isClosed = false
  /** The tenants whose retirement the other group has not confirmed. Its acknowledgements may still refer to their former logs. */
  private readonly retiring: Array<string> = []

  constructor(
    private readonly link: NodeLink,
    readonly group: PeerGroup,
    private readonly peers: PeerGroups
  ) {
    peers.outbound.add(this)
    const tenants = peers.namedTenants.map((message) => peers.withEnds(message))
    this.say({ is: "hello", start: peers.start, router: peers.router.id, tenants })
  }

  /** This group has opened another tenant. */
  tell(tenant: NamedTenant, vacantIndex?: number): void {
    const message = { is: "tenant", tenant: this.peers.withEnds(tenant), index: vacantIndex } as const
    if (vacantIndex === undefined) this.say(message)
    else this.changeIndex(message)
  }

  retire(tenant: string, index: number): void {
    this.retiring.push(tenant)
    this.changeIndex({ is: "retired", tenant, index })
  }

  /** Before the welcome, the link is closed instead, and the next one gives the other group the whole list. */
  private changeIndex(message: PeerMessage): void {
    if (this.welcome !== undefined) this.say(message)
    else this.close("the tenants have new indexes")
  }

  onFrame(frame: Uint8Array): void {
    if (this.isClosed) return
    const message = decodeMessage(frame)
    const { group, peers } = this
    switch (message.is) {
      case "acks":
        group.failed(message.failed)
        if (message.live !== undefined) group.queue.acknowledged(message.live)
        for (const [tenant, source, position] of message.logs ?? []) {
          if (this.retiring.includes(tenant)) continue
          group.forwarders.get(peers.indexOf(tenant))?.acknowledged(source, position)
        }
        return
      case "retired":
        this.retiring.shift()
        return
      case "routes":
      case "whole":
        return this.learn(message)
      case "fenced":
        peers.wasFenced(group)
        return this.close("the other group considers this one offline")
      case "starting":
        if (message.lineage === undefined || message.isSlow === true) peers.router.activated(group.groupId, message.start)
        return group.starting(message.start, message.lineage, message.isSlow)
      case "willsHandled":
        peers.joinDeadline.extend()
        return peers.outage.willsHandled(message.tenant, message.clientIds, message.connections)
      case "welcome":
        return this.welcomed(message)
      case "wills":
        return peers.withTenant(message.tenant, ({ wills }) =>
          wills.learn(group.groupId, message.changes, message.isOnlyCopy === true)
        )
      case "lastEvents":
        return peers.withTenant(message.tenant, ({ lastEvents }) => lastEvents.learn(group.groupId, message))
      default:
        return
    }
  }

  onDrain(): void {
    this.group.drained()
  }

  close(reason: string): void {
    this.isClosed = true
    this.link.close(reason)
  }

  onClose(): void {
    this.isClosed = true
    this.peers.outbound.delete(this)
    if (this.report !== undefined) this.peers.router.end(this.report)
    this.group.unlinked(this.link)
  }

  /** Tells the other group once this process has the routes that its welcome named, on whichever link they came. */
  checkSynced(): void {
    const { group, peers, welcome } = this
    if (this.isSynced || welcome === undefined) return
    const { routes, start } = welcome
    if (!peers.router.has(group.groupId, start, routes)) return
    this.isSynced = true
    peers.whenSettled(() => {
      if (this.isClosed) return
      this.say({ is: "synced" })
      peers.synced(group)
    })
  }

  private welcomed(message: Welcome): void {
    const { group, peers } = this
    if (!peers.acceptWelcome(group, message)) return
    this.welcome = message
    if (message.lineage === undefined) peers.router.activated(group.groupId, message.start)
    if (message.wasLost === true) peers.outage.noticed(message.delayedMs)
    // A group can restart without going offline. Only a planned move keeps its clients.
    const hasLostClients = message.lineage === undefined && message.start !== group.welcomedStart
    group.welcomedStart = message.start
    for (const { lastEvents, wills } of peers.tenants()) {
      wills.forget(group.groupId)
      if (hasLostClients) lastEvents.publish(group.groupId, true)
      else lastEvents.forget(group.groupId)
    }
    const positionsOf = (name: string) => peers.tenant(name)?.logName.positionsIn(group.groupId, message)
    group.welcomed(this.link, message, positionsOf)
    this.checkSynced()
  }

  private learn(message: Extract<PeerMessage, { readonly is: "routes" | "whole" }>): void {
    const { router } = this.peers
    const { number } = message
    this.report ??= router.begin(this.group.groupId, this.welcome?.start ?? "")
    if (message.is === "routes") router.learn(this.report, message.tenant, message.changes)
    if (number !== undefined) router.advance(this.report, number, () => this.say({ is: "confirmed", number }))
  }

  private say(message: PeerMessage): void {
    if (!this.isClosed) this.link.send(encodeMessage(message))
  }
}
