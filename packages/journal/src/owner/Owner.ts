/**
 * The owner of a journal in one epoch: recovers it, numbers entries, sends them to the replicas, and reports what is committed.
 *
 * Invariants
 * - Nothing is appended before enough replicas have refused older epochs and none of those is ahead (`recoveryOf`).
 * - An operation succeeds when a majority of every set in `voters` has synced it, and it is applied here.
 * - An operation that fails after it has entered the log has an unknown outcome. Nothing is taken after it in this epoch, so no offset is given twice.
 */
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import type { NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import { encodeEntry, type Operation } from "@effectmq/schemas/journal/JournalEntry"
import { inFlightBytesFor } from "@effectmq/storage/disk/DiskReserve"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { type StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { groupRoom, plentyOfRoom, type ReplicaRoom } from "../core/groupRoom.js"
import { congestedBytes, entryBytes, pendingBytesMax, smallEntryBytes } from "../limits.js"
import { committedIndex, type Recovery, recoveryOf } from "../core/Quorum.js"
import { WaitTimer } from "../core/WaitTimer.js"
import { asStorageError } from "../storageCalls.js"
import { Follower } from "./Follower.js"
import type { Done, JournalWriter } from "./JournalShard.js"
import { journalEngine } from "./journalEngine.js"
import { ReadBarriers } from "./ReadBarriers.js"
import type { Replica } from "../replica/Replica.js"
import type { ReplicaWriter } from "../replica/ReplicaOptions.js"

export interface OwnerOptions {
  readonly nodeId: number
  readonly groupId: number
  readonly epoch: number
  /** As the metadata name them when the epoch begins. */
  readonly replicas: ReadonlyArray<number>
  readonly replica: Replica
  readonly connect: (nodeId: number, acceptor: NodeLinkAcceptor) => Promise<unknown>
  /** `recovery`, `isOpen` or `failure` has changed. Within a tick it also reports a change of `isInSync`, `canOwn` or the local disk. */
  readonly changed: () => void
}

export interface ReplicaProgress {
  readonly isInSync: boolean
  readonly canOwn: boolean
  /** It has every entry. */
  readonly hasAll: boolean
  /** undefined while it is not connected, or is being copied. */
  readonly lagBytes: number | undefined
  readonly copiedBytes: number
  /** Even the reserve of its disk is used up. */
  readonly isDiskFull?: boolean
}

interface Pending {
  readonly index: number
  readonly callbacks: ReadonlyArray<Done>
}

export interface CommitPause {
  /** Whether that node's replica has synced every committed entry. */
  hasCommitted(nodeId: number): boolean
  resume(): void
}

const tickMs = 250
/** Operations fail when nothing was committed for so many ticks. Ticks stop while the process is paused. */
const stalledTicksMax = 60
/** A large entry does not count as stalled for the time that a slow disk or link needs for it. */
const slowBytesPerMs = 10_000
/** After so many, writers are slowed down until the copy has caught up. */
const lateCopiesMax = 3
/** Operations with `canWait` get an entry of their own when the journal has been idle for so long. */
const sharingWaitMs = 10

export class Owner implements ReplicaWriter, JournalWriter {
  readonly epoch: number
  readonly replica: Replica
  /** The engines through which the group is used, once it is open. */
  readonly engines: ReadonlyArray<ShardEngineService>
  recovery: Recovery = { is: "waiting" }
  /** The shards have all that earlier epochs committed. */
  isOpen = false
  /** Why nothing more can be written in this epoch. Reads go on. */
  failure: StorageError | undefined
  private voters: ReadonlyArray<ReadonlyArray<number>>
  private readonly followers = new Map<number, Follower>()
  private readonly readBarriers: ReadBarriers
  /** Runs from the moment at which an entry is the oldest that waits, so a long queue that moves does not count as slow. */
  private readonly commitTimer = new WaitTimer()
  private isAdmitted = false
  /** A majority of the voters follows this owner. That may be so without a commit, as when their disks are full. */
  private hasMajority = false
  private epochStart = Number.POSITIVE_INFINITY
  private operations: Array<Operation> = []
  private callbacks: Array<Done> = []
  private gatheredBytes = 0
  /** Some gathered operation lacks `canWait`. */
  private isEntryWanted = false
  private isScheduled = false
  private sharingTimer: ReturnType<typeof setTimeout> | undefined
  private readonly pending: Array<Pending> = []
  private readonly afterRound = new Set<() => void>()
  private stalledTicks = 0
  private pauses = 0
  private health = ""
  private readonly timer = new Ticker(tickMs, () => this.tick())
  private open = () => {}
  private readonly opened = new Promise<void>((resolve) => (this.open = resolve))

  constructor(private readonly options: OwnerOptions) {
    this.epoch = options.epoch
    this.replica = options.replica
    this.voters = [options.replicas]
    this.readBarriers = new ReadBarriers(options.nodeId, this.followers, () => this.voters)
    this.engines = this.replica.options.engines.map((engine) => journalEngine(engine, this.replica.shards, this))
    this.configure(this.voters, [])
    this.replica.admit(this).then(
      () => {
        this.isAdmitted = true
        this.progressed()
      },
      (cause) => this.fail(asStorageError(cause))
    )
  }

  /**
   * `voters`: the replicas that the metadata name. While a change of them may or may not have been made: both sets.
   * `learners` get all entries and do not count.
   */
  configure(voters: ReadonlyArray<ReadonlyArray<number>>, learners: ReadonlyArray<number>): void {
    if (this.failure !== undefined) return
    this.voters = voters
    const wanted = new Set([...voters.flat(), ...learners].filter((nodeId) => nodeId !== this.options.nodeId))
    for (const [nodeId, follower] of this.followers) {
      if (wanted.delete(nodeId)) continue
      follower.close()
      this.followers.delete(nodeId)
    }
    const parts = {
      ...this.options,
      opened: this.opened,
      progressed: () => this.progressed(),
      answeredPing: () => this.readBarriers.settle(),
      superseded: () => this.close(),
      damaged: (key: string) => this.damaged(key)
    }
    for (const nodeId of wanted) this.followers.set(nodeId, new Follower(nodeId, parts))
    this.progressed()
  }

  get problem(): string | undefined {
    return (
      (this.failure ?? this.replica.fault)?.message ??
      [...this.followers.values()].find(({ problem }) => problem !== undefined)?.problem
    )
  }

  /** Whether every other replica has said that it is set to share one copy in the tier. */
  get othersShareTier(): boolean {
    return [...this.followers.values()].every(({ sharesTier }) => sharesTier)
  }

  /**
   * `commitMs` is the time that a commit currently takes, and `stalledMs` the time without one, which excludes pauses of the process.
   * Returns undefined if the group is idle, or does not try to commit.
   */
  get commitPace(): { readonly commitMs: number; readonly stalledMs: number } | undefined {
    const commitMs = this.commitTimer.read(performance.now())
    if (commitMs === undefined || !this.isOpen || this.failure !== undefined || this.pauses > 0) return undefined
    const { applied, tail } = this.replica
    const transferMs = tail.bytesBetween(applied, Math.min(applied + 1, tail.last)) / slowBytesPerMs
    return { commitMs, stalledMs: Math.max(0, this.stalledTicks * tickMs - transferMs) }
  }

  progressOf(nodeId: number): ReplicaProgress {
    const { fault, tail } = this.replica
    const follower = this.followers.get(nodeId)
    const isOwn = nodeId === this.options.nodeId
    const synced = this.syncedBy(nodeId)
    return {
      isInSync: isOwn || follower?.isInSync === true,
      canOwn: isOwn ? fault === undefined : follower?.canOwn === true,
      hasAll: synced === tail.last && this.callbacks.length === 0,
      lagBytes: synced < 0 ? undefined : tail.bytesBetween(synced, tail.last),
      copiedBytes: follower?.copiedBytes ?? 0,
      isDiskFull: isOwn ? this.replica.options.logEngine.space?.isExhausted() === true : follower?.room.isExhausted === true
    }
  }

  /** Resolves when all operations so far, and a new entry, are committed by the current voters; with false if the epoch ends first. */
  barrier(): Promise<boolean> {
    return new Promise((resolve) => this.submit(undefined, (error) => resolve(error === undefined)))
  }

  /** Resolves with true if no later epoch had opened when it was called, and with false if that cannot be shown within a second. */
  readBarrier(): Promise<boolean> {
    return this.isOpen && this.failure === undefined ? this.readBarriers.begin() : Promise.resolve(false)
  }

  /** Commits no further entry until the pause is resumed. Entries are still accepted and replicated. */
  pauseCommits(): CommitPause {
    this.pauses++
    return {
      hasCommitted: (nodeId) => this.failure === undefined && this.syncedBy(nodeId) >= this.replica.committed,
      resume: () => {
        this.pauses--
        this.progressed()
      }
    }
  }

  /** For the next owner, when the group is no longer in use. */
  async sendVolatile(nodeId: number): Promise<void> {
    await this.followers.get(nodeId)?.sendVolatile()
  }

  close(): void {
    this.fail(definiteError({ reason: "not-owner", message: `this node no longer owns shard group ${this.options.groupId}` }))
  }

  evicted(): void {
    this.close()
  }

  refusal(): StorageError | undefined {
    const error = this.failure ?? this.replica.options.logEngine.fenced()
    if (error !== undefined || this.pendingBytes < pendingBytesMax) return error
    return definiteError({ reason: "full", message: `${pendingBytesMax} bytes wait for a quorum of replicas already` })
  }

  roomBytes(): number {
    let roomBytes = Number.POSITIVE_INFINITY
    for (const replicas of this.voters) roomBytes = Math.min(roomBytes, groupRoom(replicas, this.roomOf))
    return roomBytes
  }

  isCongested(): boolean {
    if (this.pendingBytes > congestedBytes) return true
    // Several groups write to one disk, and each knows only its own entries. So little may be under way when the room is small.
    if (this.isAheadOfRoom) return true
    const { tail } = this.replica
    for (const { isLinked, lateCopies, needsAfter } of this.followers.values()) {
      if (isLinked && lateCopies >= lateCopiesMax && tail.bytesBetween(needsAfter, tail.last) > congestedBytes) return true
    }
    return false
  }

  submit(operation: Operation | undefined, done: Done, canWait = false): void {
    const { failure } = this
    if (failure !== undefined) return queueMicrotask(() => done(failure))
    this.callbacks.push(done)
    this.isEntryWanted ||= !canWait
    if (operation !== undefined) {
      this.operations.push(operation)
      this.gatheredBytes += operation.key.length + operation.payload.length
    }
    if (this.gatheredBytes >= entryBytes) this.flush()
    else this.scheduleFlush()
  }

  afterCallbacks(task: () => void): void {
    this.afterRound.add(task)
  }

  /** Unless its engine repairs the damage, gives up this copy of the shard if the other replicas can go on without it. The next owner copies it back. */
  damaged(key: string): void {
    if (this.replica.shards.isRepairedInPlace(key)) return
    const [replicas = []] = this.voters
    const others = replicas.filter((nodeId) => this.followers.get(nodeId)?.isInSync === true)
    if (this.failure !== undefined || others.length * 2 < replicas.length) return
    const { warn } = this.replica.options
    warn(`shard ${key} is damaged on this node, and is repaired from another replica`)
    this.replica.damaged(key).catch((cause) => warn(`the repair cannot begin: ${asStorageError(cause).message}`))
  }

  progressed(): void {
    if (this.failure !== undefined || !this.isAdmitted) return
    if (this.recovery.is !== "open") return this.recover()
    const { pending, replica } = this
    const committed = committedIndex(this.voters, this.syncedBy, this.epochStart)
    this.hasMajority = committed >= 0 || committedIndex(this.voters, this.syncedBy, 0) >= 0
    replica.commit(this.pauses > 0 ? Math.min(committed, replica.committed) : committed, this.floor)
    if (pending[0] !== undefined && pending[0].index <= replica.applied) {
      const nowMs = performance.now()
      this.commitTimer.end(nowMs)
      if ((pending.at(-1)?.index ?? 0) > replica.applied) this.commitTimer.begin(nowMs)
    }
    while (pending[0] !== undefined && pending[0].index <= replica.applied) {
      this.stalledTicks = 0
      for (const done of (pending.shift() as Pending).callbacks) done(undefined)
    }
    for (const task of this.afterRound) task()
    this.afterRound.clear()
    this.scheduleFlush()
  }

  private readonly syncedBy = (nodeId: number): number =>
    nodeId === this.options.nodeId ? this.replica.synced : (this.followers.get(nodeId)?.synced ?? -1)

  /** The room of a replica that is in sync, once it has stored what is on its way. */
  private readonly roomOf = (nodeId: number): ReplicaRoom | undefined => {
    const { space } = this.replica.options.logEngine
    if (nodeId === this.options.nodeId) {
      if (space === undefined) return plentyOfRoom
      return { roomBytes: space.roomBytes() - this.pendingBytes, isExhausted: space.isExhausted() }
    }
    const follower = this.followers.get(nodeId)
    if (follower?.isInSync !== true) return undefined
    const { room } = follower
    return room === plentyOfRoom ? room : { ...room, roomBytes: room.roomBytes - this.unsyncedBytes(follower) }
  }

  private get isAheadOfRoom(): boolean {
    const { space } = this.replica.options.logEngine
    if (space?.isExhausted() === false && this.pendingBytes > inFlightBytesFor(space.roomBytes())) return true
    for (const follower of this.followers.values()) {
      const { isExhausted, roomBytes } = follower.room
      if (!isExhausted && this.unsyncedBytes(follower) > inFlightBytesFor(roomBytes) && follower.isInSync) return true
    }
    return false
  }

  private unsyncedBytes({ synced }: Follower): number {
    const { tail } = this.replica
    return this.gatheredBytes + tail.bytesBetween(synced, tail.last)
  }

  private get pendingBytes(): number {
    const { applied, tail } = this.replica
    return this.gatheredBytes + tail.bytesBetween(applied, tail.last)
  }

  /** -1 makes the followers suspend retention, because the other replicas may have another owner and other options. */
  private get announcedCommit(): number {
    return this.hasMajority ? this.replica.committed : -1
  }

  private get floor(): number {
    let floor = this.replica.committed
    for (const { needsAfter } of this.followers.values()) floor = Math.min(floor, needsAfter)
    // Replicas that have not answered yet may need what an earlier owner has sent only to this one.
    return this.replica.applied <= this.epochStart ? 0 : floor
  }

  private recover(): void {
    const { changed, nodeId, replica, replicas } = this.options
    const before = this.recovery.is
    this.recovery = recoveryOf(nodeId, replicas, (id) => (id === nodeId ? replica.position : this.followers.get(id)?.position))
    if (this.recovery.is !== before) changed()
    if (this.recovery.is !== "open") return
    this.epochStart = replica.tail.last + 1
    this.submit(undefined, (error) => {
      this.isOpen = error === undefined
      changed()
    })
    this.flush()
    this.open()
  }

  /** An entry costs every replica a message and a sync, whatever its size. So a small one waits until the entry before it is applied. */
  private readonly flushIfDue = (): void => {
    this.isScheduled = false
    if (this.isDue) this.flush()
  }

  private get isDue(): boolean {
    return (
      this.callbacks.length > 0 && ((this.isEntryWanted && this.pending.length === 0) || this.gatheredBytes >= smallEntryBytes)
    )
  }

  private scheduleFlush(): void {
    if (!this.isEntryWanted && this.callbacks.length > 0 && this.pending.length === 0)
      this.sharingTimer ??= setTimeout(this.flush, sharingWaitMs)
    if (this.isScheduled || !this.isDue) return
    this.isScheduled = true
    setImmediate(this.flushIfDue)
  }

  private readonly flush = (): void => {
    const { callbacks, floor, operations, replica } = this
    if (callbacks.length === 0) return
    this.callbacks = []
    this.operations = []
    this.gatheredBytes = 0
    this.isEntryWanted = false
    this.sharingTimer = void clearTimeout(this.sharingTimer)
    const index = replica.tail.last + 1
    if (this.pending.push({ index, callbacks }) === 1) this.commitTimer.begin(performance.now())
    replica.append(encodeEntry(index, this.epoch, operations), { isOwn: true })
    for (const follower of this.followers.values()) {
      follower.sendEntries()
      follower.sendCommit(this.announcedCommit, floor)
    }
  }

  private tick(): void {
    this.progressed()
    for (const follower of this.followers.values()) {
      follower.tick()
      follower.sendEntries()
      follower.sendCommit(this.announcedCommit, this.floor)
    }
    this.readBarriers.tick()
    this.reportHealth()
    // Recovery may have to copy much before there is a quorum, and no client waits for it.
    if (!this.isOpen || this.pending.length === 0 || ++this.stalledTicks < stalledTicksMax) return
    const message = `no majority of the replicas of shard group ${this.options.groupId} accepts writes`
    this.fail(this.replica.fault ?? definiteError({ reason: "io", message }))
  }

  private reportHealth(): void {
    const before = this.health
    this.health = `${this.replica.options.logEngine.fenced() === undefined}`
    for (const { canOwn, isInSync } of this.followers.values()) this.health += ` ${isInSync} ${canOwn}`
    if (this.health !== before) this.options.changed()
  }

  private fail(error: StorageError): void {
    if (this.failure !== undefined) return
    this.failure = error
    this.timer.stop()
    clearTimeout(this.sharingTimer)
    this.readBarriers.failAll()
    this.replica.leave(this)
    for (const follower of this.followers.values()) follower.close()
    this.options.changed()
    const sent = this.pending.splice(0).flatMap(({ callbacks }) => callbacks)
    const unsent = this.callbacks.splice(0)
    const unknown = withUnknownOutcome(error)
    for (const done of sent) done(unknown)
    for (const done of unsent) done(error)
  }
}
