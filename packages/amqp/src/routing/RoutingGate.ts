/**
 * Holds messages back while a virtual host applies a large change in steps. Its topology is half applied during that time, so a route may
 * lack queues. The sources of the messages bound what waits here, because they send only a limited number before they are answered.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"

export class RoutingGate {
  isBehind = false
  isStopped = false
  private isDraining = false
  private readonly waiting = new Fifo<() => void>()

  /** Whether a message can be routed now without overtaking one that waits. */
  get isOpen(): boolean {
    return !this.isBehind && !this.isDraining
  }

  /** Whether the virtual host is behind and will still catch up. */
  get isCatchingUp(): boolean {
    return this.isBehind && !this.isStopped
  }

  /** Runs the task when the topology is current, after the tasks that already wait. */
  pass(task: () => void): void {
    if (this.isOpen) task()
    else this.waiting.push(task)
  }

  setBehind(isBehind: boolean): void {
    if (this.isStopped) return
    this.isBehind = isBehind
    if (this.isOpen) runInSteps("amqp.routing-gate", this.drain())
  }

  /** The virtual host gets no more changes. If it is behind, it stays so, and the waiting messages are never confirmed. */
  stop(): void {
    this.isStopped = true
  }

  private *drain(): Generator<void> {
    this.isDraining = true
    try {
      while (!this.isBehind && this.waiting.length > 0) yield this.waiting.shift()?.()
    } finally {
      this.isDraining = false
    }
  }
}
