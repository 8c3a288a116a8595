/**
 * Counts the work of routing and queueing, in the units of `ConnectionBudget`. The count only grows: whoever calls into a virtual host reads it
 * before and after, and charges the difference to its own budget.
 */
import { workUnitsPerTurn } from "@effectmq/network/budgets/ConnectionBudget"

export const workUnits = {
  frame: 4,
  /** Decoding a method. */
  method: 16,
  /** A method that waits for a queue or changes the virtual host. */
  slowMethod: 256,
  /** One message into one queue, with what the queue and its store do for it at the end of the tick. */
  enqueue: 8,
  /** On top of `enqueue`, for a message that goes to the store because memory is full. Such a node spends much time on garbage collection. */
  spill: 24,
  /** On top of `enqueue`, for the first message of a priority in a queue, which creates its lane and the lane's store. */
  newLane: 128,
  settle: 2,
  /** Decoding and rewriting the properties of a message. */
  rewrite: 64
} as const

class Work {
  units = 0
  private tickBegan = 0

  /** Begins work that no connection pays for, such as dead letters. */
  beginTick(): void {
    this.tickBegan = this.units
  }

  get isTickSpent(): boolean {
    return this.units - this.tickBegan >= workUnitsPerTurn
  }

  /** Dead letters get a quarter of a turn, because their publishers' turns and the writes of their queues are in the same tick. */
  get isDeadLetterShareSpent(): boolean {
    return this.units - this.tickBegan >= workUnitsPerTurn / 4
  }
}

export const work = new Work()
