/**
 * Writes what has changed of persistent sessions into one shard of `__sessions`; what waited for it is told when it is durable.
 *
 * Invariants
 * - A gate opens when everything that was marked of its client before it is durable, however often it takes.
 * - A round is encoded in limited steps, one in each turn of the event loop. It takes only clients that waited when it began, so it has no client twice.
 *   Until `liftRoundLimit`, its size is limited too, and the remaining clients wait for the next rounds.
 * - If the shard refuses two rounds in a row, the clients that wait in the backlog get the error too, without waiting for their turn.
 * - The end of a session is written before the client's next session, whose keys it deletes. If the end is refused, both are written again.
 * - A session with very many filters is written in several parts, so that no batch exceeds the engine's limit. The header of an ended session
 *   is deleted in the last part, because filters that outlived it would become part of the client's next session. The other parts mark it as expired.
 * - A will that is being published is in the shard before the session that it was of is without it.
 */
import { type ChangedState, StateWriter } from "@effectmq/eventsource/tables/StateWriter"
import type { Slices } from "@effectmq/messaging/scheduling/Slices"
import { makeSlicesOf } from "@effectmq/messaging/scheduling/makeSlices"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Session } from "../sessions/core/Session.js"
import type { Gate } from "../sessions/core/outbound/Delivery.js"
import {
  encodeHeader,
  encodeProgress,
  encodeSubscription,
  encodeWill,
  type StoredWill,
  headerKey,
  progressKey,
  subscriptionKey
} from "../sessions/core/SessionRecords.js"
import { type MarkedSession, type Marks, SessionChanges, type WillWrite } from "./SessionChanges.js"
import { sessionSet } from "../sessions/sessionSet.js"

interface Put {
  readonly key: string
  readonly value: Buffer
  readonly done: (ok: boolean) => void
}

/** What one round writes of a session. All its parts share this object. */
interface SessionWrite {
  readonly kind: "session"
  readonly session: Session
  readonly marks: Marks
  readonly gates: ReadonlyArray<Gate>
  /** The parts that are not durable yet, including the one that is being encoded, and the client's earlier session in this round. */
  openParts: number
  isRefused: boolean
  /** The client's next session in this round. */
  next: SessionWrite | undefined
}

/** Far below the lowest limit of an engine. */
const partBytes = 256 * 1024

/** The sessions and wills that the writers of one tenant may encode in the same turn. Each takes 3 to 15 µs. */
const changesPerTurnMax = 2000
/** The same for one round, whose gates open in the same turn. */
const changesPerRoundMax = 8000
/** Code that is not optimized yet takes several times as long. So the limit begins here, and doubles after each round that has reached it. */
const changesPerRoundAtFirst = 1000
/** The clients in the backlog that the writers of one tenant may disconnect in the same turn. */
const failuresPerTurnMax = 1000

/** A restart ends a session with these fields in its header at once. */
const expired = { expirySeconds: 0, disconnectedAtMs: 1, will: undefined }

/** What one round has written of a session, a will or something else. */
type Write =
  | SessionWrite
  | { readonly kind: "will"; readonly write: WillWrite }
  | { readonly kind: "put"; readonly done: (ok: boolean) => void }

export class SessionWriter implements ChangedState<Write> {
  private readonly changes = new SessionChanges()
  private puts: Array<Put> = []
  private readonly writer: StateWriter<Write>
  private readonly changesPerRoundMax: number
  private readonly changesPerTurnMax: number
  private roundLimit: number
  /** The changes that the current round may still take. */
  private roundRoom = 0
  /** The sessions that were marked while they had a client and the backlog was longer than a round. */
  private readonly connectedInBacklog = sessionSet()
  private readonly slices: Slices
  /** The error of the latest refusal, while the backlog is being told of it. */
  private refusal: StorageError | undefined
  private isRoundRefused = false
  private wasRoundBeforeRefused = false
  /** Once `changes.takenCount` has reached it, rounds have taken everything that waited when the latest round began. */
  private backlogEnd = 0
  private isRoundLimitLifted = false

