/**
 * What publishers are told at the end of a turn, without an object for each. A refusal here is by a rule of the queue: a store that fails
 * tells its publishers itself.
 */
import type { Publisher } from "../Queue.js"
import type { Turns } from "../scheduling/Turns.js"

/** The receipts for the messages that arrive during a conditional deletion. */
interface Withheld {
  readonly answers: Array<() => void>
  outcome?: "kept" | "deleted"
}

const awaitingOutcome = (withheld: Withheld, publisher: Publisher): Publisher => ({
  settled: (tag, accepted, isByRule) => {
    const answer = () =>
      withheld.outcome === "kept" ? publisher.settled(tag, accepted, isByRule) : publisher.settled(tag, false)
    if (withheld.outcome === undefined) withheld.answers.push(answer)
    else answer()
  }
})

export class Receipts {
  private publishers: Array<Publisher> = []
  private tags: Array<number> = []
  private accepted: Array<boolean> = []
  private withheld: Withheld | undefined

  /** Returns the publisher itself, unless receipts are being withheld. */
  recipientFor(publisher: Publisher | undefined): Publisher | undefined {
    return this.withheld === undefined || publisher === undefined ? publisher : awaitingOutcome(this.withheld, publisher)
  }

  withhold(): void {
    this.withheld ??= { answers: [] }
  }

  /** Sends the withheld receipts at the end of the tick. A deleted queue refuses those messages, and all that still reach it. */
  release(outcome: "kept" | "deleted", turns: Turns): void {
    const { withheld } = this
    if (withheld === undefined || withheld.outcome !== undefined) return
    withheld.outcome = outcome
    if (outcome === "kept") this.withheld = undefined
    turns.add({
      takeTurn: () => {
        for (const answer of withheld.answers.splice(0)) answer()
      }
    })
  }

  add(publisher: Publisher | undefined, tag: number, accepted: boolean): void {
    if (publisher === undefined) return
    this.publishers.push(publisher)
    this.tags.push(tag)
    this.accepted.push(accepted)
  }

  send(): void {
    const { publishers, tags, accepted } = this
    if (publishers.length === 0) return
    this.publishers = []
    this.tags = []
    this.accepted = []
    for (let index = 0; index < publishers.length; index++) {
      ;(publishers[index] as Publisher).settled(tags[index] as number, accepted[index] as boolean, !accepted[index])
    }
  }
}
