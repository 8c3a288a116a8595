/**
 * Due messages whose publisher seems to have lost its right. Old metadata would make a new user or a new right look revoked, so the messages
 * wait here until this node's metadata have caught up.
 *
 * Invariant: a publisher's later messages wait behind its first refused one, so that none overtakes it.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { LargeSet } from "../collections/LargeSet.js"

export interface DoubtedMessagesParts<Entry> {
  readonly time: Pick<Time, "after">
  isRunning(): boolean
  /** Brings the metadata up to date. */
  catchUp(done: (isCurrent: boolean) => void): void
  startJob(job: Iterator<void>): void
  /** Tries the message again. If `isCurrent` is true, a refusal is final. */
  publish(entry: Entry, isCurrent: boolean): void
}

const retryMs = 1000

export class DoubtedMessages<Entry> {
  private entries: Array<Entry> = []
  private publishers = new LargeSet<string>()
  private isCatchingUp = false

  constructor(private readonly parts: DoubtedMessagesParts<Entry>) {}

  has(publisher: string): boolean {
    return this.publishers.has(publisher)
  }

  add(publisher: string, entry: Entry): void {
    this.publishers.add(publisher)
    this.entries.push(entry)
  }

  /** Begins to catch up if any message waits. */
  resolve(): void {
    const { parts } = this
    // Messages that fall due during the call need another one.
    const coveredCount = this.entries.length
    if (this.isCatchingUp || coveredCount === 0 || !parts.isRunning()) return
    this.isCatchingUp = true
    parts.catchUp((isCurrent) => {
      if (isCurrent) parts.startJob(this.publishAll(coveredCount))
      else parts.time.after(retryMs, () => this.endCatchUp())
    })
  }

  private *publishAll(coveredCount: number): Generator<void> {
    const { entries } = this
    this.entries = []
    this.publishers = new LargeSet()
    for (const [at, entry] of entries.entries()) yield this.parts.publish(entry, at < coveredCount)
    this.endCatchUp()
  }

  private endCatchUp(): void {
    this.isCatchingUp = false
    this.resolve()
  }
}
