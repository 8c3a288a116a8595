/**
 * An interceptor that refuses unsealed payloads on their way to a sealed destination, whichever protocol brings them. While there is no such
 * destination, messages skip it.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { type SealedDestination, sealedDestinations } from "@effectmq/schemas/metadata/Sealing"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import { isSealed } from "./isSealed.js"
import { DestinationIndex } from "./DestinationIndex.js"
import * as Interceptor from "../Interceptor.js"

type TenantDestinations = DestinationIndex<SealedDestination>

const indexOf = (image: Image, tenant: string): TenantDestinations => {
  const destinations = Array.from(Definitions.list(image, sealedDestinations, tenant), ({ value }) => value)
  return new DestinationIndex(image, tenant, destinations, (destination) => destination)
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
  const destinationsOf = (source: Interceptor.MessageSource) => {
    const { tenant } = source
    if (byTenant.has(tenant) && byTenant.get(tenant) === undefined) byTenant.set(tenant, indexOf(metadata.image(), tenant))
    return byTenant.get(tenant)?.ofBatch(metadata.image(), source)
  }
  const interceptor: Interceptor.Interceptor = {
    name: "sealed",
    // After those that change payloads, and before schemas, which would store a plain message as a dead letter.
    order: 90,
    isPure: true,
    guardsDestinations: true,
    isActive: () => byTenant.size > 0,
    appliesTo: (source) => destinationsOf(source) !== undefined,
    intercept: (batch) => {
      const destinations = destinationsOf(batch)
      if (destinations === undefined) return
      for (const message of batch.messages) {
        if (message.isTombstone || destinations(message).length === 0) continue
        if (!isSealed(message.payload as Buffer))
          message.refuse("invalid", "only sealed payloads (compact JWE) are accepted here")
      }
    }
  }
  return interceptor
})

/** It goes below `Messaging`. */
export const layer: Layer.Layer<never, never, Metadata> = Interceptor.layerEffect(make)
