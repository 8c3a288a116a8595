/**
 * The consumers of a session whose queues do not need their new credit yet. Such credit usually leaves in the frame of the consumer's next
 * settlement. Otherwise one timer sends it for all consumers.
 */
import type { Time } from "@effectmq/runtime/clock/Time"

/** A planned move waits for the reports of taken deliveries, so this must stay well below its patience. */
const waitMsMax = 50

export interface Creditor {
  giveLateCredit(): void
}

export class LateCredits {
  private readonly creditors = new Set<Creditor>()
  private stopTimer: (() => void) | undefined

  constructor(private readonly time: Pick<Time, "after">) {}

  add(creditor: Creditor): void {
    if (this.creditors.size === 0) this.stopTimer = this.time.after(waitMsMax, this.giveAll)
    this.creditors.add(creditor)
  }

  /** Gives the consumer's credit now, if it has waited. */
  give(creditor: Creditor): void {
    if (!this.creditors.delete(creditor)) return
    if (this.creditors.size === 0) this.stopTimer?.()
    creditor.giveLateCredit()
  }

  private readonly giveAll = (): void => {
    for (const creditor of this.creditors) this.give(creditor)
  }
}
