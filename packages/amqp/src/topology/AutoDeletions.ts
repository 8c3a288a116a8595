/**
 * Deletes an auto-delete exchange when it has lost its last binding. An exchange stays if a stored binding from it has yet to be applied.
 */
import type { Binding } from "../exchanges/Binding.js"
import type { Exchange } from "../exchanges/Exchange.js"
import type { Topology } from "./Topology.js"
import type { RoutingGate } from "../routing/RoutingGate.js"

interface AutoDeletionsHost {
  isUsed(exchange: Exchange): boolean
  awaitsBindings(exchange: Exchange): boolean
  end(exchange: Exchange): void
}

export class AutoDeletions {
  /** Exchanges that have lost a binding and are still to be checked. A chain of auto-delete exchanges is deleted without recursion. */
  private readonly unbound = new Set<string>()
  /** Exchanges that are checked again when the virtual host has caught up. Each waits once, however often a client unbinds it. */
  private readonly postponed = new Set<Exchange>()

  constructor(
    private readonly topology: Topology,
    private readonly gate: RoutingGate,
    private readonly host: AutoDeletionsHost
  ) {}

  /** Checks the sources of bindings that have been removed. */
  check(bindings: ReadonlyArray<Binding>): void {
    const isWalking = this.unbound.size > 0
    for (const { source } of bindings) this.unbound.add(source)
    if (isWalking) return
    for (const name of this.unbound) {
      const exchange = this.topology.exchange(name)
      if (exchange?.declaration.autoDelete === true) this.endIfUnused(exchange)
      this.unbound.delete(name)
    }
  }

  private endIfUnused(exchange: Exchange): void {
    if (exchange.isDeleted || this.host.isUsed(exchange)) return
    if (!this.host.awaitsBindings(exchange)) this.host.end(exchange)
    // The stored bindings may be those of a queue that has just ended. They are never applied, so nothing else would repeat the check.
    else if (this.gate.isBehind) this.postpone(exchange)
  }

  private postpone(exchange: Exchange): void {
    if (this.postponed.has(exchange)) return
    this.postponed.add(exchange)
    this.gate.pass(() => {
      this.postponed.delete(exchange)
      this.endIfUnused(exchange)
    })
  }
}
