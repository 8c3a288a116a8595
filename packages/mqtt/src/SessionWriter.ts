/**
 * Writes what has changed of persistent sessions into one shard of `__sessions`; what waited for it is told when it is durable.
 *
 * Invariants
 * - A gate opens when everything that was marked before it is durable, however often it takes.
 * - A session with very many filters is written in several parts, so that no batch exceeds the engine's limit. The header of an ended session
 *   is deleted in the last part, because filters that outlived it would become part of the client's next session.
 * - A will that is being published is in the shard before the session that it was of is without it.
 */
import { type ChangedState, StateWriter } from "@effectmq/eventsource/StateWriter"
import type { Time } from "@effectmq/messaging/Time"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Gate, Session } from "./core/Session.js"
import {
  encodeHeader,
  encodeProgress,
  encodeSubscription,
  encodeWill,
  type StoredWill,
  headerKey,
  progressKey,
  subscriptionKey
} from "./core/SessionRecords.js"

interface Marks {
  header: boolean
  progress: boolean
  filters: Set<string> | undefined
  /** Filters whose records go with the session. */
  ended: ReadonlyArray<string> | undefined
}

interface WillWrite {
  readonly will: StoredWill | undefined
  readonly done: (() => void) | undefined
}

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
  /** The parts that are not durable yet, including the one that is being encoded. */
  openParts: number
  isRefused: boolean
}

/** Far below the lowest limit of an engine. */
const partBytes = 256 * 1024

/** What one round has written of a session, a will or something else. */
type Write =
  | SessionWrite
  | { readonly kind: "will"; readonly origin: string; readonly write: WillWrite }
  | { readonly kind: "put"; readonly done: (ok: boolean) => void }

export class SessionWriter implements ChangedState<Write> {
  private marked = new Map<Session, Marks>()
  private willsByOrigin = new Map<string, WillWrite>()
  private puts: Array<Put> = []
  private readonly writer: StateWriter<Write>

  constructor(shard: Shard, time: Time) {
    this.writer = new StateWriter(shard, time, this)
  }

  marks(session: Session): Marks {
    let marks = this.marked.get(session)
    if (marks === undefined) {
      marks = { header: false, progress: false, filters: undefined, ended: undefined }
      this.marked.set(session, marks)
    }
    this.writer.schedule()
    return marks
  }

  /** The will is being published, or (undefined) that is over; `done` when that is durable. */
  putWill(origin: string, will: StoredWill | undefined, done: (() => void) | undefined): void {
    this.willsByOrigin.set(origin, { will, done })
    this.writer.schedule()
  }

  put(key: string, value: Buffer, done: (ok: boolean) => void): void {
    this.puts.push({ key, value, done })
    this.writer.schedule()
  }

  /** Called when everything marked until now is durable, or has failed once. */
  whenWritten(callback: (ok: boolean) => void): void {
    this.writer.whenWritten(callback)
  }

  // --- ChangedState

  get hasChanged(): boolean {
    return this.marked.size > 0 || this.willsByOrigin.size > 0 || this.puts.length > 0
  }

  *records(builder: RecordBatchBuilder, nowMs: number): Generator<Write> {
    const { marked, puts, willsByOrigin } = this
    this.marked = new Map()
    this.willsByOrigin = new Map()
    this.puts = []
    for (const [origin, write] of willsByOrigin) {
      builder.append(nowMs, origin, write.will && encodeWill(write.will))
      yield { kind: "will", origin, write }
    }
    for (const [session, marks] of marked) {
      const write: SessionWrite = { kind: "session", session, marks, gates: session.takeGates(), openParts: 1, isRefused: false }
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
      else if (--write.openParts === 0) write.session.openGates(write.gates)
    }
  }

  /** Clients that wait for the write are told, others go on; the state is written again as soon as that works. */
  refused(writes: ReadonlyArray<Write>, error: StorageError): void {
    const marked = new Map<Session, Marks>()
    const willsByOrigin = new Map<string, WillWrite>()
    // The older first: where a client has a new session, the end of the one before must not come behind it.
    for (const write of writes) {
      if (write.kind === "session") marked.set(write.session, write.marks)
      else if (write.kind === "will") willsByOrigin.set(write.origin, write.write)
    }
    for (const [session, marks] of this.marked) marked.set(session, merge(marked.get(session), marks))
    this.marked = marked
    this.willsByOrigin = new Map([...willsByOrigin, ...this.willsByOrigin])
    for (const write of writes) {
      if (write.kind === "put") write.done(false)
      if (write.kind !== "session" || write.gates.length === 0 || write.isRefused) continue
      write.isRefused = true
      write.session.putBackGates(write.gates)
      write.session.storageFailed(error.message)
    }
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

const merge = (before: Marks | undefined, marks: Marks): Marks => {
  if (before === undefined) return marks
  const filters = [...(before.filters ?? []), ...(marks.filters ?? [])]
  return {
    header: before.header || marks.header,
    progress: before.progress || marks.progress,
    filters: filters.length === 0 ? undefined : new Set(filters),
    ended: marks.ended ?? before.ended
  }
}
