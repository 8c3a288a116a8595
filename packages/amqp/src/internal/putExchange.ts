/**
 * Adds an exchange to a topology, unless it is there already.
 *
 * A durable exchange can be stored while a transient one is being declared under its name. The stored exchange then replaces the transient
 * one, as a restart would. An exchange holds no messages, so it need not wait for the name as a stored queue does.
 */
import type { Policy } from "../exchanges/Definitions.js"
import type { ExchangeDeclaration } from "../exchanges/Exchange.js"
import type { HostPorts } from "../exchanges/HostPorts.js"
import type { Topology } from "../exchanges/Topology.js"
import { followPolicy } from "./PolicyPass.js"

const isSameType = (left: ExchangeDeclaration, right: ExchangeDeclaration): boolean =>
  left.type === right.type && left.arguments.get("x-delayed-type")?.value === right.arguments.get("x-delayed-type")?.value

export const putExchange = (
  topology: Topology,
  exchange: ExchangeDeclaration,
  policies: ReadonlyArray<Policy>,
  { find, onNameConflict }: Pick<HostPorts, "find" | "onNameConflict">
): void => {
  const { name } = exchange
  const known = topology.exchange(name)?.declaration
  if (known === undefined) return followPolicy(topology.addExchange(exchange), policies)
  if (known.durable || !exchange.durable) return
  // A host that is behind can be given an exchange that has been deleted since.
  if (find !== undefined && find({ kind: "exchange", exchange }) === undefined) return
  const bindings = topology.removeExchange(name)
  followPolicy(topology.addExchange(exchange), policies)
  // The clients of the transient exchange keep their bindings, unless another type would give the keys another meaning.
  const keepsOutgoing = isSameType(known, exchange)
  for (const binding of bindings) if (keepsOutgoing || binding.source !== name) topology.bind(binding)
  onNameConflict?.("exchange", name)
}
