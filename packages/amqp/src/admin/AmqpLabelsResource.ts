/**
 * `/amqp-labels`: description and tags of a virtual host.
 */
import * as HttpRouter from "@effect/platform/HttpRouter"
import { audited, body, done, ofMetadata, ok, tenant } from "@effectmq/admin/AdminRequest"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { AmqpLabels, amqpLabels, noLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import * as Effect from "effect/Effect"

/** Writes nothing if nothing changes. */
export const putLabels = (tenantId: string, name: string, labels: AmqpLabels) =>
  Effect.gen(function* () {
    const known = Definitions.get((yield* Metadata).image(), amqpLabels, tenantId, name)?.value ?? noLabels
    const text = ({ description, tags }: AmqpLabels) => JSON.stringify([description, tags])
    if (text(known) === text(labels)) return
    const step =
      text(labels) === text(noLabels) ? Definitions.remove(amqpLabels, name) : Definitions.put(amqpLabels, name, labels)
    yield* Effect.mapError(Definitions.change(tenantId, [step]), ofMetadata)
  })

const show = Effect.gen(function* () {
  return ok(Definitions.get((yield* Metadata).image(), amqpLabels, yield* tenant, "host")?.value ?? noLabels)
})

const put = Effect.gen(function* () {
  yield* putLabels(yield* tenant, "host", yield* body(AmqpLabels))
  yield* audited(yield* tenant, "amqp-labels-put", yield* tenant)
  return done
})

export const router = HttpRouter.empty.pipe(HttpRouter.get("/amqp-labels", show), HttpRouter.put("/amqp-labels", put))
