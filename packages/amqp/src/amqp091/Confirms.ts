/**
 * Publisher confirms of one channel: which messages their queues have, told in as few frames as can be.
 *
 * Messages are numbered from 1. What is settled in one turn is told at its end: one ack with `multiple` for all up to the first that is
 * still open, single ones beyond it. So a basic.return, which is written at once, always comes before the ack of its message.
 */
import type { Publisher } from "@effectmq/queues/Queue"

const open = 0
const accepted = 1
const refused = 2
const told = 3

export interface ConfirmOutput {
  ack(tag: number, multiple: boolean): void
  nack(tag: number, multiple: boolean): void
  /** Calls `flush` at the end of this turn. */
  schedule(): void
}

export class Confirms implements Publisher {
  private last = 0
  /** State of the message `base + index`. */
  private states: Array<number> = []
  private base = 1
  private head = 0
  private isScheduled = false
  /** Settled out of order in this turn. */
  private beyond: Array<number> = []

  constructor(
    private readonly output: ConfirmOutput,
    private readonly counters = { confirmedMessages: 0 }
  ) {}

  /** Whether a message has not been confirmed or refused yet. */
  get hasOpen(): boolean {
    return this.head < this.states.length
  }

  /** The number of the next message. */
  next(): number {
    this.states.push(open)
    return ++this.last
  }

  settled(tag: number, isAccepted: boolean): void {
    const at = tag - this.base
    this.states[at] = isAccepted ? accepted : refused
    if (isAccepted) this.counters.confirmedMessages++
    if (at !== this.head) this.beyond.push(tag)
    if (this.isScheduled) return
    this.isScheduled = true
    this.output.schedule()
  }

  flush(): void {
    this.isScheduled = false
    const { states } = this
    const { length } = states
    while (this.head < length) {
      const state = states[this.head] as number
      if (state === open) break
      let until = this.head + 1
      let lastAt = this.head
      let count = 1
      // Those told already may stand between: `multiple` passes over them.
      while (until < length && (states[until] === state || states[until] === told)) {
        if (states[until] === state) {
          lastAt = until
          count++
        }
        until++
      }
      this.head = until
      if (state !== told) this.tell(state, this.base + lastAt, count > 1)
    }
    if (this.beyond.length > 0) this.tellBeyond()
    if (this.head === states.length || this.head > 4096) {
      this.base += this.head
      states.splice(0, this.head)
      this.head = 0
    }
  }

  private tellBeyond(): void {
    for (const tag of this.beyond) {
      const at = tag - this.base
      const state = this.states[at] as number
      if (at < this.head || state === told) continue
      this.states[at] = told
      this.tell(state, tag, false)
    }
    this.beyond = []
  }

  private tell(state: number, tag: number, multiple: boolean): void {
    if (state === accepted) this.output.ack(tag, multiple)
    else this.output.nack(tag, multiple)
  }
}
