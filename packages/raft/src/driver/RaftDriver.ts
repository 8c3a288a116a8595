/**
 * Drives a Raft machine from one fiber: takes what gathered, steps all of it, then does what comes out in the order that must hold.
 *
 * Invariants
 * - Everything but `propose` and what reads happens in the driver's fiber, one turn after another; so do all calls to the state
 *   machine and the store.
 * - Nothing that depends on a write is sent before the write is durable.
 * - No space: the write is tried again, and meanwhile this member does not lead and whoever asks it for something is told why it
 *   cannot. Any other failure of the store, a violation of what Raft promises, a state machine that cannot go on: this member takes
 *   part no more, and says why.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { CommandEntry, Entry } from "@effectmq/schemas/raft/Entry"
import type { Member } from "@effectmq/schemas/raft/Membership"
import type { RaftMessage } from "@effectmq/schemas/raft/RaftMessage"
import type { SnapshotMeta } from "@effectmq/schemas/raft/SnapshotMeta"
import { chargeTurn } from "@effectmq/runtime/scheduler/turns"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import { entryBytes } from "../core/Log.js"
import type { RaftMachine } from "../core/RaftMachine.js"
import type { Ready } from "../core/Ready.js"
import type { RaftNodeOptions } from "../RaftNodeOptions.js"
import type { RaftStoreError, RaftStoreService } from "../RaftStore.js"
import type { RaftTransportService } from "../RaftTransport.js"
import { RaftUnavailable } from "../RaftUnavailable.js"
import type { StateMachine } from "../StateMachine.js"
import { chunkMessage, persist, restore, stage } from "./DurableWork.js"
import { Inbox } from "./Inbox.js"
import { LeaderRequests, refused } from "./LeaderRequests.js"
import type { RaftMeters } from "./RaftMeters.js"
import { ReadBarriers } from "./ReadBarriers.js"
import { SnapshotTaking } from "./SnapshotTaking.js"
import { StatusBoard } from "./StatusBoard.js"
import { TickTimer } from "./TickTimer.js"

/** Commands applied in a turn before others get theirs. */
const appliedPerTurnMax = 5_000
const appliedBytesPerTurnMax = 128 * 1024
/** The code of a node that has just started takes many times as long for the same entries, so the clock ends a turn too. */
const applyingMsPerTurnMax = 10

export interface DriverParts {
  readonly options: RaftNodeOptions
  readonly machine: RaftMachine
  readonly store: RaftStoreService
  readonly transport: RaftTransportService
  readonly stateMachine: StateMachine
  readonly meters: RaftMeters
  readonly scope: Scope.Scope
  readonly firstReadId: number
}

export class RaftDriver {
  fenced: string | undefined
  private noSpaceFor: string | undefined
  private closed = false
  private readonly inbox: Inbox
  private tickDue = false
  /** The total size of the entries that this turn has applied. */
  private appliedBytes = 0
  /** The time that the state machine has taken for them. */
  private applyingMs = 0
  /** What a tick between two turns threw. */
  private failure: { readonly cause: unknown } | undefined
  private readonly timer: TickTimer
  private woken = true
  private wakeUp: (() => void) | undefined
  /** The term that the state machine leads in, as it knows; 0 for none. */
  private ledTerm = 0
  /** What the transport knows of the members is committed. */
  private membersAreFinal = false
  private contacts: ReadonlyArray<Member>
  readonly board: StatusBoard
  readonly reads: ReadBarriers
  readonly requests: LeaderRequests
  readonly snapshots: SnapshotTaking
  private readonly parts: DriverParts
  private readonly machine: RaftMachine

