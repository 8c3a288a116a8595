/**
 * An exchange that remembers messages gives a new binding its latest ones.
 */
import type { Binding } from "../exchanges/Binding.js"
import type { Router } from "../exchanges/Router.js"
import type { Topology } from "../exchanges/Topology.js"

export const giveRecent = (topology: Topology, router: Router, { destination, destinationKind, source }: Binding): void => {
  const recent = topology.exchange(source)?.matcher.recent?.() ?? []
  const exchange = destinationKind === "exchange" ? topology.exchange(destination) : undefined
  const queue = destinationKind === "queue" ? topology.queue(destination) : undefined
  for (const message of recent) {
    if (exchange !== undefined) router.replay(exchange, message)
    else if (queue !== undefined) router.replayTo(queue, message)
  }
}
