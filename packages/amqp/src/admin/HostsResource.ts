/**
 * `/amqp-hosts`: the virtual hosts that the caller may see. `/amqp-limits`: the limits of a virtual host that its tenant's quota does not have.
 */
import { audited, done, knownTenant, ofMetadata, ok, tenant } from "@effectmq/admin/http/AdminRequest"
import { forbidden } from "@effectmq/admin/callers/CallerRights"
import { handle } from "@effectmq/admin/http/handle"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { AmqpHostSummary } from "@effectmq/schemas/admin/AmqpCluster"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import { type AmqpLimits, amqpLimits } from "@effectmq/schemas/metadata/AmqpLimits"
import * as Effect from "effect/Effect"
import { hostLimitsOf } from "../metadata/storedLimits.js"
import { maySeeHost } from "./rights/taggedCallers.js"

/** An absent limit stays, and null removes it. */
export const changeLimits = (
  tenantId: string,
  name: string,
  change: { readonly [Key in keyof AmqpLimits]?: number | null | undefined }
) =>
  Definitions.update(tenantId, (image) => {
    const known = Definitions.get(image, amqpLimits, tenantId, name)
    const given = Object.fromEntries(Object.entries(change).filter(([, limit]) => limit !== undefined))
    const limits = Object.fromEntries(Object.entries({ ...known?.value, ...given }).filter(([, limit]) => limit !== null))
    const step =
      Object.keys(limits).length === 0
        ? Definitions.remove(amqpLimits, name, known?.revision ?? 0)
        : Definitions.put(amqpLimits, name, limits, known?.revision ?? 0)
    const isSame = JSON.stringify(limits) === JSON.stringify(known?.value ?? {})
    return Effect.succeed({ steps: isSame ? [] : [step], result: undefined })
  }).pipe(Effect.mapError(ofMetadata))

const summaryOf = (image: Image, tenantId: string): AmqpHostSummary => {
  const { defaultQueueType = "classic", quota } = image.tenantsById.get(tenantId) ?? {}
  const queuesMax = hostLimitsOf(image, tenantId)?.queuesMax
  return { tenant: tenantId, defaultQueueType, connectionsMax: quota?.connectionsMax, queuesMax }
}

const listHosts = handle(amqpRoutes, "GET /amqp-hosts", function* () {
  const image = (yield* Metadata).image()
  const visible = yield* Effect.filter([...image.tenantsById.keys()].sort(), maySeeHost)
  return ok(visible.map((tenantId) => summaryOf(image, tenantId)))
})

const showHost = handle(amqpRoutes, "GET /amqp-hosts/:name", function* (request) {
  const { name } = request.params
  if (!(yield* maySeeHost(name))) return yield* forbidden("the caller has no access to that virtual host")
  return ok(summaryOf((yield* Metadata).image(), yield* knownTenant(name)))
})

const patchLimits = handle(amqpRoutes, "PATCH /amqp-limits", function* (request) {
  const tenantId = yield* tenant
  const change = yield* request.body()
  yield* changeLimits(tenantId, "host", change)
  yield* audited(tenantId, "amqp-limits-put", tenantId, JSON.stringify(change))
  return done
})

export const handlers = [listHosts, showHost, patchLimits]
