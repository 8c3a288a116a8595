/**
 * The queues of a virtual host that are being opened, and the requests and stored bindings that wait for them.
 *
 * Invariants
 * - A waiting binding is applied only if it has not been deleted or replaced since it began to wait.
 * - If a stored queue fails to open, its bindings wait for the next attempt. They are still stored, so the deletion of their exchange must find them.
 * - When it opens at last, it gets them in steps, and counts as being opened until it has them all.
 * - A stored queue whose name a transient queue holds is blocked. It counts as failed, and its next attempt begins when that queue has
 *   ended and its bindings are gone. An earlier attempt would have to remove them all in one turn. The steps of that removal can
 *   outlast the virtual host, which then makes no attempt.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { finishAtOnce, runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { AmqpError } from "../codec/ReplyCode.js"
import { type Binding, bindingKey } from "../exchanges/Binding.js"
import type { QueueDefinition } from "../topology/Definition.js"
import type { Done, HostPorts } from "./HostPorts.js"
import type { HostedQueue } from "../topology/Topology.js"

interface WaitingBinding {
  readonly binding: Binding
}

export class OpeningQueues {
  private readonly waitersByName = new Map<string, Array<Done<HostedQueue>>>()
  /** The latest version of each waiting binding, by its exchange and then by `bindingKey`. No inner map is empty. */
  private readonly bindingsBySource = new Map<string, Map<string, WaitingBinding>>()
  /** The stored queues that have failed to open, each with its waiting bindings by `bindingKey`. */
  private readonly bindingsByFailedQueue = new Map<string, Map<string, WaitingBinding>>()
  /** The jobs that give such queues their bindings. */
  private readonly jobsByName = new Map<string, Iterator<void>>()
  private readonly blockedByName = new Map<string, QueueDefinition>()

  constructor(private readonly bind: (binding: Binding) => void) {}

  /** The number of queues that are being opened. */
  get size(): number {
    return this.waitersByName.size
  }

  begin(name: string, done: Done<HostedQueue>): void {
    this.waitersByName.set(name, [done])
  }

  /** Ends an attempt, and answers its waiters in their order. `hosted` is undefined if it has failed. */
  end(name: string, hosted: HostedQueue | undefined, isStored: boolean): void {
    const hadFailed = isStored && this.bindingsByFailedQueue.has(name)
    if (hadFailed && hosted !== undefined) {
      const job = this.bindAndAnswer(name, hosted)
      this.jobsByName.set(name, job)
      return runInSteps("amqp.opening-queues", job)
    }
    if (isStored && !hadFailed && hosted === undefined) this.bindingsByFailedQueue.set(name, new LargeMap())
    this.answer(name, hosted)
  }

  /** Lets a stored queue and its bindings wait, because a transient queue has its name. */
  block(definition: QueueDefinition, { onNameConflict }: Pick<HostPorts, "onNameConflict">): void {
    const { name } = definition
    if (!this.blockedByName.has(name)) onNameConflict("queue", name)
    this.blockedByName.set(name, definition)
    if (!this.bindingsByFailedQueue.has(name)) this.bindingsByFailedQueue.set(name, new LargeMap())
  }

  /** Calls `open` if a stored queue has waited for the name. */
  unblock(name: string, open: (definition: QueueDefinition) => void): void {
    const definition = this.blockedByName.get(name)
    this.blockedByName.delete(name)
    if (definition !== undefined) open(definition)
  }

  /** Gives an opened queue its remaining bindings at once. Its deletion needs this, because that must find them all. */
  finish(name: string): void {
    const job = this.jobsByName.get(name)
    if (job !== undefined) finishAtOnce(job)
  }

  private *bindAndAnswer(name: string, hosted: HostedQueue): Generator<void> {
    for (const binding of this.release(name)) yield this.bind(binding)
    this.jobsByName.delete(name)
    this.answer(name, hosted)
  }

  private answer(name: string, hosted: HostedQueue | undefined): void {
    const waiters = this.waitersByName.get(name) ?? []
    this.waitersByName.delete(name)
    const error = hosted === undefined ? new AmqpError("internalError", `queue '${name}' cannot be opened`) : undefined
    for (const waiter of waiters) waiter(error, hosted)
  }

  /** Whether the queue of a stored binding has failed to open. Any queue of that name in the topology is then a transient one. */
  hasFailed({ destination, destinationKind }: Binding): boolean {
    return destinationKind === "queue" && this.bindingsByFailedQueue.has(destination) && !this.jobsByName.has(destination)
  }

  /** Lets a stored binding wait for its queue, which has failed to open. */
  hold(binding: Binding): void {
    const waiting = { binding }
    this.bindingsByFailedQueue.get(binding.destination)?.set(this.remember(waiting), waiting)
  }

  /** Yields the bindings of a queue that has failed to open, and then forgets the failure. Each binding waits until it is yielded. */
  *release(name: string): Generator<Binding> {
    for (const [key, waiting] of this.bindingsByFailedQueue.get(name) ?? []) if (this.take(key, waiting)) yield waiting.binding
    this.bindingsByFailedQueue.delete(name)
    this.blockedByName.delete(name)
  }

  /** Whether the queue is being opened. If it is, `again` is called when that has succeeded or failed. */
  defers(name: string, again: () => void): boolean {
    return this.waitersByName.get(name)?.push(again) !== undefined
  }

  /** Does the same for the queue of a new binding. If the binding is cancelled or replaced meanwhile, `skipped` is called instead. */
  defersBinding(binding: Binding, again: () => void, skipped: () => void): boolean {
    if (binding.destinationKind !== "queue" || !this.waitersByName.has(binding.destination)) return false
    const waiting = { binding }
    const key = this.remember(waiting)
    return this.defers(binding.destination, () => (this.take(key, waiting) ? again() : skipped()))
  }

  /** Returns the waiting binding that equals this one, as it is stored. */
  waiting(binding: Binding): Binding | undefined {
    return this.bindingsBySource.get(binding.source)?.get(bindingKey(binding))?.binding
  }

  hasBindingsFrom(exchange: string): boolean {
    return this.bindingsBySource.has(exchange)
  }

  bindingsFrom(exchange: string): Array<Binding> {
    return Array.from(this.bindingsBySource.get(exchange)?.values() ?? [], ({ binding }) => binding)
  }

  /** Returns whether the binding was waiting. */
  cancel(binding: Binding): boolean {
    if (!this.hasBindingsFrom(binding.source)) return false
    const key = bindingKey(binding)
    this.bindingsByFailedQueue.get(binding.destination)?.delete(key)
    return this.forget(binding.source, key)
  }

  /** Returns the binding's key. */
  private remember(waiting: WaitingBinding): string {
    const { source } = waiting.binding
    const key = bindingKey(waiting.binding)
    const bindings = this.bindingsBySource.get(source) ?? new LargeMap<string, WaitingBinding>()
    this.bindingsBySource.set(source, bindings.set(key, waiting))
    return key
  }

  /** Ends the wait. Returns false if the binding has been cancelled or replaced. */
  private take(key: string, waiting: WaitingBinding): boolean {
    const { source } = waiting.binding
    return this.bindingsBySource.get(source)?.get(key) === waiting && this.forget(source, key)
  }

  private forget(source: string, key: string): boolean {
    const bindings = this.bindingsBySource.get(source)
    if (bindings?.delete(key) !== true) return false
    if (bindings.size === 0) this.bindingsBySource.delete(source)
    return true
  }
}
