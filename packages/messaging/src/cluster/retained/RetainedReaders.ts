/**
 * The cursors over retained messages that are active in one group: their memory, their waits, and the live messages that supersede their pages.
 */
import type { Message } from "../../messages/Message.js"
import type { MergedCursor, Moment } from "./MergedCursor.js"

const bytesMax = 64 * 1024 * 1024
/** A SUBACK waits about three seconds for a slow owner. Its retained messages follow later. */
const waitTicksMax = 15
const idleTicksMax = 75
const notesMax = 50_000

export class RetainedReaders {
  /** Rises with every retained message that goes to subscribers. */
  mark = 0
  /** Least recently used first. */
  private readonly cursors = new Set<MergedCursor>()
  private bytes = 0
  private isTrimming = false
  /** The mark and the time of publishing of the latest live message of each tenant and topic, while there are cursors. */
  private notes = new Map<string, Moment>()
  private olderNotes = new Map<string, Moment>()
  private quietTicks = idleTicksMax

  used(cursor: MergedCursor, bytes: number): void {
    this.bytes += bytes
    if (bytes < 0) return
    this.quietTicks = 0
    cursor.idleTicks = 0
    this.cursors.delete(cursor)
    this.cursors.add(cursor)
    if (this.bytes <= bytesMax || this.isTrimming) return
    this.isTrimming = true
    for (const other of [...this.cursors]) if (other !== cursor && this.bytes > bytesMax / 2) other.dropPages()
    this.isTrimming = false
  }

  released(cursor: MergedCursor): void {
    this.cursors.delete(cursor)
  }

  noteLive(tenant: string, { publishedAtMs, topic }: Message): void {
    this.mark++
    if (this.quietTicks >= idleTicksMax) return
    if (this.notes.size >= notesMax) {
      // A page that was read before a forgotten note could be out of date.
      if (this.olderNotes.size > 0) for (const cursor of [...this.cursors]) cursor.dropPages()
      this.olderNotes = this.notes
      this.notes = new Map()
    }
    this.notes.set(`${tenant}\0${topic}`, { mark: this.mark, atMs: publishedAtMs })
  }

  isSuperseded(tenant: string, { publishedAtMs, topic }: Message, since: Moment): boolean {
    if (since.mark === this.mark) return false
    const key = `${tenant}\0${topic}`
    const live = this.notes.get(key) ?? this.olderNotes.get(key)
    if (live === undefined || live.mark <= since.mark) return false
    // A message from before the subscription can arrive late, for another subscriber. The retained one is then still due.
    return live.atMs >= since.atMs || live.atMs > publishedAtMs
  }

  wakeAll(): void {
    for (const cursor of [...this.cursors]) cursor.wake()
  }

  tick(): void {
    if (this.cursors.size === 0 && ++this.quietTicks === idleTicksMax) {
      this.notes = new Map()
      this.olderNotes = new Map()
    }
    for (const cursor of [...this.cursors]) {
      cursor.idleTicks++
      cursor.resume()
      if (cursor.isWaiting && ++cursor.waitTicks >= waitTicksMax) cursor.wake(true)
      else if (!cursor.isWaiting && cursor.idleTicks >= idleTicksMax) cursor.dropPages()
    }
  }
}