  /** The writers of `shardCount` shards share the limit of a turn. */
  constructor(
    shard: Shard,
    private readonly time: Time,
    shardCount = 1
  ) {
    this.writer = new StateWriter(shard, time, this)
    this.changesPerRoundMax = Math.ceil(changesPerRoundMax / shardCount)
    this.changesPerTurnMax = Math.ceil(changesPerTurnMax / shardCount)
    this.roundLimit = Math.ceil(changesPerRoundAtFirst / shardCount)
    this.slices = makeSlicesOf("mqtt.session-writer", time, Math.ceil(failuresPerTurnMax / shardCount))
  }

  /** The sessions that wait for a round. */
  get markedCount(): number {
    return this.changes.sessionCount
  }

  get isIdle(): boolean {
    return this.writer.isIdle
  }

  marks(session: Session): Marks {
    const marks = this.changes.marks(session)
    if (this.changes.clientCount > this.roundLimit && session.client !== undefined) this.connectedInBacklog.add(session)
    this.writer.schedule()
    return marks
  }

  /** The will is being published, or (undefined) that is over; `done` when that is durable. It shares a round with the client's sessions. */
  putWill(origin: string, will: StoredWill | undefined, done: (() => void) | undefined, clientId = origin): void {
    this.changes.putWill({ clientId, origin, will, done })
    this.writer.schedule()
  }

  /** Does not wait for the backlog. A value that depends on sessions must be put after `whenWritten`. */
  put(key: string, value: Buffer, done: (ok: boolean) => void): void {
    this.puts.push({ key, value, done })
    this.writer.schedule()
  }

  /** Called when everything marked until now is durable, or as soon as a round has failed. */
  whenWritten(callback: (ok: boolean) => void): void {
    // The end is that of the next round's backlog, which includes what the round under way may yet put back.
    let end: number | undefined
    const roundEnded = (ok: boolean): void => {
      end ??= this.backlogEnd
      if (ok && this.changes.takenCount < end) this.writer.whenWritten(roundEnded)
      else callback(ok)
    }
    this.writer.whenWritten(roundEnded)
  }

  /** From now on, a round takes the whole backlog: one limited part in each turn, without waiting for the disk in between. */
  liftRoundLimit(): void {
    this.isRoundLimitLifted = true
  }

  /** Calls back when the shard has been given all of the current round. That does not depend on the disk. */
  whenEncoded(callback: () => void): void {
    if (this.continuesRound) this.time.afterTick(() => this.whenEncoded(callback))
    else callback()
  }

  // --- ChangedState

  continuesRound = false

  get hasChanged(): boolean {
    return this.changes.clientCount > 0 || this.puts.length > 0
  }

  *records(builder: RecordBatchBuilder, nowMs: number): Generator<Write> {
    const { changes, puts } = this
    if (!this.continuesRound) {
      this.wasRoundBeforeRefused = this.isRoundRefused
      this.isRoundRefused = false
      this.backlogEnd = changes.takenCount + changes.clientCount
      this.roundRoom = this.roundLimit
    }
    const countMax = Math.min(this.changesPerTurnMax, this.isRoundLimitLifted ? this.roundLimit : this.roundRoom)
    const { sessions, wills } = changes.take(countMax, this.backlogEnd)
    this.roundRoom -= Math.max(countMax, sessions.length + wills.length)
    this.continuesRound = (this.isRoundLimitLifted || this.roundRoom > 0) && changes.takenCount < this.backlogEnd
    if (this.roundRoom <= 0 && changes.clientCount > 0) this.roundLimit = Math.min(2 * this.roundLimit, this.changesPerRoundMax)
    if (this.connectedInBacklog.size > 0) for (const [session] of sessions) this.connectedInBacklog.delete(session)
    this.puts = []
    for (const write of wills) {
      builder.append(nowMs, write.origin, write.will && encodeWill(write.will))
      yield { kind: "will", write }
    }
    const endsByClientId = new Map<string, SessionWrite>()
    for (const [session, marks] of endedFirst(sessions)) {
      const gates = session.takeGates()
      const write: SessionWrite = { kind: "session", session, marks, gates, openParts: 1, isRefused: false, next: undefined }
      const before = endsByClientId.get(session.clientId)
      if (before !== undefined && before.openParts > 0) {
        before.next = write
        write.openParts++
      }
      if (marks.ended !== undefined) endsByClientId.set(session.clientId, write)
      yield* this.encode(builder, write, nowMs)
    }
    for (const { key, value, done } of puts) {
      builder.append(nowMs, key, value)
      yield { kind: "put", done }
    }
  }

