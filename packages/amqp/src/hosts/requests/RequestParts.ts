/**
 * The parts of a virtual host that the requests of clients use. A request checks and stores a change, and the virtual host applies it.
 */
import type { Binding } from "../../exchanges/Binding.js"
import type { Exchange, ExchangeDeclaration } from "../../exchanges/Exchange.js"
import type { Router } from "../../routing/Router.js"
import type { Definition, DefinitionChange, QueueDefinition } from "../../topology/Definition.js"
import type { Removals } from "../../topology/Removals.js"
import type { HostedQueue, Topology } from "../../topology/Topology.js"
import type { Deletions } from "../Deletions.js"
import type { Done, HostPorts } from "../HostPorts.js"
import type { OpeningQueues } from "../OpeningQueues.js"

/** A request that has had to wait is repeated through these methods, so that a home's overrides apply again. */
export interface RequestedHost {
  readonly name: string
  readonly epoch: number
  readonly topology: Topology
  readonly router: Pick<Router, "whenReplayed">
  exchangeNamed(name: string): Exchange
  declareExchange(declaration: ExchangeDeclaration, done: Done): void
  declareQueue(definition: QueueDefinition, owner: object | undefined, connection: object, done: Done<HostedQueue>): void
  unbind(binding: Binding, done: Done): void
  apply(change: DefinitionChange, done: Done): void
  applyStored(definition: Definition, done: Done): void
}

export interface RequestParts {
  readonly host: RequestedHost
  readonly ports: HostPorts
  readonly deletions: Deletions
  readonly removals: Removals
  readonly opening: OpeningQueues
  /** Adds the object to the topology. */
  put(definition: Exclude<Definition, { kind: "policy" }>, done: Done, isStored?: boolean): void
  /** These bindings have left the topology. */
  leave(bindings: ReadonlyArray<Binding>): void
  openQueue(definition: QueueDefinition, owner: object | undefined, done: Done<HostedQueue>): void
}
