/**
 * Nodes and commands before 0.9.0 require the counts of every queue, and such a node would pass a missing count on as null.
 * While one is registered, an answer that would lack counts is refused.
 */
import { clusterHas } from "@effectmq/schemas/Features"
import { AdminError } from "@effectmq/admin/http/AdminRequest"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import type { HostedQueue } from "../topology/Topology.js"
import { hasCounts } from "../queue/knownCounts.js"

export const checkCountsReadable = (host: { readonly isRestoring: boolean }, queues: Iterable<HostedQueue>) =>
  Effect.gen(function* () {
    if (clusterHas((yield* Metadata).image(), "optional-counts")) return
    for (const { queue } of queues) {
      if (!host.isRestoring && hasCounts(queue)) continue
      const message = `the queue ${queue.name} is unavailable: try again later`
      return yield* new AdminError({ status: 503, error: "NodeUnavailable", message })
    }
  })