  constructor(parts: DriverParts) {
    const { options, machine, store, stateMachine, scope } = parts
    const ticks = (ms: number) => Math.max(1, Math.ceil(ms / options.tickMs))
    this.parts = parts
    this.machine = machine
    this.contacts = options.contacts
    this.timer = new TickTimer(options.tickMs, this.tickIsDue)
    this.inbox = new Inbox(options.inboxMessagesMax)
    this.board = new StatusBoard(options.nodeId, options.tickMs, machine, () => ({
      fenced: this.fenced,
      noSpace: this.noSpaceFor
    }))
    this.reads = new ReadBarriers(
      options.readBarriersMax,
      ticks(options.readTimeoutMs),
      ticks(options.heartbeatMs * 2),
      parts.firstReadId
    )
    this.requests = new LeaderRequests(machine, ticks(options.changeTimeoutMs))
    this.snapshots = new SnapshotTaking(options, machine, store, stateMachine, scope, this.wake, parts.meters.snapshotsTaken)
  }

  readonly wake = (): void => {
    this.woken = true
    const wakeUp = this.wakeUp
    this.wakeUp = undefined
    wakeUp?.()
  }

  receive(message: RaftMessage): void {
    const outcome = this.inbox.offer(message)
    if (outcome === "closed") return
    this.parts.meters.received.value++
    if (outcome === "taken") this.wake()
    else this.parts.meters.dropped.value++
  }

  propose(term: number, data: Uint8Array): Result.Result<number, RaftUnavailable> {
    const { machine } = this
    const unavailable = this.unavailable()
    if (unavailable !== undefined) return Result.fail(unavailable)
    if (this.ledTerm !== term || machine.term !== term) {
      const message = `this node does not lead in term ${term}`
      return Result.fail(new RaftUnavailable({ reason: "not-leader", message, leaderId: machine.leaderId }))
    }
    const index = machine.propose(data)
    if (typeof index === "number") {
      this.parts.meters.proposals.value++
      this.wake()
      return Result.succeed(index)
    }
    this.parts.meters.refused.value++
    return Result.fail(refused(index))
  }

  /** Why nothing is done here any more. */
  unavailable(): RaftUnavailable | undefined {
    if (this.closed) return new RaftUnavailable({ reason: "closed", message: "the node is stopping" })
    return this.fenced === undefined ? undefined : new RaftUnavailable({ reason: "fenced", message: this.fenced })
  }

  /** Why nothing is done here now. */
  standsStill(): RaftUnavailable | undefined {
    return this.unavailable() ?? (this.noSpaceFor === undefined ? undefined : noSpaceError(this.noSpaceFor))
  }

  fence(reason: string): void {
    if (this.fenced !== undefined || this.closed) return
    this.fenced = reason
    this.inbox.close()
    this.wake()
  }

  /** Ticks follow the machine's own time, not the calendar's; those that a busy or paused process missed are told as missed. */
  readonly ticks: Effect.Effect<void, never, Scope.Scope> = Effect.asVoid(
    Effect.acquireRelease(
      Effect.sync(() => this.timer.start()),
      () => Effect.sync(() => this.timer.stop())
    )
  )

  /** Between two turns. */
  private setTimer(): void {
    if (this.tickDue) return
    if (this.needsNoTicks) return this.timer.clear()
    this.timer.set(this.isWaiting ? 0 : this.machine.uneventfulTicks)
  }

  /** Something besides the machine counts ticks. */
  private get isWaiting(): boolean {
    const { reads, requests, snapshots } = this
    return !this.membersAreFinal || reads.waiting > 0 || requests.areUnderWay || snapshots.isAtWork || snapshots.isPausing
  }

  /** The only member of a group has no elections and no heartbeats, so time matters only while something waits. */
  private get needsNoTicks(): boolean {
    return this.machine.role === "leader" && this.machine.knownMembers.length === 1 && !this.isWaiting
  }

