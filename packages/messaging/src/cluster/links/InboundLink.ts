/**
 * The link that another group has opened to this one. The other group publishes on it, and gets wills and possibly routes on it.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { forwardTenant, isForwardFrame } from "../forwarding/ForwardFrame.js"
import type { PeerGroup } from "../PeerGroup.js"
import type { PeerGroups } from "../PeerGroups.js"
import { Outbox } from "./Outbox.js"
import {
  batchSource,
  batchTenant,
  decodeOffsets,
  decodeMessage,
  encodeMessage,
  isOffsets,
  isJsonMessage,
  type PeerMessage,
  type NamedTenant,
  vacant
} from "./PeerMessages.js"
import type { RouteFeed } from "../routes/RouteFeed.js"

const retryMs = 1000
/** After a planned move, publishers wait this long for the restore. Then their messages go by way of their own log. */
const slowStartMs = 5000
/** How long a welcome waits for wills that are being stored. It must arrive before the caller gives up on it (`JoinDeadline`). */
const willsMsMax = 5000

export class InboundLink implements NodeLinkHandler {
  private tenants: Array<NamedTenant> = []
  /** The logs that the other group has named on this link. */
  private readonly logsByTenant = new Map<string, string>()
  private offsets: ReadonlyArray<number> | undefined
  /** Routes and wills that wait for the link, in order. */
  private readonly outbox: Outbox<PeerMessage>
  private feed: RouteFeed | undefined
  private isWelcomeBegun = false
  private isHandBackBegun = false
  private isWelcome = false
  private isClosed = false
  private toldLive = 0
  private toldFailed = 0
  private toldLogChanges = -1
  private readonly toldByTenant = new Map<string, ReadonlyArray<number>>()
  private isFailing = false
  /** The frames that have arrived while the group is departing. They give no credit, so the stream's window bounds them. */
  private readonly deferred: Array<readonly [frame: Uint8Array, release: (() => void) | undefined]> = []

  constructor(
    private readonly link: NodeLink,
    private readonly group: PeerGroup,
    private readonly peers: PeerGroups,
    /** `NodeStream.hold`, if the link is a stream. */
    private readonly hold?: () => () => void
  ) {
    this.outbox = new Outbox(link, peers)
  }

