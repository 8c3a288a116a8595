/**
 * A stored queue or exchange can arrive while an earlier object of its name still has very many bindings. That object is either being
 * removed, or is a transient exchange that has to be replaced. Those bindings are handled in steps before the change is applied.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import type { DefinitionChange } from "../topology/Definition.js"
import { type ExchangeHost, type ExchangePorts, replacedBy, replaceExchange } from "./putExchange.js"
import type { Removals } from "../topology/Removals.js"

/** Returns a job that has not begun, or undefined if the change can be applied at once. The caller asks again when the job has ended. */
export const takeName = (
  host: ExchangeHost,
  removals: Removals,
  ports: ExchangePorts,
  { change, definition }: DefinitionChange
): Iterable<void> | undefined => {
  if (change !== "put" || (definition.kind !== "queue" && definition.kind !== "exchange")) return undefined
  const { name } = definition.kind === "queue" ? definition.queue : definition.exchange
  if (host.topology.bindingCountOf(definition.kind, name) <= thresholds.bindingsAtOnce) return undefined
  if (removals.isReserved(definition.kind, name)) return removals.finishInSteps(definition.kind, name)
  if (definition.kind === "queue") return undefined
  const known = replacedBy(host.topology, definition.exchange, ports)
  return known && replaceExchange(host, known, definition.exchange, ports)
}
