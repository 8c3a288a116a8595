/**
 * `/amqp-parameters`: RabbitMQ's global parameters. The broker reads `cluster_name`, and stores the others for tools.
 */
import { audited, badRequest, done, notFound, ofMetadata, ok } from "@effectmq/admin/http/AdminRequest"
import { handle } from "@effectmq/admin/http/handle"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { AmqpParameter } from "@effectmq/schemas/admin/AmqpCluster"
import { parseWithBigInts, stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import { amqpParameters, clusterNameParameter } from "@effectmq/schemas/metadata/AmqpLimits"
import * as Effect from "effect/Effect"

export const clusterIdParameter = "internal_cluster_id"

const clusterNameLengthMax = 255

const problemOf = (name: string, value: unknown): string | undefined => {
  if (value === undefined) return "value is missing"
  if (name === clusterIdParameter) return "the id of a cluster cannot be changed"
  // With these RabbitMQ decides where MQTT clients go, so storing them without that effect would mislead.
  if (name.startsWith("mqtt_")) return "it is not supported: MQTT clients choose their tenant by listener or user name"
  const isName = typeof value === "string" && value !== "" && value.length <= clusterNameLengthMax
  return name === clusterNameParameter && !isName ? `it must be text of 1 to ${clusterNameLengthMax} characters` : undefined
}

export const putParameter = (name: string, value: unknown) =>
  Effect.gen(function* () {
    const problem = problemOf(name, value)
    if (problem !== undefined) return yield* badRequest(problem)
    const text = stringifyWithBigInts(value)
    if (Definitions.get((yield* Metadata).image(), amqpParameters, defaultTenant, name)?.value === text) return
    yield* Effect.mapError(Definitions.change(defaultTenant, [Definitions.put(amqpParameters, name, text)]), ofMetadata)
  })

const list = Effect.map(Metadata, (metadata) => {
  const image = metadata.image()
  const stored = Definitions.list(image, amqpParameters, defaultTenant).map(
    ({ name, value }): AmqpParameter => ({ name, value: parseWithBigInts(value) })
  )
  return ok(
    [...stored, { name: clusterIdParameter, value: image.cluster?.clusterId ?? "" }].sort((a, b) => (a.name < b.name ? -1 : 1))
  )
})

const put = handle(amqpRoutes, "PUT /amqp-parameters/:name", function* (request) {
  const { name } = request.params
  yield* putParameter(name, (yield* request.body({ hasBigInts: true })).value)
  yield* audited(defaultTenant, "amqp-parameter-put", name)
  return done
})

const remove = handle(amqpRoutes, "DELETE /amqp-parameters/:name", function* (request) {
  const { name } = request.params
  if (Definitions.get((yield* Metadata).image(), amqpParameters, defaultTenant, name) === undefined)
    return yield* notFound(`there is no stored parameter ${name}`)
  yield* Effect.mapError(Definitions.change(defaultTenant, [Definitions.remove(amqpParameters, name)]), ofMetadata)
  yield* audited(defaultTenant, "amqp-parameter-delete", name)
  return done
})

export const handlers = [handle(amqpRoutes, "GET /amqp-parameters", () => list), put, remove]
