/**
 * The deletion of a tenant whose AMQP objects all go with one event.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import { apply } from "@effectmq/metadata/core/image/apply"
import { deltaOf } from "@effectmq/metadata/core/image/Delta"
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import { touchedKeys } from "@effectmq/metadata/core/image/touchedKeys"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { emptyTable } from "../src/codec/FieldTable.js"
import type { Definition } from "../src/topology/Definition.js"
import { VirtualHost } from "../src/hosts/VirtualHost.js"
import { publishMetadataEvents } from "../src/events/metadataEvents.js"
import { largeChangeOf } from "../src/metadata/largeChange.js"
import { fromStored, toStored } from "../src/MetadataDefinitions.js"
import { hostPorts } from "./hostPorts.js"

const exchangeOf = (name: string, durable = true): Definition => ({
  kind: "exchange",
  exchange: { name, type: "direct", durable, autoDelete: false, internal: false, arguments: emptyTable }
})

const policy: Definition = {
  kind: "policy",
  policy: { name: "all", pattern: "", appliesTo: "queues", priority: 0, definition: emptyTable }
}

it("reads only the policies of a large deleted tenant in the turn of its deletion", async () => {
  const tenantWith = (tenant: string, definitions: ReadonlyArray<Definition>): Array<MetadataEvent> => [
    { _tag: "TenantCreated", tenant, quota: {}, createdAtMs: 1 },
    ...definitions.map((one): MetadataEvent => ({ _tag: "AmqpPut", tenant, definition: toStored(one) }))
  ]
  const exchanges = Array.from({ length: thresholds.definitionsAtOnce }, (_, at) => exchangeOf(`x${at}`))
  const created = [...tenantWith("large", [policy, ...exchanges]), ...tenantWith("other", [policy])]
  const before = created.reduce((image, event) => apply(image, event, 1), emptyImage)
  const deletion: MetadataEvent = { _tag: "TenantDeleted", tenant: "large", withContents: true }
  const walks = vi.spyOn(before.amqpByKey, "withPrefix")
  const delta = { ...deltaOf(before, apply(before, deletion, 2), touchedKeys([deletion])), events: [deletion] }

  const change = largeChangeOf(delta, fromStored)
  expect([change?.mayChange("large"), change?.mayChange("other")]).toEqual([true, false])
  const publish = vi.fn()
  publishMetadataEvents(delta, { publish, connectionName: () => "" }, (tenant) => tenant)
  expect(publish.mock.calls).toMatchObject([
    ["policy.cleared", { name: "all", vhost: "large" }],
    ["vhost.deleted", { name: "large" }]
  ])
  expect(walks.mock.calls).toEqual([["large/policy/"], ["other/policy/"]])

  const changes = change && (await Effect.runPromise(change.changesOf("large")))
  expect([...(changes ?? [])]).toHaveLength(exchanges.length + 1)
})

it("clears the transient exchanges of a virtual host without reading the durable ones", () => {
  const host = new VirtualHost("large", hostPorts())
  for (const definition of [exchangeOf("stored"), exchangeOf("transient", false)]) host.apply({ change: "put", definition })
  const { topology } = host
  const walks = vi.spyOn(topology.exchangesByName, "values")
  host.clear()
  expect(walks).not.toHaveBeenCalled()
  expect([topology.exchange("stored")?.name, topology.exchange("transient")]).toEqual(["stored", undefined])
  expect(topology.transientExchanges.size).toBe(0)
})
