/**
 * An exchange that remembers messages gives a new binding its latest ones.
 */
import type { Binding } from "../exchanges/Binding.js"
import type { Router } from "../routing/Router.js"
import type { Topology } from "./Topology.js"

export const giveRecent = (topology: Topology, router: Router, binding: Binding): void => {
  const { destination, destinationKind, source } = binding
  const recent = topology.exchange(source)?.matcher.recent?.()
  if (recent === undefined) return
  const exchange = destinationKind === "exchange" ? topology.exchange(destination) : undefined
  const queue = destinationKind === "queue" ? topology.queue(destination) : undefined
  if (exchange !== undefined) router.replayHistory(binding, exchange, recent)
  else if (queue !== undefined) for (const message of recent) router.replayTo(queue, message)
}
