/**
 * The queues of a virtual host that are being opened, and the requests and stored bindings that wait for them.
 *
 * Invariants
 * - A waiting binding is applied only if it has not been deleted or replaced since it began to wait.
 * - If a stored queue fails to open, its bindings wait for the next attempt. They are still stored, so the deletion of their exchange must find them.
 */
import { type Binding, bindingKey } from "../exchanges/Binding.js"
import type { Done } from "../exchanges/HostPorts.js"
import type { HostedQueue } from "../exchanges/Topology.js"

interface WaitingBinding {
  readonly binding: Binding
}

export class OpeningQueues {
  private readonly waitersByName = new Map<string, Array<Done<HostedQueue>>>()
  /** The latest version of each waiting binding, by its exchange and then by `bindingKey`. No inner map is empty. */
  private readonly bindingsBySource = new Map<string, Map<string, WaitingBinding>>()
  /** The stored queues that have failed to open, each with its waiting bindings by `bindingKey`. */
  private readonly bindingsByFailedQueue = new Map<string, Map<string, Binding>>()

  begin(name: string, done: Done<HostedQueue>): void {
    this.waitersByName.set(name, [done])
  }

  /** Returns the waiters in their order. The caller must call each of them. */
  end(name: string): ReadonlyArray<Done<HostedQueue>> {
    const waiters = this.waitersByName.get(name) ?? []
    this.waitersByName.delete(name)
    return waiters
  }

  /** A stored queue has failed to open. */
  fail(name: string): void {
    this.bindingsByFailedQueue.set(name, new Map())
  }

  /** Lets the binding wait if its queue has failed to open. */
  holdIfFailed(binding: Binding): void {
    if (binding.destinationKind !== "queue") return
    const held = this.bindingsByFailedQueue.get(binding.destination)
    held?.set(this.remember({ binding }), binding)
  }

  /** Forgets that the queue has failed to open. Returns its bindings, which no longer wait. */
  release(name: string): ReadonlyArray<Binding> {
    const held = [...(this.bindingsByFailedQueue.get(name) ?? [])]
    this.bindingsByFailedQueue.delete(name)
    return held.flatMap(([key, binding]) => (this.forget(binding.source, key) ? [binding] : []))
  }

  /** Whether the queue is being opened. If it is, `again` is called when that has succeeded or failed. */
  defers(name: string, again: () => void): boolean {
    return this.waitersByName.get(name)?.push(again) !== undefined
  }

  /** Does the same for the queue of a new binding. If the binding is cancelled or replaced meanwhile, `skipped` is called instead. */
  defersBinding(binding: Binding, again: () => void, skipped: () => void): boolean {
    if (binding.destinationKind !== "queue" || !this.waitersByName.has(binding.destination)) return false
    const { destination, source } = binding
    const waiting = { binding }
    const key = this.remember(waiting)
    return this.defers(destination, () => {
      if (this.bindingsBySource.get(source)?.get(key) !== waiting) return skipped()
      this.forget(source, key)
      again()
    })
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
    const bindings = this.bindingsBySource.get(source) ?? new Map<string, WaitingBinding>()
    this.bindingsBySource.set(source, bindings.set(key, waiting))
    return key
  }

  private forget(source: string, key: string): boolean {
    const bindings = this.bindingsBySource.get(source)
    if (bindings?.delete(key) !== true) return false
    if (bindings.size === 0) this.bindingsBySource.delete(source)
    return true
  }
}
