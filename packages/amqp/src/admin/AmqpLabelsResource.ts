/**
 * `/amqp-labels`: description and tags of a virtual host.
 */
import { audited, done, ok, readThenWrite, tenant } from "@effectmq/admin/http/AdminRequest"
import { handle } from "@effectmq/admin/http/handle"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { amqpRoutes, type PatchAmqpLabelsBody } from "@effectmq/schemas/admin/routes/amqpRoutes"
import { type AmqpLabels, amqpLabels, noLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import * as Effect from "effect/Effect"

/** Changes the given fields and keeps the others. Writes nothing if nothing changes. */
export const putLabels = (tenantId: string, name: string, given: typeof PatchAmqpLabelsBody.Type) =>
  Effect.gen(function* () {
    const { revision = 0, value: known = noLabels } = Definitions.get((yield* Metadata).image(), amqpLabels, tenantId, name) ?? {}
    const labels = { description: given.description ?? known.description, tags: given.tags ?? known.tags }
    const text = ({ description, tags }: AmqpLabels) => JSON.stringify([description, tags])
    if (text(known) === text(labels)) return
    const step =
      text(labels) === text(noLabels)
        ? Definitions.remove(amqpLabels, name, revision)
        : Definitions.put(amqpLabels, name, labels, revision)
    yield* Definitions.change(tenantId, [step])
  }).pipe(readThenWrite)

const show = handle(amqpRoutes, "GET /amqp-labels", function* () {
  return ok(Definitions.get((yield* Metadata).image(), amqpLabels, yield* tenant, "host")?.value ?? noLabels)
})

const put = (labels: typeof PatchAmqpLabelsBody.Type) =>
  Effect.gen(function* () {
    yield* putLabels(yield* tenant, "host", labels)
    yield* audited(yield* tenant, "amqp-labels-put", yield* tenant)
    return done
  })

export const handlers = [
  show,
  handle(amqpRoutes, "PUT /amqp-labels", (request) => Effect.flatMap(request.body(), put)),
  handle(amqpRoutes, "PATCH /amqp-labels", (request) => Effect.flatMap(request.body(), put))
]