  written(writes: ReadonlyArray<Write>): void {
    for (const write of writes) {
      if (write.kind === "will") write.write.done?.()
      else if (write.kind === "put") write.done(true)
      else partWritten(write)
    }
  }

  /** Clients that wait for the write are told, others go on; the state is written again as soon as that works. */
  refused(writes: ReadonlyArray<Write>, error: StorageError): void {
    const sessions: Array<SessionWrite> = []
    for (const write of writes) {
      if (write.kind === "will") this.changes.putBackWill(write.write)
      if (write.kind !== "session") continue
      for (let one: SessionWrite | undefined = write; one !== undefined && !one.isRefused; one = one.next) {
        one.isRefused = true
        sessions.push(one)
        this.changes.putBackMarks(one.session, one.marks)
      }
    }
    for (const write of writes) if (write.kind === "put") write.done(false)
    for (const { gates, session } of sessions) failIfWaiting(session, gates, error)
    // A batch that is too large says nothing about the others.
    if (error.reason === "too-large") return
    this.isRoundRefused = true
    // After a single refusal, the backlog may well be written. Disconnecting it would only add a reconnect for each client.
    if (this.wasRoundBeforeRefused && this.connectedInBacklog.size > 0) this.failBacklog(error)
  }

  /** Runs in steps, and only while the writer rests after a refusal. The next refusal continues it. */
  private failBacklog(error: StorageError): void {
    const isRunning = this.refusal !== undefined
    this.refusal = error
    if (isRunning) return
    const sessions = this.connectedInBacklog[Symbol.iterator]()
    const step = (): boolean => {
      const next = sessions.next()
      if (next.done === true || !this.writer.isResting) {
        this.refusal = undefined
        return false
      }
      failIfWaiting(next.value, next.value.takeGates(), this.refusal ?? error)
      this.connectedInBacklog.delete(next.value)
      return true
    }
    this.time.afterTick(() => this.slices.run({ step }))
  }

  private *encode(builder: RecordBatchBuilder, write: SessionWrite, nowMs: number): Generator<Write> {
    const { marks, session } = write
    const { clientId } = session
    const isEnded = marks.ended !== undefined
    let partStart = builder.sizeBytes
    if (!isEnded && marks.header) builder.append(nowMs, headerKey(clientId), encodeHeader(session.header()))
    // A new subscription may have made the feed: where it begins must be known.
    if (!isEnded && (marks.progress || marks.filters !== undefined))
      builder.append(nowMs, progressKey(clientId), encodeProgress(session.progress()))
    for (const filter of marks.ended ?? marks.filters ?? []) {
      if (builder.sizeBytes - partStart >= partBytes) {
        if (isEnded) builder.append(nowMs, headerKey(clientId), encodeHeader({ ...session.header(), ...expired }))
        write.openParts++
        yield write
        partStart = builder.sizeBytes
      }
      const stored = isEnded ? undefined : session.storedSubscription(filter)
      builder.append(nowMs, subscriptionKey(clientId, filter), stored && encodeSubscription(stored))
    }
    if (isEnded) {
      builder.append(nowMs, headerKey(clientId), undefined)
      builder.append(nowMs, progressKey(clientId), undefined)
    }
    yield write
  }
}

const failIfWaiting = (session: Session, gates: ReadonlyArray<Gate>, error: StorageError): void => {
  if (gates.length === 0) return
  session.putBackGates(gates)
  session.storageFailed(error.message)
}

const endedFirst = (all: ReadonlyArray<MarkedSession>): ReadonlyArray<MarkedSession> => {
  const ended = all.filter(([, marks]) => marks.ended !== undefined)
  return ended.length === 0 ? all : [...ended, ...all.filter(([, marks]) => marks.ended === undefined)]
}

const partWritten = (write: SessionWrite): void => {
  for (let one: SessionWrite | undefined = write; one !== undefined && --one.openParts === 0; one = one.next) {
    one.session.openGates(one.gates)
  }
}
