/**
 * A queue's arguments can discard messages just as a policy can. So an operator must not declare a queue that a rule denies it with such arguments.
 * The same holds for a queue that is deleted with its last consumer, or that does not survive a restart.
 */
import { AdminCaller } from "@effectmq/admin/AdminCaller"
import { tenant } from "@effectmq/admin/http/AdminRequest"
import { streamTopicOf } from "@effectmq/metadata/core/placement/withStreams"
import * as Effect from "effect/Effect"
import { checkMayDiscard } from "./AmqpRouteRights.js"
import type { QueueDefinition } from "../../topology/Definition.js"
import type { VirtualHost } from "../../hosts/VirtualHost.js"
import { discardingKeys } from "./checkPolicyTargets.js"

/** A caller with a tag is checked as its AMQP client would be instead. Declaring an existing queue changes nothing. */
export const checkQueueLimits = (host: VirtualHost, definition: QueueDefinition) =>
  Effect.gen(function* () {
    const { arguments: table, autoDelete, durable, name } = host.withDefaultType(definition)
    if ((yield* AdminCaller).tag !== undefined || host.topology.queuesByName.has(name)) return
    if (durable && !autoDelete && !discardingKeys.some((key) => table.has(`x-${key}`))) return
    yield* checkMayDiscard(
      yield* tenant,
      "queue",
      name,
      table.get("x-queue-type")?.value === "stream" ? streamTopicOf(name) : undefined
    )
  })
