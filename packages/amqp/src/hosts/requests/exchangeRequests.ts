/**
 * Declares and deletes exchanges.
 */
import { checkExchange, type Exchange, type ExchangeDeclaration } from "../../exchanges/Exchange.js"
import { checkSameExchange } from "../../topology/Equivalence.js"
import { exchangeInUse } from "../../topology/exchangeInUse.js"
import { type Done, UnknownOutcome } from "../HostPorts.js"
import type { RequestParts } from "./RequestParts.js"
import { unlessEnding } from "./unlessEnding.js"

export const declareExchange = (parts: RequestParts, declaration: ExchangeDeclaration, done: Done): void => {
  const { deletions, host, ports, removals } = parts
  const again = () => host.declareExchange(declaration, done)
  if (deletions.defers("exchange", declaration.name, done, again)) return
  const known = host.topology.exchange(declaration.name)
  if (known !== undefined) {
    // The exchange survives if any of its queues does, so it is enough to ask one of them at a time.
    const [binding] = known.declaration.autoDelete ? known.bindingsByKey.values() : []
    if (binding !== undefined && removals.defers(binding.destinationKind, binding.destination, done, again)) return
    const bound = binding?.destinationKind === "queue" ? host.topology.queuesByName.get(binding.destination) : undefined
    return unlessEnding(parts, bound, done, again, () => {
      if (known.isDeleted || deletions.isPending("exchange", known.name)) return again()
      checkSameExchange(host.name, known.declaration, declaration)
      done(undefined)
    })
  }
  checkExchange(declaration)
  host.topology.checkRoom("exchange", declaration.arguments, declaration.durable)
  if (!declaration.durable) return parts.put({ kind: "exchange", exchange: { ...declaration, id: -host.epoch } }, done)
  const definition = { kind: "exchange", exchange: declaration } as const
  ports.keep([{ change: "put", definition }], (error) => (error ? done(error) : host.applyStored(definition, done)))
}

export const endExchange = (parts: RequestParts, exchange: Exchange, ifUnused: boolean, done: Done): void => {
  const { deletions, host, ports, removals } = parts
  const { declaration, name } = exchange
  if (exchange.isDeleted) return done(undefined)
  if (deletions.defers("exchange", name, done, () => endExchange(parts, exchange, ifUnused, done))) return
  if (ifUnused && (deletions.isUsed(exchange) || ports.awaitsBindings(declaration))) throw exchangeInUse(host.name, name)
  const stored: Done = (error) => {
    if (error instanceof UnknownOutcome && ifUnused) error.withdraw(() => {})
    if (error === undefined && !exchange.isDeleted) removals.remove("exchange", name)
    removals.whenFree("exchange", name, () => done(error))
  }
  if (declaration.durable) deletions.store(exchange, stored, ifUnused)
  else stored(undefined)
}