  /** Between two turns most ticks only count: those that nothing comes of take no turn. */
  private readonly tickIsDue = (): void => {
    this.tickDue = true
    if (this.wakeUp === undefined || this.fenced !== undefined) return this.wake()
    try {
      this.takeDeferredTicks()
      this.tick()
    } catch (cause) {
      this.failure = { cause }
    }
    const { machine, reads, requests, snapshots, board, failure } = this
    const isQuiet =
      machine.isQuiet && failure === undefined && !reads.isAsking && !requests.areUnderWay && !snapshots.isDue && !board.hasNews
    if (isQuiet) this.setTimer()
    else this.wake()
  }

  private readonly work = awaitCallback<void>((resume) => {
    this.setTimer()
    if (this.woken) resume(Effect.void)
    else this.wakeUp = () => resume(Effect.void)
  })

  /**
   * Runs until the member is fenced. An idle driver begins its turn without waiting for the event loop. The yield after each turn lets
   * that loop serve timers and sockets, and the messages and proposals that arrive meanwhile share one write.
   */
  readonly run: Effect.Effect<void> = Effect.suspend(() => {
    const turn = Effect.catchCause(this.turn, (cause) =>
      Cause.hasInterruptsOnly(cause)
        ? Effect.failCause(cause as Cause.Cause<never>)
        : Effect.andThen(
            Effect.logError("the raft member failed", cause),
            Effect.sync(() => this.fence(reasonOf(cause)))
          )
    )
    const next = Effect.andThen(this.work, Effect.andThen(turn, Effect.yieldNow))
    const turns = Effect.whileLoop({ while: () => this.fenced === undefined, body: () => next, step: () => undefined })
    return Effect.andThen(turns, this.tellFence)
  })

  private readonly turn: Effect.Effect<void, RaftStoreError> = Effect.suspend(() => {
    this.woken = false
    this.appliedBytes = 0
    this.applyingMs = 0
    if (this.failure !== undefined) throw this.failure.cause
    this.takeInputs()
    return this.carryOut(this.parts.meters.applied.value)
  })

  /** What comes out, at once as far as nothing has to be waited for. `appliedBefore`: by this member when the turn began. */
  private carryOut(appliedBefore: number): Effect.Effect<void, RaftStoreError> {
    while (this.fenced === undefined) {
      const ready = this.machine.ready()
      if (ready === undefined) break
      const storing = this.handle(ready)
      if (storing !== undefined) {
        return Effect.andThen(
          this.withReadDeadline(storing),
          Effect.suspend(() => this.handled(appliedBefore) ?? this.carryOut(appliedBefore))
        )
      }
      const pause = this.handled(appliedBefore)
      if (pause !== undefined) return pause
    }
    return this.endTurn()
  }

  /** Undefined where the turn goes on; otherwise how it ends, for others to have theirs. */
  private handled(appliedBefore: number): Effect.Effect<void, RaftStoreError> | undefined {
    this.settle()
    const appliedCount = this.parts.meters.applied.value - appliedBefore
    const hasRoom = appliedCount < appliedPerTurnMax && this.appliedBytes < appliedBytesPerTurnMax
    if (hasRoom && this.applyingMs < applyingMsPerTurnMax) return undefined
    this.wake()
    return this.endTurn()
  }

  private endTurn(): Effect.Effect<void, RaftStoreError> {
    this.settle()
    if (this.fenced !== undefined || !(this.snapshots.isAtWork || this.board.hasProblems)) return Effect.void
    return Effect.andThen(this.withReadDeadline(this.snapshots.advance), this.board.tellProblems)
  }

  /** No tick passes while a turn waits for the store, so reads would otherwise wait for as long as the disk hangs. */
  private withReadDeadline(work: Effect.Effect<void, RaftStoreError>): Effect.Effect<void, RaftStoreError> {
    return Effect.suspend(() => {
      let periods = 0
      // One period can be a pause of the process, after which the store's answer is about to be read.
      const expire = () => ++periods > 1 && this.reads.failAll(stalledError())
      const timer = setInterval(expire, this.parts.options.readTimeoutMs)
      return Effect.ensuring(
        work,
        Effect.sync(() => clearInterval(timer))
      )
    })
  }

