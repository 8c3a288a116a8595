/**
 * Adds an exchange to a topology, unless it is there already.
 *
 * A durable exchange can be stored while a transient one is being declared under its name. The stored exchange then replaces the transient
 * one, as a restart would. An exchange holds no messages, so it need not wait for the name as a stored queue does.
 */
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import type { Policy } from "../topology/Definition.js"
import type { Exchange, ExchangeDeclaration } from "../exchanges/Exchange.js"
import type { HostPorts } from "./HostPorts.js"
import type { Topology } from "../topology/Topology.js"
import { followPolicy } from "./PolicyPass.js"

export interface ExchangeHost {
  readonly topology: Topology
  readonly policies: ReadonlyArray<Policy>
}

export type ExchangePorts = Pick<HostPorts, "find" | "onNameConflict">

const isSameType = (left: ExchangeDeclaration, right: ExchangeDeclaration): boolean =>
  left.type === right.type && left.arguments.get("x-delayed-type")?.value === right.arguments.get("x-delayed-type")?.value

/** The transient exchange that this one has to replace, if there is one. */
export const replacedBy = (topology: Topology, exchange: ExchangeDeclaration, { find }: ExchangePorts): Exchange | undefined => {
  const known = topology.exchange(exchange.name)
  if (known === undefined || known.declaration.durable || !exchange.durable) return undefined
  // A host that is behind can be given an exchange that has been deleted since.
  return find !== undefined && find({ kind: "exchange", exchange }) === undefined ? undefined : known
}

/**
 * Yields after each binding, and gives up if a client deletes the transient exchange meanwhile.
 *
 * The bindings that stay never leave the topology, so they route throughout. The protocol for mirrors has no message for a replacement.
 * Mirrors are therefore told that those bindings are deleted and added again, and they must not route between two steps.
 */
export function* replaceExchange(
  { policies, topology }: ExchangeHost,
  known: Exchange,
  exchange: ExchangeDeclaration,
  { onNameConflict }: ExchangePorts
): Generator<void> {
  const { name } = exchange
  // The clients of the transient exchange keep their bindings, unless another type would give the keys another meaning.
  const keepsOutgoing = isSameType(known.declaration, exchange)
  for (const binding of topology.eachBindingOf("exchange", name)) {
    if (!keepsOutgoing && binding.source === name) topology.unbind(binding)
    else topology.watcher?.({ change: "deleted", definition: { kind: "binding", binding } })
    yield
    if (known.isDeleted) return
  }
  const successor = topology.replaceExchange(known, exchange, keepsOutgoing)
  followPolicy(successor, policies)
  onNameConflict("exchange", name)
  for (const binding of topology.eachBindingOf("exchange", name)) {
    yield topology.watcher?.({ change: "put", definition: { kind: "binding", binding } })
    if (successor.isDeleted) return
  }
}

export const putExchange = (host: ExchangeHost, exchange: ExchangeDeclaration, ports: ExchangePorts): void => {
  const { policies, topology } = host
  if (topology.exchange(exchange.name) === undefined) return followPolicy(topology.addExchange(exchange), policies)
  const known = replacedBy(topology, exchange, ports)
  if (known !== undefined) finishAtOnce(replaceExchange(host, known, exchange, ports))
}
