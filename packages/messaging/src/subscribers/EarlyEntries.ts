/**
 * Transferred messages that a durable shared group has taken ahead of its feed. They are at the end of the log, but are usually older
 * than the backlog before them.
 */
import { Returned } from "@effectmq/queues/core/Returned"
import type { LogEntry } from "./Subscriber.js"

const bytesMax = 1024 * 1024
/** An estimate of the memory of an entry beyond its `sizeBytes`. */
const entryBytes = 480

export class EarlyEntries {
  private readonly waiting = new Returned<LogEntry>(({ message }) => message.publishedAtMs)
  private bytes = 0
  /** By source, the offsets that are not settled. The feed may still come by them. */
  private readonly unsettled: ReadonlyArray<Set<number>>

  constructor(sourceCount: number) {
    this.unsettled = Array.from({ length: sourceCount }, () => new Set())
  }

  get waitingCount(): number {
    return this.waiting.length
  }

  get isFull(): boolean {
    return this.bytes >= bytesMax
  }

  get isSettled(): boolean {
    return this.unsettled.every(({ size }) => size === 0)
  }

  get oldestAtMs(): number {
    return this.waiting.peek()?.message.publishedAtMs ?? Number.POSITIVE_INFINITY
  }

  add({ message, offset, source }: LogEntry): void {
    const kept = message.compact()
    this.bytes += kept.sizeBytes + entryBytes
    this.unsettled[source].add(offset)
    this.waiting.giveBack({ message: kept, source, offset })
  }

  shift(): LogEntry | undefined {
    const entry = this.waiting.shift()
    if (entry !== undefined) this.bytes -= entry.message.sizeBytes + entryBytes
    return entry
  }

  has(source: number, offset: number): boolean {
    return this.unsettled[source].has(offset)
  }

  /** Returns whether the entry was one of these. */
  settle(source: number, offset: number): boolean {
    return this.unsettled[source].delete(offset)
  }
}