  private takeInputs(): void {
    const { machine } = this
    this.takeDeferredTicks()
    for (const message of this.inbox.takeAll()) machine.step(message)
    if (this.tickDue) this.tick()
    this.requests.begin()
    const readId = this.reads.ask()
    if (readId !== undefined) machine.readIndex(readId)
  }

  private takeDeferredTicks(): void {
    for (let left = this.timer.takeDeferred(this.tickDue); left > 0; left--) this.machine.tick()
  }

  private tick(): void {
    this.tickDue = false
    const elapsed = this.timer.takeElapsed()
    this.machine.tick(elapsed)
    if (!this.membersAreFinal && this.machine.membershipIndex <= this.machine.commitIndex) this.tellMembers()
    this.requests.tick()
    this.snapshots.tick()
    this.reads.tick(
      () =>
        this.machine.leaderId === 0
          ? new RaftUnavailable({ reason: "no-leader", message: "no leader is known to this node" })
          : new RaftUnavailable({
              reason: "timeout",
              message: `node ${this.machine.leaderId} did not confirm in time that it leads`,
              leaderId: this.machine.leaderId
            }),
      elapsed
    )
  }

  private send(messages: ReadonlyArray<RaftMessage>): void {
    for (const message of messages) this.parts.transport.send(message)
    this.parts.meters.sent.value += messages.length
  }

  /** Answers what is to be waited for; undefined where all was done at once. */
  private handle(ready: Ready): Effect.Effect<void, RaftStoreError> | undefined {
    this.send(ready.messages)
    const { write, chunks, install, chunkReads } = ready
    if (write !== undefined || install !== undefined || chunks.length + chunkReads.length > 0) return this.store(ready)
    this.apply(ready.committed)
    if (this.fenced !== undefined) return undefined
    this.send(ready.messagesAfterWrite)
    this.advance(ready)
    return undefined
  }

  private store(ready: Ready): Effect.Effect<void, RaftStoreError> {
    return Effect.gen({ self: this }, function* () {
      const { store, meters, options } = this.parts
      if (ready.write !== undefined) yield* persist(store, meters, ready.write, this.noSpace)
      if (this.fenced !== undefined) return
      this.apply(ready.committed)
      if (this.fenced !== undefined) return
      const staged = ready.chunks.length === 0 || (yield* stage(store, meters, ready.chunks, ready.install))
      if (staged && ready.install !== undefined) yield* this.restoreFrom(ready.install)
      if (this.fenced !== undefined) return
      if (!staged) this.machine.snapshotFailed()
      this.send(
        staged ? ready.messagesAfterWrite : ready.messagesAfterWrite.filter((message) => message._tag !== "SnapshotReply")
      )
      for (const read of ready.chunkReads) this.send([yield* chunkMessage(store, options.nodeId, read)])
      this.advance(ready)
    })
  }

  private advance({ reads }: Ready): void {
    const { machine } = this
    machine.advance()
    for (const answer of reads) this.reads.answered(answer, machine.appliedIndex)
    this.reads.applied(machine.appliedIndex)
  }

  /** Without space this member does not lead; what comes meanwhile is old when there is some, and its senders try again. */
  private readonly noSpace = {
    before: (why: string) => {
      this.machine.stepDown()
      this.noSpaceFor = why
      this.settle()
      const error = noSpaceError(why)
      this.reads.failAll(error)
      this.requests.standStill(error)
      this.snapshots.failAll(error)
    },
    after: () => {
      this.inbox.takeAll()
      return this.fenced !== undefined
    },
    over: () => {
      this.noSpaceFor = undefined
      this.wake()
    }
  }

