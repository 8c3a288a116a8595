/**
 * Starts the event exchange of a node. This module is loaded only where `amqp.events.enabled` is set.
 */
import { hostOfTenant } from "@effectmq/schemas/VirtualHostName"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import type { NodeHosts } from "../cluster/NodeHosts.js"
import { type EventPorts, EventPublisher } from "./EventPublisher.js"
import { publishMetadataEvents } from "./metadataEvents.js"

export interface EventOptions extends Pick<EventPorts, "nodeId" | "nodeName" | "blockedBy" | "waitingMax"> {
  /** The tenant of the virtual host `/`. */
  readonly tenant: string
}

/** The virtual hosts need the publisher when they are opened, so they are attached afterwards. */
export const startEvents = ({ tenant, ...ports }: EventOptions) =>
  Effect.gen(function* () {
    let attached: NodeHosts | undefined
    const host = Effect.suspend(() => attached?.reach(tenant) ?? Effect.succeed(undefined))
    const events = new EventPublisher({ ...ports, host, run: yield* FiberSet.makeRuntime<never>() })
    const attach = (hosts: NodeHosts) => {
      attached = hosts
      const stop = hosts.onMetadataChange((delta) => {
        if (hosts.home(tenant).is === "here") publishMetadataEvents(delta, events, (one) => hostOfTenant(one, tenant))
      })
      return Effect.addFinalizer(() => Effect.sync(stop))
    }
    return { events, attach }
  })
