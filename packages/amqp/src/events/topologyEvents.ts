/**
 * Counts the queues that come and go in a virtual host, and publishes the events of its queues, exchanges and bindings.
 */
import { tableToJson } from "../codec/JsonTable.js"
import type { AmqpCounters } from "../connections/ConnectionContext.js"
import type { Definition, DefinitionChange } from "../topology/Definition.js"
import { typeOf } from "../topology/Equivalence.js"
import type { HostedQueue } from "../topology/Topology.js"
import type { EventSink } from "../hosts/EventSink.js"

const headersOf = (definition: Definition, hosted: HostedQueue | undefined): object => {
  switch (definition.kind) {
    case "queue": {
      const { arguments: given, autoDelete, durable, name } = definition.queue
      const type = `rabbit_${typeOf(definition.queue)}_queue`
      return {
        name,
        type,
        durable,
        auto_delete: autoDelete,
        exclusive: hosted?.owner !== undefined,
        arguments: tableToJson(given)
      }
    }
    case "exchange": {
      const { arguments: given, autoDelete, durable, internal, name, type } = definition.exchange
      return { name, type, durable, auto_delete: autoDelete, internal, arguments: tableToJson(given) }
    }
    case "binding": {
      const { binding } = definition
      return {
        source_name: binding.source,
        source_kind: "exchange",
        destination_name: binding.destination,
        destination_kind: binding.destinationKind,
        routing_key: binding.routingKey,
        arguments: tableToJson(binding.arguments)
      }
    }
    case "policy":
      return { name: definition.policy.name }
  }
}

export const topologyEvents =
  (counters: AmqpCounters, events: EventSink | undefined) =>
  (vhost: string, { change, definition }: DefinitionChange, hosted?: HostedQueue): void => {
    if (definition.kind === "queue") counters[change === "put" ? "queuesCreated" : "queuesDeleted"]++
    events?.publish(`${definition.kind}.${change === "put" ? "created" : "deleted"}`, { ...headersOf(definition, hosted), vhost })
  }
