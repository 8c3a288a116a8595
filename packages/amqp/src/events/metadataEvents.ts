/**
 * The events of virtual hosts, users, policies and parameters, from a change of the metadata. One node of the cluster publishes them.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import type { Delta } from "@effectmq/metadata/core/image/Delta"
import { nameKey } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { AmqpDefinition } from "@effectmq/schemas/metadata/AmqpDefinition"
import { amqpLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import { amqpLimits, amqpParameters } from "@effectmq/schemas/metadata/AmqpLimits"
import { connectors } from "@effectmq/schemas/metadata/Connector"
import { samePassword } from "@effectmq/security/passwords/core/LoginProof"
import { tableToJson } from "../codec/JsonTable.js"
import { fromStored } from "../MetadataDefinitions.js"
import type { EventSink } from "../hosts/EventSink.js"

type VhostOf = (tenant: string) => string

const userPrefix = "user/"

/** RabbitMQ's users are those of the tenant `default`. */
const userEvents = (delta: Delta, events: EventSink): void => {
  const { added, changed, removed } = delta.users
  for (const { name, tenant } of added.values()) if (tenant === defaultTenant) events.publish("user.created", { name })
  for (const { name, tenant } of removed.values()) if (tenant === defaultTenant) events.publish("user.deleted", { name })
  for (const { after, before } of changed.values()) {
    if (after.tenant === defaultTenant && !samePassword(before, after))
      events.publish("user.password.changed", { name: after.name })
  }
  for (const { after, name } of Definitions.changesOf(delta, amqpLabels)) {
    if (name.startsWith(userPrefix))
      events.publish("user.tags.set", { name: name.slice(userPrefix.length), tags: after?.value.tags ?? [] })
  }
}

/** Yields the removed policies without reading the other removed entries, of which a deleted tenant can have a million. */
function* removedPolicies({ amqp, before }: Delta): Generator<readonly [string, AmqpDefinition]> {
  for (const tenant of before.tenantsById.keys())
    for (const entry of before.amqpByKey.withPrefix(nameKey(tenant, "policy/"))) if (amqp.removed.has(entry[0])) yield entry
}

const policyEvents = (delta: Delta, events: EventSink, vhostOf: VhostOf): void => {
  const { amqp } = delta
  const publish = (change: "set" | "cleared", key: string, stored: AmqpDefinition): void => {
    const definition = stored.kind === "policy" ? fromStored(stored) : undefined
    if (definition?.kind !== "policy") return
    const { appliesTo, definition: table, name, pattern, priority } = definition.policy
    const vhost = vhostOf(key.slice(0, key.indexOf("/")))
    events.publish(`policy.${change}`, { name, vhost, pattern, priority, "apply-to": appliesTo, definition: tableToJson(table) })
  }
  for (const [key, stored] of amqp.added) publish("set", key, stored)
  for (const [key, { after }] of amqp.changed) publish("set", key, after)
  const removed = amqp.removed.size > thresholds.definitionsAtOnce ? removedPolicies(delta) : amqp.removed
  for (const [key, stored] of removed) publish("cleared", key, stored)
}

/** Values are left out, because they may hold passwords. */
const parameterEvents = (delta: Delta, events: EventSink, vhostOf: VhostOf): void => {
  const changeTo = (after: unknown) => (after === undefined ? "cleared" : "set")
  for (const { after, name } of Definitions.changesOf(delta, amqpParameters))
    events.publish(`parameter.${changeTo(after)}`, { component: "global", name })
  for (const { after, before, name, tenant } of Definitions.changesOf(delta, connectors)) {
    const { options, parameter } = (after ?? before)?.value ?? {}
    if (options?.type !== "shovel") continue
    const vhost = vhostOf(parameter?.tenant ?? tenant)
    events.publish(`parameter.${changeTo(after)}`, { component: "shovel", name: parameter?.name ?? name, vhost })
  }
  for (const { after, name, tenant } of Definitions.changesOf(delta, amqpLimits)) {
    const { channelsMax, connectionsMax, queuesMax } = after?.value ?? {}
    const limits = { name: "limits", "max-queues": queuesMax, "max-connections": connectionsMax, "max-channels": channelsMax }
    if (name.startsWith(userPrefix))
      events.publish(`user.limits.${changeTo(after)}`, { ...limits, username: name.slice(userPrefix.length) })
    else events.publish(`vhost.limits.${changeTo(after)}`, { ...limits, vhost: vhostOf(tenant) })
  }
}

export const publishMetadataEvents = (delta: Delta, events: EventSink, vhostOf: VhostOf): void => {
  for (const tenant of delta.tenants.added.keys()) events.publish("vhost.created", { name: vhostOf(tenant) })
  userEvents(delta, events)
  policyEvents(delta, events, vhostOf)
  parameterEvents(delta, events, vhostOf)
  for (const tenant of delta.tenants.removed.keys()) events.publish("vhost.deleted", { name: vhostOf(tenant) })
}
