/**
 * Adds and removes bindings.
 */
import { guarded } from "../../codec/guarded.js"
import { AmqpError } from "../../codec/ReplyCode.js"
import { type Binding, bindingKey } from "../../exchanges/Binding.js"
import type { Exchange } from "../../exchanges/Exchange.js"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import { boundAgain } from "../../topology/Binders.js"
import type { HostedQueue } from "../../topology/Topology.js"
import { type Done, storedOf } from "../HostPorts.js"
import type { RequestParts } from "./RequestParts.js"

/** An equal binding may be stored with its arguments in another order or width, and so under another key. */
const asKnown = (parts: RequestParts, binding: Binding): Binding => {
  const { host } = parts
  return host.topology.exchange(binding.source)?.bindingsByKey.get(bindingKey(binding)) ?? binding
}

export const bind = (parts: RequestParts, given: Binding, done: Done): void => {
  const { host } = parts
  bindEnds(parts, given, host.exchangeNamed(given.source), host.topology.destinationOf(given), done)
}

/** The caller's rights were checked for these two objects, so a request that has to wait never binds their successors. */
const bindEnds = (
  parts: RequestParts,
  given: Binding,
  from: Exchange,
  to: HostedQueue | Exchange | undefined,
  done: Done
): void => {
  const { deletions, host, ports } = parts
  const { destination, destinationKind, source } = given
  const missing = () => {
    const what = from.isDeleted ? `exchange '${source}'` : `${destinationKind} '${destination}'`
    return new AmqpError("notFound", `no ${what} in vhost '${host.name}'`)
  }
  if (from.isDeleted || to === undefined || to.isDeleted) throw missing()
  const again = () => bindEnds(parts, given, from, to, done)
  if (deletions.defers("exchange", source, done, again)) return
  if (deletions.defers(destinationKind, destination, done, again)) return
  const known = asKnown(parts, given)
  const binding = known === given ? given : boundAgain(known, given)
  from.matcher.check(binding)
  if (binding === given) host.topology.checkRoom("binding", binding.arguments, host.topology.isDurable(binding))
  const { binders, whenRouted } = ports
  binders?.note(binding)
  const isShared = binding.source === sharedExchange && whenRouted !== undefined
  // The binder waits for the replay, or it could pile up replays without end.
  const isReplayed = destinationKind === "exchange" && from.matcher.recent !== undefined
  const bound: Done = (error) => {
    if (isShared) whenRouted(() => done(error))
    else if (isReplayed) host.router.whenReplayed(() => done(error), binding)
    else done(error)
  }
  const definition = { kind: "binding", binding } as const
  if (!host.topology.isDurable(binding)) return parts.put(definition, bound, false)
  deletions.storeBinding("put", binding, (error) => {
    if (error !== undefined) bound(error)
    else if (from.isDeleted || to.isDeleted) bound(missing())
    else if (storedOf(ports, definition) === undefined) bound(undefined)
    else parts.put(definition, bound)
  })
}

export const unbind = (parts: RequestParts, given: Binding, done: Done): void => {
  const { deletions, host, opening, ports } = parts
  const again = () => guarded(done, () => host.unbind(given, done))
  const waiting = opening.waiting(given)
  if (waiting !== undefined && opening.defers(given.destination, again)) return
  // If a transient queue has taken the name of one that failed to open, the client means the transient queue's binding.
  const held = host.topology.destinationOf(given) === undefined ? waiting : undefined
  const binding = held ?? asKnown(parts, given)
  if (held === undefined && !host.topology.isDurable(binding)) {
    if (host.topology.unbind(binding)) parts.leave([binding])
    return done(undefined)
  }
  const change = { change: "deleted", definition: { kind: "binding", binding } } as const
  const ends = [host.topology.exchange(binding.source), host.topology.destinationOf(binding)]
  deletions.storeBinding("deleted", binding, (error) => {
    const isOutdated = ends.some((end) => end?.isDeleted) || ports.find?.(change.definition) !== undefined
    return error !== undefined || isOutdated ? done(error) : host.apply(change, done)
  })
}
