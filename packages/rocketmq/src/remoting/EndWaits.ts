/**
 * Lets pulls wait until their queue has a message. The pulls at one offset share one call to the queue's owner, because the consumer groups
 * that have caught up all wait at its end, and the fibers of thousands of calls would fill a small node.
 *
 * Invariant: a pull learns of a failure, or that there is no message, only from a call that began after it. An older answer could make its offset look invalid.
 */
import { holdWhileWaiting, waitingCallBytes } from "@effectmq/runtime/memory/holdWhileWaiting"
import type { AnswerOf, CallOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import type { Broker } from "../broker/Broker.js"
import { Refusal } from "../core/Refusal.js"

type Poll = Omit<CallOf<"Read">, "bytesMax">
type Ends = AnswerOf<"Read"> | Refusal

interface Waiter {
  readonly untilMs: number
  /** The calls that began before it. */
  readonly earlierCalls: number
  readonly done: (ends: Ends) => void
}

/** All have the same `waitMs`, so their time ends in the order of their arrival. */
class SharedWait {
  private readonly waiters = new Set<Waiter>()
  private calls = 0
  private cancelCall = () => {}
  private readonly uncount: () => void

  constructor(
    private readonly broker: Pick<Broker, "budget" | "consumers" | "run">,
    private readonly poll: Poll,
    private readonly ended: () => void
  ) {
    this.uncount = holdWhileWaiting(broker.budget.of.waitingRequests, waitingCallBytes)
  }

  join(done: Waiter["done"]): () => void {
    const waiter = { untilMs: performance.now() + this.poll.waitMs, earlierCalls: this.calls, done }
    this.waiters.add(waiter)
    if (this.calls === 0) this.call(waiter, this.poll.waitMs)
    return () => {
      if (!this.waiters.delete(waiter) || this.waiters.size > 0) return
      this.end()
      this.cancelCall()
    }
  }

  private call(first: Waiter, waitMs: number): void {
    const number = ++this.calls
    const read = () => this.broker.consumers.Read({ ...this.poll, bytesMax: 0, waitMs })
    const cancel = this.broker.run(read, (ends) => this.answered(first, ends))
    // A call that is answered at once may already have begun the next one.
    if (number === this.calls) this.cancelCall = cancel
  }

  private answered(first: Waiter, ends: Ends): void {
    if (this.waiters.size === 0) return
    const { from } = this.poll
    const isForAll = !(ends instanceof Refusal) && ends.endOffset > from
    const overAtMs =
      ends instanceof Refusal || ends.endOffset !== from ? Number.POSITIVE_INFINITY : Math.max(first.untilMs, performance.now())
    const due: Array<Waiter> = []
    for (const waiter of this.waiters) {
      if (!isForAll && (waiter.earlierCalls === this.calls || waiter.untilMs > overAtMs)) break
      due.push(waiter)
      this.waiters.delete(waiter)
    }
    const [next] = this.waiters
    if (next === undefined) this.end()
    else this.call(next, Math.max(0, Math.ceil(next.untilMs - performance.now())))
    for (const { done } of due) done(ends)
  }

  private end(): void {
    this.uncount()
    this.ended()
  }
}

const waitsByBroker = new WeakMap<object, Map<string, SharedWait>>()

/** Calls `done` with the ends of the queue, once it has a message at `from` or the time is over. Returns a function that cancels the wait. */
export const waitForEnds = (
  broker: Pick<Broker, "budget" | "consumers" | "run">,
  poll: Poll,
  done: (ends: Ends) => void
): (() => void) => {
  const waitsByKey = waitsByBroker.get(broker) ?? new Map<string, SharedWait>()
  waitsByBroker.set(broker, waitsByKey)
  // A call to a former owner does not learn of new messages.
  const key = `${poll.topicId} ${poll.partition} ${poll.from} ${poll.waitMs} ${broker.consumers.epochOf(poll)} ${poll.tenant}`
  const wait = waitsByKey.get(key) ?? new SharedWait(broker, poll, () => waitsByKey.delete(key))
  waitsByKey.set(key, wait)
  return wait.join(done)
}
