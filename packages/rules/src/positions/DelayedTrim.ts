/**
 * Decides how far a connector's own topic is trimmed. A mirror follows each trim, and its site needs a record until the record's dead letter
 * is copied. So while a mirror asks for the position, sent records stay for one to two periods.
 */
import type { LogRecord } from "../Connector.js"

/** A period ends at the first of these limits, so that sent records do not take the disk from unsent ones. */
const periodMsMax = 10 * 60_000
const periodBytesMax = 64 * 1024 * 1024
/** A record can have a batch header of its own. */
const recordOverheadBytes = 80

export type TrimKey = "/kept" | "/kept-at"

interface TrimmedLog {
  /** The engine `memory` refuses writes at a limit that all topics share, so it keeps no sent records. */
  isInMemory(): boolean
  get(key: TrimKey): number | undefined
  set(key: TrimKey, value: number | undefined): void
}

const bytesOf = (record: LogRecord): number =>
  recordOverheadBytes +
  (record.key?.length ?? 0) +
  (record.value?.length ?? 0) +
  (record.encodedHeaders?.length ?? record.headers.reduce((sum, { name, value }) => sum + name.length + (value?.length ?? 0), 0))

export class DelayedTrim {
  /** Whether a mirror has asked in this period. It is undefined if the period began before this reader did. */
  private isMirrored: boolean | undefined
  private periodBytes = 0

  constructor(private readonly log: TrimmedLog) {}

  noteMirror(): void {
    this.isMirrored = true
  }

  noteSent(records: ReadonlyArray<LogRecord>): void {
    if (this.log.get("/kept") !== undefined) for (const record of records) this.periodBytes += bytesOf(record)
  }

  /** Returns the offset up to which the topic is trimmed now. */
  next(position: number, nowMs: number): number {
    const { log } = this
    const [kept, keptAtMs] = [log.get("/kept"), log.get("/kept-at") ?? 0]
    if (log.isInMemory() || (kept === undefined && this.isMirrored !== true)) return position
    if (kept !== undefined && Math.abs(nowMs - keptAtMs) < periodMsMax && this.periodBytes < periodBytesMax) return 0
    const isOver = this.isMirrored === false
    log.set("/kept", isOver ? undefined : position)
    log.set("/kept-at", isOver ? undefined : Math.floor(nowMs))
    this.isMirrored = false
    this.periodBytes = 0
    return Math.min(kept ?? 0, position)
  }
}
