/**
 * An interceptor that refuses unsealed payloads on their way to a sealed destination, whichever protocol brings them. While there is no such
 * destination, messages skip it.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { type SealedDestination, sealedDestinations, sealedName } from "@effectmq/schemas/metadata/Sealing"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import { FilterTree } from "./core/FilterTree.js"
import { isSealed } from "./core/isSealed.js"
import * as Interceptor from "./Interceptor.js"

class TenantDestinations {
  private readonly names = new Set<string>()
  private readonly filters = new FilterTree<true>()
  /** Of sealed topics: MQTT messages that match are stored there. */
  private readonly topicFilters = new FilterTree<true>()

  constructor(
    private readonly image: Image,
    tenant: string
  ) {
    for (const { name, value } of Definitions.list(image, sealedDestinations, tenant)) {
      this.names.add(name)
      if (value.target === "filter") this.filters.set(value.name, true)
      const bound = value.target === "topic" ? topicOf(image, tenant, value.name)?.mqttFilter : undefined
      if (bound !== undefined) this.topicFilters.set(bound, true)
    }
  }

  /** Before anything is decoded. */
  mayReach({ destination, protocol, tenant }: Interceptor.MessageSource): boolean {
    if (protocol === "mqtt") return this.hasMqttTopic(destination)
    if (protocol === "amqp" || this.has("topic", destination)) return true
    return this.filters.size > 0 && topicOf(this.image, tenant, destination)?.mqttFilter !== undefined
  }

  reaches({ destination, protocol }: Interceptor.MessageSource, message: Interceptor.MessageView): boolean {
    if (protocol === "mqtt") return true
    // A record reaches subscribers, but no other stored topic.
    if (protocol === "kafka") return this.has("topic", destination) || matches(this.filters, message.topic)
    const { exchanges = [], topics = [] } = message.reach() ?? {}
    if (exchanges.some((name) => this.has("exchange", name)) || topics.some((name) => this.has("topic", name))) return true
    return exchanges.includes(sharedExchange) && this.hasMqttTopic(message.topic)
  }

  private has(target: SealedDestination["target"], name: string): boolean {
    return this.names.has(sealedName({ target, name }))
  }

  private hasMqttTopic(topic: string): boolean {
    return matches(this.filters, topic) || matches(this.topicFilters, topic)
  }
}

const matches = (filters: FilterTree<true>, topic: string): boolean => {
  let isFound = false
  filters.match(topic, () => {
    isFound = true
  })
  return isFound
}

const make = Effect.gen(function* () {
  const metadata = yield* Metadata
  /** Each is built when it is first needed after a change. */
  let byTenant = new Map<string, TenantDestinations | undefined>()
  const reset = (image: Image) => {
    const tenants = [...image.definitions.ofKind(sealedDestinations.kind).keys()]
    byTenant = new Map(
      tenants.filter((one) => Definitions.count(image, sealedDestinations, one) > 0).map((one) => [one, undefined])
    )
  }
  reset(metadata.image())
  const stop = metadata.onChange(({ after, before }) => {
    const isSame = after.definitions.ofKind(sealedDestinations.kind) === before.definitions.ofKind(sealedDestinations.kind)
    if (!isSame || (byTenant.size > 0 && after.topicsByName !== before.topicsByName)) reset(after)
  })
  yield* Effect.addFinalizer(() => Effect.sync(stop))
  const destinationsOf = (tenant: string) => {
    if (byTenant.has(tenant) && byTenant.get(tenant) === undefined)
      byTenant.set(tenant, new TenantDestinations(metadata.image(), tenant))
    return byTenant.get(tenant)
  }
  const interceptor: Interceptor.Interceptor = {
    name: "sealed",
    // After those that change payloads, and before schemas, which would store a plain message as a dead letter.
    order: 90,
    isActive: () => byTenant.size > 0,
    appliesTo: (source) => destinationsOf(source.tenant)?.mayReach(source) === true,
    intercept: (batch) => {
      const destinations = destinationsOf(batch.tenant)
      for (const message of batch.messages) {
        if (message.isTombstone || destinations?.reaches(batch, message) !== true) continue
        if (!isSealed(message.payload as Buffer))
          message.refuse("invalid", "only sealed payloads (compact JWE) are accepted here")
      }
    }
  }
  return interceptor
})

/** It goes below `Messaging`. */
export const layer: Layer.Layer<never, never, Metadata> = Interceptor.layerEffect(make)