  private apply(committed: ReadonlyArray<Entry>): void {
    if (committed.length === 0) return
    const commands: Array<CommandEntry> = []
    let bytes = 0
    for (const entry of committed) {
      bytes += entryBytes(entry)
      if (entry.kind === "command") commands.push(entry)
    }
    const fromMs = performance.now()
    if (commands.length > 0) this.parts.stateMachine.apply(commands)
    const tookMs = performance.now() - fromMs
    this.applyingMs += tookMs
    chargeTurn("raft.apply", tookMs)
    this.parts.meters.applied.value += commands.length
    this.appliedBytes += bytes
    this.snapshots.applied(committed.length, bytes)
  }

  private restoreFrom(snapshot: SnapshotMeta): Effect.Effect<void, RaftStoreError> {
    const { store, stateMachine, meters } = this.parts
    this.endLeadership()
    return Effect.catch(restore(store, stateMachine, snapshot), (failure) =>
      typeof failure === "string" ? Effect.sync(() => this.fence(failure)) : Effect.fail(failure)
    ).pipe(
      Effect.andThen(
        Effect.sync(() => {
          this.snapshots.installed()
          meters.snapshotsInstalled.value++
        })
      )
    )
  }

  private endLeadership(): void {
    if (this.ledTerm === 0) return
    const term = this.ledTerm
    this.ledTerm = 0
    this.parts.stateMachine.leadershipEnded(term)
  }

  /** Tells everybody what changed; that this member takes part no more is told at the end of the turn. */
  private settle(): void {
    if (this.fenced !== undefined) return
    const { machine, parts } = this
    const leads = machine.role === "leader"
    if (this.ledTerm !== 0 && (!leads || machine.term !== this.ledTerm)) this.endLeadership()
    // The state machine takes in all unapplied entries in one call, so a long backlog is applied in steps first.
    if (leads && this.ledTerm === 0 && !machine.hasApplyBacklog) {
      this.ledTerm = machine.term
      parts.stateMachine.leadershipBegan(machine.term, machine.entries(machine.appliedIndex + 1, machine.lastIndex))
    }
    this.requests.settle()
    this.tellStatus()
  }

  private tellStatus(): void {
    const told = this.board.tell()
    if (told === undefined) return
    const { before, now } = told
    if (before?.membership !== now.membership) this.tellMembers()
    if (before === undefined || before.leaderId === now.leaderId) return
    if (now.leaderId !== 0) this.parts.meters.leaderChanges.value++
    this.reads.leaderChanged()
    this.wake()
  }

  setContacts(contacts: ReadonlyArray<Member>): void {
    this.contacts = contacts
    this.tellMembers()
  }

  /** Those that are leaving are reached until their going is committed, and a tick longer, so that they hear of it. */
  private tellMembers(): void {
    const { machine, parts } = this
    this.membersAreFinal = machine.membershipIndex <= machine.commitIndex
    const members = machine.knownMembers.length > 0 ? machine.knownMembers : this.contacts
    parts.transport.setMembers(members.filter((member) => member.nodeId !== parts.options.nodeId))
  }

  private readonly tellFence = Effect.suspend(() => {
    const reason = String(this.fenced)
    this.stop(new RaftUnavailable({ reason: "fenced", message: reason }))
    return Effect.logFatal(`this node has stopped participating in its raft group: ${reason}`)
  })

  private stop(error: RaftUnavailable): void {
    this.endLeadership()
    this.reads.failAll(error)
    this.requests.failAll(error)
    this.snapshots.failAll(error)
    if (this.fenced !== undefined) this.tellStatus()
  }

  close(): void {
    this.closed = true
    this.inbox.close()
    this.stop(new RaftUnavailable({ reason: "closed", message: "the node is stopping" }))
    this.board.clear()
  }
}

const stalledError = () =>
  new RaftUnavailable({ reason: "stalled", message: "this node has been waiting for the store of its metadata for too long" })

const noSpaceError = (why: string) => new RaftUnavailable({ reason: "full", message: why })

const reasonOf = (cause: Cause.Cause<unknown>): string => {
  const problem = Cause.squash(cause)
  return problem instanceof Error ? problem.message : String(problem)
}
