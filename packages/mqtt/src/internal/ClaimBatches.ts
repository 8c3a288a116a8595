/**
 * Starts the claims of a crowd of clients together. A claim is some ten messages between groups, and each of them alone costs a system
 * call and a wake-up on both sides; those of a batch share them. A client that comes alone does not wait.
 *
 * Invariant: claims start in the order in which they came.
 */
import type { Time } from "@effectmq/messaging/Time"

/** With so many unanswered claims, further ones are gathered. */
const crowd = 2
/** A batch starts when no claim has come for one look, after `looksMax` looks, or when it is full. */
const lookMs = 10
const looksMax = 10
const claimsMax = 128

/** Calls `answered` once. */
type Start = (answered: () => void) => void

export class ClaimBatches {
  private unanswered = 0
  private gathered: Array<Start> = []
  private stopWaiting = () => {}

  constructor(private readonly time: Pick<Time, "after">) {}

  add(start: Start): void {
    const isAlone = this.gathered.length === 0 && this.unanswered < crowd
    this.gathered.push(start)
    if (isAlone || this.gathered.length === claimsMax) this.startAll()
    else if (this.gathered.length === 1) this.wait(1)
  }

  private wait(looks: number): void {
    const before = this.gathered.length
    this.stopWaiting = this.time.after(lookMs, () =>
      this.gathered.length === before || looks === looksMax ? this.startAll() : this.wait(looks + 1)
    )
  }

  private startAll(): void {
    const batch = this.gathered
    this.gathered = []
    this.stopWaiting()
    this.unanswered += batch.length
    for (const start of batch) start(this.answered)
  }

  private readonly answered = (): void => {
    this.unanswered--
  }
}
