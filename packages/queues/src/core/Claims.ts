/**
 * The rules of competing consumers, for AMQP's queues and Kafka's share groups alike: who holds a message, until when, and how often it may come back.
 *
 *     ready -> held -> gone: settled, or failed once too often
 *       ^-------'  released, or held for too long
 *
 * Invariants
 * - A message has one holder at a time, and only a held one can be taken back: settling twice has no effect.
 * - No held message is due before `dueMs`.
 */

export const claimState = {
  ready: 0,
  held: 1,
  /** It is on its way to where dead letters go, and stays until it has arrived. */
  dying: 2,
  gone: 3,
  /** It came back, and is not given out again yet. */
  resting: 4
} as const

/** What is known of one message. */
export interface Claim<Holder> {
  state: number
  /** How often it came back because something went wrong. */
  failures: number
  holder: Holder | undefined
  /** Its place in `Claims`, while it is held for a limited time; else -1. */
  timedAt: number
}

export class Claims<Holder, Message extends Claim<Holder>> {
  heldCount = 0
  /** When `overdue` may find something. */
  dueMs = Number.POSITIVE_INFINITY
  private readonly timed: Array<Message> = []
  private readonly dueMsOfTimed: Array<number> = []

  /** `dueMs` undefined: for as long as the holder likes. */
  give(message: Message, holder: Holder | undefined, dueMs: number | undefined): void {
    message.state = claimState.held
    message.holder = holder
    this.heldCount++
    if (dueMs === undefined) return
    message.timedAt = this.timed.push(message) - 1
    this.dueMsOfTimed.push(dueMs)
    if (dueMs < this.dueMs) this.dueMs = dueMs
  }

  /** False where nobody held it. The caller says what becomes of it. */
  takeBack(message: Message): boolean {
    if (message.state !== claimState.held) return false
    message.state = claimState.ready
    this.heldCount--
    const at = message.timedAt
    if (at === -1) return true
    const last = this.timed.pop() as Message
    const lastDueMs = this.dueMsOfTimed.pop() as number
    if (last !== message) {
      this.timed[at] = last
      this.dueMsOfTimed[at] = lastDueMs
      last.timedAt = at
    }
    message.timedAt = -1
    return true
  }

  /** Counts a failure. Answers whether the message may be given out again. */
  fail(message: Message, failuresMax = Number.POSITIVE_INFINITY): boolean {
    return ++message.failures <= failuresMax
  }

  /** Those that are held for too long. The caller takes them back. */
  overdue(nowMs: number): ReadonlyArray<Message> {
    if (nowMs < this.dueMs) return none
    this.dueMs = this.dueMsOfTimed.reduce(
      (least, dueMs) => (dueMs > nowMs ? Math.min(least, dueMs) : least),
      Number.POSITIVE_INFINITY
    )
    return this.timed.filter((_, at) => (this.dueMsOfTimed[at] as number) <= nowMs)
  }

  /** The messages that are held for a limited time, each with the end of that time. */
  *deadlines(): Generator<readonly [Message, number]> {
    for (const [at, message] of this.timed.entries()) yield [message, this.dueMsOfTimed[at] as number]
  }

  /** What these holders have for a limited time. */
  heldBy(holders: ReadonlySet<Holder | undefined>): ReadonlyArray<Message> {
    return this.timed.filter(({ holder }) => holders.has(holder))
  }
}

const none: ReadonlyArray<never> = []
