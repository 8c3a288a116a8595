/**
 * The queues of a virtual host that are being opened, and the requests and stored bindings that wait for them.
 *
 * Invariant: a waiting binding is applied only if it has not been deleted or replaced since it began to wait.
 */
import { type Binding, bindingKey } from "../exchanges/Binding.js"
import type { Done } from "../exchanges/HostPorts.js"
import type { HostedQueue } from "../exchanges/Topology.js"

export class OpeningQueues {
  private readonly waitersByName = new Map<string, Array<Done<HostedQueue>>>()
  /** The latest waiter of each waiting binding, by `bindingKey`. */
  private readonly waiterByBinding = new Map<string, () => void>()

  begin(name: string, done: Done<HostedQueue>): void {
    this.waitersByName.set(name, [done])
  }

  /** Returns the waiters in their order. The caller must call each of them. */
  end(name: string): ReadonlyArray<Done<HostedQueue>> {
    const waiters = this.waitersByName.get(name) ?? []
    this.waitersByName.delete(name)
    return waiters
  }

  /** Whether the queue is being opened. If it is, `again` is called when that has succeeded or failed. */
  defers(name: string, again: () => void): boolean {
    return this.waitersByName.get(name)?.push(again) !== undefined
  }

  /** Does the same for the queue of a new binding. If the binding is cancelled or replaced meanwhile, `skipped` is called instead. */
  defersBinding(binding: Binding, again: () => void, skipped: () => void): boolean {
    if (binding.destinationKind !== "queue" || !this.waitersByName.has(binding.destination)) return false
    const key = bindingKey(binding)
    const waiter = (): void => {
      if (this.waiterByBinding.get(key) !== waiter) return skipped()
      this.waiterByBinding.delete(key)
      again()
    }
    this.waiterByBinding.set(key, waiter)
    return this.defers(binding.destination, waiter)
  }

  isWaiting(binding: Binding): boolean {
    return this.waiterByBinding.size > 0 && this.waiterByBinding.has(bindingKey(binding))
  }

  cancel(binding: Binding): void {
    if (this.waiterByBinding.size > 0) this.waiterByBinding.delete(bindingKey(binding))
  }
}