  onFrame(frame: Uint8Array): void {
    if (this.isClosed) return
    const word = isJsonMessage(frame) ? decodeMessage(frame) : undefined
    // Deferred messages refer to their tenant by its index, so a change of the indexes must not overtake them.
    const mustWait = this.deferred.length > 0 && (word?.is === "retired" || word?.is === "tenant")
    if (word !== undefined && !mustWait) this.onWord(word)
    else if (mustWait || this.peers.isDeferring) this.deferred.push([frame, this.hold?.()])
    else if (isOffsets(frame)) this.offsets = decodeOffsets(frame)
    else this.onMessages(Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength))
  }

  takeDeferred(): void {
    for (const [frame, release] of this.deferred.splice(0)) {
      this.onFrame(frame)
      release?.()
    }
  }

  /**
   * This group knows its subscribers, so the other may publish to them. After the welcome, a returning group publishes every will that was
   * not reported as handled. The welcome therefore waits for the wills that this group is storing for it.
   */
  welcome(): void {
    const { group, peers } = this
    if (this.feed === undefined || this.isWelcomeBegun || this.isClosed) return
    this.isWelcomeBegun = true
    const begunAtMs = peers.uptimeMs()
    const handBack = () => runInSteps("messaging.inbound-link", this.handBackWills(begunAtMs))
    let openCount = 1
    for (const { wills } of peers.tenants()) {
      openCount++
      wills.stopPublishing(group.groupId, () => {
        if (--openCount === 0) peers.afterTick(handBack)
      })
    }
    if (--openCount === 0) handBack()
    else peers.after(willsMsMax, handBack)
  }

  /** Reports the handled wills in steps, and then sends the welcome. The link closes if the group goes offline again, which ends the job. */
  private *handBackWills(begunAtMs: number): Generator<void> {
    const { group, peers } = this
    if (this.isHandBackBegun || this.isClosed) return
    this.isHandBackBegun = true
    for (const { wills } of peers.tenants()) {
      for (const word of wills.handBack(group.groupId)) {
        if (word !== undefined) this.say(word)
        yield
        if (this.isClosed) return
      }
    }
    this.sendWelcome(Math.max(0, Math.round(peers.uptimeMs() - begunAtMs)))
  }

  private sendWelcome(delayedMs: number): void {
    const { feed, group, peers } = this
    const { groupId, inbox, wasLost } = group
    if (feed === undefined || this.isClosed) return
    inbox.rewind()
    for (const tenant of inbox.tenants()) this.forgetIfUnused(tenant)
    this.isWelcome = true
    this.toldLive = inbox.liveValue
    this.toldFailed = inbox.lastFailed
    const reached = [...inbox.reached()]
    this.say({
      is: "welcome",
      start: peers.start,
      lineage: peers.carried?.lineage,
      live: this.toldLive,
      failed: this.toldFailed,
      logs: [...inbox.positions()],
      routes: peers.announcements.number,
      reusesIndexes: true,
      ...(reached.length > 0 ? { reached } : {}),
      ...(wasLost ? { wasLost } : {}),
      ...(delayedMs > 0 ? { delayedMs } : {})
    })
    for (const { lastEvents, wills } of peers.tenants()) {
      this.sendAll(wills.whole(groupId))
      if (!lastEvents.isEmpty) this.sendAll(lastEvents.whole(groupId))
    }
    feed.add(this)
  }

  /** A change of wills. */
  tell(word: PeerMessage): void {
    if (this.isWelcome) this.outbox.send(word)
  }

  send(frame: Buffer): void {
    this.outbox.add(frame)
  }

  sendAll(words: Iterator<PeerMessage>): void {
    this.outbox.add(words)
  }

  onDrain(): void {
    this.outbox.drain()
  }

  /** At the end of a tick, tells the other group what it need not keep any more. */
  flush(): void {
    if (!this.isWelcome) return
    const { inbox } = this.group
    const { lastFailed, liveValue: live } = inbox
    const logs = inbox.logChanges === this.toldLogChanges ? undefined : this.movedPositions()
    const failed = lastFailed === this.toldFailed ? undefined : lastFailed
    if (live !== this.toldLive || (logs ?? failed) !== undefined) this.say({ is: "acks", live, failed, logs })
    this.toldLive = live
    this.toldFailed = lastFailed
  }

  /** The cluster goes on without the other group. */
  fenced(): void {
    this.say({ is: "fenced" })
    this.close("the other group is offline")
  }

  close(reason: string): void {
    this.link.close(reason)
    this.onClose()
  }

  onClose(): void {
    this.isClosed = true
    this.outbox.close()
    if (this.group.host === this) this.group.host = undefined
    this.feed?.remove(this)
  }

  private movedPositions(): ReadonlyArray<readonly [string, number, number]> | undefined {
    const { inbox } = this.group
    const moved: Array<readonly [string, number, number]> = []
    this.toldLogChanges = inbox.logChanges
    for (const [tenant, log, positions] of inbox.positions()) {
      // The other group would apply the position to its current log, or miss it because it has not opened the tenant yet.
      if (this.logsByTenant.get(tenant) !== log) continue
      const told = this.toldByTenant.get(tenant)
      positions.forEach((position, source) => {
        if (position !== (told?.[source] ?? 0)) moved.push([tenant, source, position])
      })
      this.toldByTenant.set(tenant, positions)
    }
    if (inbox.hasFailed && !this.isFailing) {
      this.isFailing = true
      this.peers.after(retryMs, () => this.close("a message could not be stored and must be sent again"))
    }
    return moved.length === 0 ? undefined : moved
  }

  private onWord(word: PeerMessage): void {
    const { group, peers } = this
    switch (word.is) {
      case "confirmed":
        if (this.feed !== undefined) this.feed.confirmed = Math.max(this.feed.confirmed, word.number)
        return peers.announcements.confirmed()
      case "hello":
        this.tenants = []
        this.feed = peers.announcements.feedFor(group, word.router)
        group.inbox.begin(word.start)
        for (const tenant of word.tenants) this.named(tenant)
        return peers.isRestored ? this.welcome() : this.sayStarting()
      case "tenant":
        return this.named(word.tenant, word.index)
      case "retired":
        this.tenants[word.index] = vacant
        this.logsByTenant.delete(word.tenant)
        this.toldByTenant.delete(word.tenant)
        this.forgetIfUnused(word.tenant)
        return this.say(word)
      case "synced":
        return peers.callerSynced(group)
      default:
        return
    }
  }

  private sayStarting(): void {
    const { peers } = this
    const word = { is: "starting", start: peers.start, lineage: peers.carried?.lineage } as const
    this.say(word)
    if (word.lineage !== undefined) peers.after(slowStartMs, () => this.isWelcomeBegun || this.say({ ...word, isSlow: true }))
  }

  /** Drops the positions in the log of a tenant that neither group has open. */
  forgetIfUnused(tenant: string): void {
    if (this.isWelcomeBegun && !this.logsByTenant.has(tenant) && !this.peers.isOpen(tenant)) this.group.inbox.forget(tenant)
  }

  private named(tenant: NamedTenant, index = this.tenants.length): void {
    this.tenants[index] = tenant
    if (tenant.name === vacant.name) return
    this.logsByTenant.set(tenant.name, tenant.log)
    this.group.inbox.named(tenant)
  }

  private onMessages(frame: Buffer): void {
    const { offsets, group, peers } = this
    const isCompact = isForwardFrame(frame)
    const tenant = this.tenants[isCompact ? forwardTenant(frame) : batchTenant(frame)]
    if (tenant === undefined || tenant.name === vacant.name) return this.close("messages of a tenant that was not named")
    this.offsets = undefined
    const release = peers.isOpen(tenant.name) ? undefined : this.hold?.()
    peers.withTenant(tenant.name, ({ space }) => {
      release?.()
      group.counters.received += isCompact
        ? group.inbox.receive(space, frame)
        : group.inbox.receiveStored(space, tenant.log, batchSource(frame), frame, offsets)
    })
  }

  private say(word: PeerMessage): void {
    if (!this.isClosed) this.link.send(encodeMessage(word))
  }
}
