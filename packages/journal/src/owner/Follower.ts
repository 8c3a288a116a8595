/**
 * Another replica, as the owner sees it: keeps a link to it, brings it up to date, and sends entries as the stream's credit allows.
 */
import type { NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import { decodeSynced, encodeCommit } from "@effectmq/schemas/journal/CompactMessage"
import { type OwnerMessage, ownerAbilities, type Position, ReplicaMessage } from "@effectmq/schemas/journal/JournalMessage"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { TailEntry } from "../core/EntryTail.js"
import { plentyOfRoom } from "../core/groupRoom.js"
import { commonIndex, contradicts } from "../core/Quorum.js"
import type { Replica } from "../replica/Replica.js"
import { asStorageError } from "../storageCalls.js"
import { copyPieces } from "./copyPieces.js"
import { MessageLink } from "../MessageLink.js"
import { CleaningReports } from "../replica/PrimaryCleaning.js"
import type { PingedReplica } from "./ReadBarriers.js"
import { ShardDamaged, type ShardSet } from "../replica/ShardSet.js"

export interface FollowerParts {
  readonly groupId: number
  readonly epoch: number
  readonly replica: Replica
  readonly connect: (nodeId: number, acceptor: NodeLinkAcceptor) => Promise<unknown>
  /** Resolves when the owner has opened its epoch. */
  readonly opened: Promise<void>
  readonly progressed: () => void
  readonly answeredPing: () => void
  readonly superseded: () => void
  readonly damaged: (key: string) => void
}

type Link = MessageLink<OwnerMessage, ReplicaMessage>

const redialMs = 200
const redialAfterProblemMs = 2_000
/** Entries are kept for so long after its link has broken. */
const awayMsMax = 1_500
/** A replica that is further behind is not in sync. */
const lagMsMax = 3_000
const reportCleaningTicks = 8
/** A message about so many shards takes a few milliseconds to write and to read. */
const shardsPerMessage = 1000
/** The group is not served during a handover, so the owner waits only so many ticks for a successor that sends nothing. */
const handoverSilentTicksMax = 20
const contradiction =
  "it has acknowledged records that the other replicas have lost, so its copy is left as it is. " +
  "Stop it and save its data directory, then delete `shards` there"

export class Follower implements PingedReplica {
  /** Its answer in this epoch. */
  position: Position | undefined
  /** What it has acknowledged on the current link while it was whole. */
  synced = -1
  canOwn = false
  /** As it has reported on the current link. */
  room = plentyOfRoom
  /** It needs the entries after this one. */
  needsAfter = Number.POSITIVE_INFINITY
  /** Copies after which the log had already moved on too far. */
  lateCopies = 0
  /** Of the copy that is under way. */
  copiedBytes = 0
  /** Why it could not be brought up to date. */
  problem: string | undefined
  /** As it has said in this epoch. */
  sharesTier = false
  canPing = false
  answeredPing = 0
  private wantedPing = 0
  /** Only one ping is under way, so that pings do not pile up behind a replica that reads slowly. */
  private isPinging = false
  private link: Link | undefined
  private sent: number | undefined
  private answer: ((message: ReplicaMessage | undefined) => void) | undefined
  private redial: ReturnType<typeof setTimeout> | undefined
  private linkedAtMs = 0
  private isClosed = false
  private isCopyWanted = false
  /** The entries up to this one have been searched for removals that the replica lacks. */
  private searchedIndex = 0
  /** The last commit that was sent on the current link. */
  private commit: { readonly index: number; readonly floor: number } | undefined
  private ticks = 0
  /** Begins anew with each link. */
  private cleaning = new CleaningReports()
  /** Ticks since its last message; undefined unless the volatile shards are being sent. */
  private handoverSilentTicks: number | undefined
  private mark = { index: 0, atMs: performance.now() }

  constructor(
    readonly nodeId: number,
    private readonly parts: FollowerParts
  ) {
    this.dial()
  }

  get isLinked(): boolean {
    return this.link !== undefined
  }

  get isInSync(): boolean {
    return this.synced >= this.mark.index || (this.synced >= 0 && performance.now() - this.mark.atMs < lagMsMax)
  }

  /** Called a few times a second. */
  tick(): void {
    if (this.handoverSilentTicks !== undefined && ++this.handoverSilentTicks > handoverSilentTicksMax)
      this.link?.close("the replica does not answer during a handover")
    const isReportDue = ++this.ticks % reportCleaningTicks === 0 || this.cleaning.isBehind
    if (isReportDue && this.sent !== undefined) this.reportCleaning(this.cleaning)
    this.skipEntriesIfFull()
    if (this.link !== undefined) this.linkedAtMs = performance.now()
    else if (performance.now() - this.linkedAtMs > awayMsMax) this.needsAfter = Number.POSITIVE_INFINITY
    if (this.synced >= this.mark.index) this.mark = { index: this.parts.replica.tail.last, atMs: performance.now() }
  }

  sendEntries(): void {
    const { link } = this
    const { tail } = this.parts.replica
    if (link === undefined || this.sent === undefined) return
    if (this.sent < tail.base) return link.close("the replica is too far behind for the log")
    while (this.sent < tail.last && this.needsAfter >= tail.base && !link.stream.saturated) {
      link.send((tail.at(++this.sent) as TailEntry).bytes)
    }
  }

  sendCommit(committed: number, floor: number): void {
    if (this.sent === undefined) return
    const index = Math.min(committed, this.sent)
    if (this.commit?.index === index && this.commit.floor === floor) return
    this.commit = { index, floor }
    this.link?.send(encodeCommit({ is: "commit", index, floor }))
  }

  ping(number: number): void {
    this.wantedPing = number
    if (!this.canPing || this.isPinging || number <= this.answeredPing) return
    this.isPinging = true
    this.link?.send({ is: "ping", number })
  }

  async sendVolatile(): Promise<void> {
    const { volatile } = this.parts.replica
    await volatile.adopt()
    if (this.link === undefined || this.sent === undefined) throw new Error("the replica is not connected")
    this.handoverSilentTicks = 0
    try {
      await this.copy(this.link, volatile, { is: "volatile" })
    } finally {
      this.handoverSilentTicks = undefined
    }
  }

  close(): void {
    this.isClosed = true
    clearTimeout(this.redial)
    this.link?.close("the owner needs the link no more")
  }

  /**
   * A replica that cannot store the entries before a removal would never free its space. A copy begins by removing what the group has removed.
   * The removal is looked up in the log, because an earlier owner may have committed it.
   */
  private skipEntriesIfFull(): void {
    if (!this.room.isExhausted || this.canOwn || this.isInSync) return
    const { committed, tail } = this.parts.replica
    const after = Math.max(this.searchedIndex, this.needsAfter, tail.base)
    this.searchedIndex = committed
    if (!tail.removes(undefined, after + 1, committed)) return
    this.isCopyWanted = true
    this.link?.close("the replica has no space for the entries before a removal")
  }

  private reportCleaning(reports: CleaningReports | undefined): void {
    const shards = reports?.next(this.parts.replica.shards.held, shardsPerMessage) ?? []
    if (shards.length > 0) this.link?.send({ is: "cleaned", shards })
  }

  private dial(): void {
    let made: Link | undefined
    const accept: NodeLinkAcceptor = (link) =>
      (made = new MessageLink(
        link,
        ReplicaMessage,
        (message) => this.received(message as ReplicaMessage),
        (problem) => this.unlinked(problem),
        { drained: () => this.sendEntries(), decodeCompact: decodeSynced }
      ))
    this.parts.connect(this.nodeId, accept).then(
      () => this.lead(made as Link),
      () => (made === undefined ? this.unlinked() : made.close("it was not connected"))
    )
  }

  private unlinked(problem?: string): void {
    if (problem !== undefined) this.cannotFollow(problem)
    this.link = undefined
    this.sent = undefined
    this.commit = undefined
    this.synced = -1
    this.canOwn = false
    this.canPing = false
    this.isPinging = false
    this.room = plentyOfRoom
    this.answer?.(undefined)
    if (!this.isClosed) this.redial = setTimeout(() => this.dial(), this.problem === undefined ? redialMs : redialAfterProblemMs)
  }

  private async lead(link: Link): Promise<void> {
    if (this.isClosed || link.isClosed) return link.close("the owner needs the link no more")
    const { epoch, groupId, opened, progressed } = this.parts
    this.link = link
    try {
      const { position, sharesTier } = await this.ask(link, { is: "hello", groupId, epoch, ...ownerAbilities }, "position")
      this.canPing = !link.isClosed
      this.position = position
      this.sharesTier = sharesTier === true
      this.cleaning = new CleaningReports()
      progressed()
      await opened
      if (!link.isClosed) await this.catchUp(link, position)
    } catch (cause) {
      const { message } = asStorageError(cause)
      if (!link.isClosed) this.cannotFollow(message)
      link.close(message)
      if (cause instanceof ShardDamaged) this.parts.damaged(cause.key)
    }
  }

  private cannotFollow(cause: string): void {
    this.problem = `node ${this.nodeId} cannot be brought up to date: ${cause}`
    this.parts.replica.options.warn(this.problem)
  }

  private async catchUp(link: Link, position: Position): Promise<void> {
    const { replica } = this.parts
    const { shards, tail } = replica
    if (contradicts(replica.position, position)) throw new Error(contradiction)
    const common = commonIndex({ ...replica.position, end: tail.endAt(tail.last) }, position)
    const isCopied = common < tail.base || this.isCopyWanted
    const after = tail.endAt(isCopied ? replica.applied : common)
    this.needsAfter = after.index
    // The replica may need this space for the copy. The regular reports repeat everything, because a copy can replace shards.
    const reports = position.lineage === replica.position.lineage ? new CleaningReports() : undefined
    if (isCopied) await this.copy(link, shards, { is: "copy", lineage: replica.position.lineage }, reports)
    if (link.isClosed) return
    this.isCopyWanted = false
    this.lateCopies = after.index < tail.base ? this.lateCopies + 1 : 0
    link.send({ is: "follow", after, ...(isCopied ? { wholeAt: tail.last } : {}) })
    this.sent = after.index
    this.sendEntries()
  }

  private async copy(
    link: Link,
    set: ShardSet,
    begin: { readonly is: "copy"; readonly lineage: Position["lineage"] } | { readonly is: "volatile" },
    reports?: CleaningReports
  ): Promise<void> {
    const release = this.parts.replica.holdCompaction()
    try {
      const shards = await set.states()
      const steps = new Steps("journal.follower")
      for (this.reportCleaning(reports); reports?.isMidway === true && !link.isClosed; this.reportCleaning(reports))
        await steps.pause()
      let sent = 0
      for (; shards.length - sent > shardsPerMessage && !link.isClosed; sent += shardsPerMessage) {
        link.send({ is: "shards", shards: shards.slice(sent, sent + shardsPerMessage) })
        await steps.pause()
      }
      const { ends } = await this.ask(link, { ...begin, shards: shards.slice(sent) }, "have")
      for await (const piece of copyPieces(set, shards, ends, this.parts.replica.options.run, release)) {
        await this.ask(link, piece, "stored")
        this.copiedBytes += piece.length
      }
    } finally {
      release()
    }
  }

  private ask<Is extends ReplicaMessage["is"]>(
    link: Link,
    message: OwnerMessage | Buffer,
    is: Is
  ): Promise<Extract<ReplicaMessage, { is: Is }>> {
    return new Promise((resolve, reject) => {
      if (link.isClosed) return reject(new Error("the link has ended"))
      this.answer = (answer) =>
        answer?.is === is
          ? resolve(answer as Extract<ReplicaMessage, { is: Is }>)
          : reject(new Error(`the replica did not answer "${is}"`))
      link.send(message)
    })
  }

  private received(message: ReplicaMessage): void {
    if (this.handoverSilentTicks !== undefined) this.handoverSilentTicks = 0
    if (message.is === "superseded") return this.parts.superseded()
    if (message.is === "pong") {
      this.isPinging = false
      this.answeredPing = message.number
      this.ping(this.wantedPing)
      return this.parts.answeredPing()
    }
    if (message.is === "room") {
      this.room = { roomBytes: message.bytes ?? Number.POSITIVE_INFINITY, isExhausted: message.isExhausted }
      return
    }
    if (message.is !== "synced") return this.answer?.(message)
    this.needsAfter = message.index
    this.problem = undefined
    this.synced = message.isWhole ? message.index : -1
    this.canOwn = message.canOwn
    if (message.isWhole) this.copiedBytes = 0
    this.sendEntries()
    this.parts.progressed()
  }
}
