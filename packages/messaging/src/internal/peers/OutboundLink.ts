/**
 * The link that this group has opened to another. This group publishes on it, and may learn the other's routes on it.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/NodeTransport"
import type { PeerGroup } from "./PeerGroup.js"
import type { PeerGroups } from "./PeerGroups.js"
import { decodeWord, encodeWord, type PeerWord, type TenantWord } from "./PeerMessages.js"
import type { RouteReport } from "./Router.js"

type Welcome = Extract<PeerWord, { readonly is: "welcome" }>

export class OutboundLink implements NodeLinkHandler {
  welcome: Welcome | undefined
  /** Present if this link carries the other group's routes. */
  private report: RouteReport | undefined
  private isSynced = false
  private isClosed = false

  constructor(
    private readonly link: NodeLink,
    readonly group: PeerGroup,
    private readonly peers: PeerGroups
  ) {
    peers.outbound.add(this)
    const tenants = peers.tenantWords.map((word) => peers.withEnds(word))
    this.say({ is: "hello", start: peers.start, router: peers.router.id, tenants })
  }

  /** This group has opened another tenant. */
  tell(tenant: TenantWord): void {
    this.say({ is: "tenant", tenant: this.peers.withEnds(tenant) })
  }

  onFrame(frame: Uint8Array): void {
    if (this.isClosed) return
    const word = decodeWord(frame)
    const { group, peers } = this
    switch (word.is) {
      case "acks":
        group.failed(word.failed)
        if (word.live !== undefined) group.queue.acknowledged(word.live)
        for (const [tenant, source, position] of word.logs ?? []) {
          group.forwarders.get(peers.indexOf(tenant))?.acknowledged(source, position)
        }
        return
      case "routes":
      case "whole":
        return this.learn(word)
      case "fenced":
        peers.wasFenced(group)
        return this.close("the other group considers this one offline")
      case "starting":
        return group.starting(word.start)
      case "willsHandled":
        return peers.outage.willsHandled(word.tenant, word.clientIds)
      case "welcome":
        return this.welcomed(word)
      case "wills":
        return peers.withTenant(word.tenant, ({ wills }) => wills.learn(group.groupId, word.changes, word.isOnlyCopy === true))
      case "kept":
        return group.copies.get(word.tenant)?.kept(word.position, word.log)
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
    if (routes === undefined ? (this.report?.number ?? -1) < 0 : !peers.router.has(group.groupId, start, routes)) return
    this.isSynced = true
    peers.whenSettled(() => {
      if (this.isClosed) return
      this.say({ is: "synced" })
      peers.synced(group)
    })
  }

  private welcomed(word: Welcome): void {
    const { group, peers } = this
    if (!peers.acceptWelcome(group, word)) return
    this.welcome = word
    if (word.wasLost === true) peers.outage.noticed(word.areWillsPublished === true)
    for (const tenant of peers.tenants()) {
      tenant.wills.forget(group.groupId)
      tenant.copyRetained(group, word.tenants ?? [])
    }
    const positionsOf = (name: string) => peers.tenant(name)?.logName.positionsIn(group.groupId, word)
    group.welcomed(this.link, word, positionsOf)
    this.checkSynced()
  }

  private learn(word: Extract<PeerWord, { readonly is: "routes" | "whole" }>): void {
    const { router } = this.peers
    const { number } = word
    this.report ??= router.begin(this.group.groupId, this.welcome?.start ?? "")
    if (word.is === "routes") router.learn(this.report, word.tenant, word.changes)
    if (number !== undefined) router.advance(this.report, number, () => this.say({ is: "confirmed", number }))
  }

  private say(word: PeerWord): void {
    if (!this.isClosed) this.link.send(encodeWord(word))
  }
}
