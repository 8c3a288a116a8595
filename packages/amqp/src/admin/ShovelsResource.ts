/**
 * `/amqp-shovels`: the connectors that move messages from a queue or an exchange, as RabbitMQ's dynamic shovels.
 *
 * The connector is the only record. One that was defined here or imported also holds RabbitMQ's definition, and others are translated.
 */
import { AdminCaller, mayAs } from "@effectmq/admin/AdminCaller"
import { audited, badRequest, done, notFound, ofMetadata, ok, pathPart, tenant } from "@effectmq/admin/http/AdminRequest"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import { handle } from "@effectmq/admin/http/handle"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { AmqpShovel } from "@effectmq/schemas/admin/AmqpCluster"
import { parseWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import { connectors, type ShovelEnd } from "@effectmq/schemas/metadata/Connector"
import { hostOfTenant, tenantOfHost } from "@effectmq/schemas/VirtualHostName"
import * as Effect from "effect/Effect"
import { newRun, putShovel, shovelOf } from "./import/importShovels.js"

const tenantOfRoot = Effect.map(ServerSettings, ({ live }) => live.current["amqp.tenant"])

const valueOfEnd = (side: "src" | "dest", { exchange, queue, routingKey, url }: ShovelEnd, vhost: string) => ({
  [`${side}-protocol`]: "amqp091",
  // The secrets of a connector are never shown. Only a definition in RabbitMQ's form is read back as it was written.
  [`${side}-uri`]: url === undefined ? `amqp:///${encodeURIComponent(vhost)}` : withoutSecrets(url),
  [`${side}-queue`]: queue,
  [`${side}-exchange`]: exchange,
  [`${side}-exchange-key`]: routingKey
})

const allShovels = Effect.zipWith(Metadata, tenantOfRoot, (metadata, root) =>
  Definitions.list(metadata.image(), connectors).flatMap((stored) => {
    const { options, parameter } = stored.value
    if (options.type !== "shovel" || options.from === undefined) return []
    const vhost = hostOfTenant(stored.tenant, root)
    const value =
      parameter === undefined
        ? {
            ...valueOfEnd("src", options.from, vhost),
            ...valueOfEnd("dest", options.to, vhost),
            "src-prefetch-count": options.prefetch
          }
        : (parseWithBigInts(parameter.value) as AmqpShovel["value"])
    const { name, tenant } = parameter ?? stored
    return [{ stored, shovel: { tenant, name, value, connector: { tenant: stored.tenant, name: stored.name } } }]
  })
)

/** Removes the login and the query. Text that is not a URI is hidden entirely. */
const withoutSecrets = (uri: unknown): unknown => {
  if (Array.isArray(uri)) return uri.map(withoutSecrets)
  const parts = /^(amqps?:\/\/)(?:.*@)?([^?#]*)/s.exec(
    String(uri).replace(/\?.*/s, (query) => (query.includes("@") ? "@***" : ""))
  )
  return parts === null ? "***" : `${parts[1]}${parts[2]}`
}

export const shownValue = (value: AmqpShovel["value"]): AmqpShovel["value"] => ({
  ...value,
  "src-uri": withoutSecrets(value["src-uri"]),
  "dest-uri": withoutSecrets(value["dest-uri"])
})

const list = handle(amqpRoutes, "GET /amqp-shovels", function* () {
  const caller = yield* AdminCaller
  const shovels = (yield* allShovels).map(({ shovel }) => shovel)
  // Terraform compares what it reads with what it wrote, and an export must be complete.
  if (caller.tenant === undefined && mayAs(caller, "administrator")) return ok(shovels)
  const isVisible = (one: string) => one === (caller.tenant ?? one)
  const visible = shovels.filter(({ connector, tenant }) => isVisible(tenant) && isVisible(connector.tenant))
  return ok(visible.map((shovel) => ({ ...shovel, value: shownValue(shovel.value) })))
})

const target = Effect.gen(function* () {
  const [tenantId, name] = [yield* tenant, yield* pathPart("name")]
  const found = (yield* allShovels).find(({ shovel }) => shovel.tenant === tenantId && shovel.name === name)
  return { tenantId, name, known: found?.stored, before: found && shownValue(found.shovel.value) }
})

const change = (tenantId: string, step: Definitions.Step) => Effect.mapError(Definitions.change(tenantId, [step]), ofMetadata)

const put = handle(amqpRoutes, "PUT /amqp-shovels/:name", function* (request) {
  const { before, known, name, tenantId } = yield* target
  const { value } = yield* request.body({ hasBigInts: true })
  const shovel = shovelOf(value)
  if (typeof shovel === "string") return yield* badRequest(shovel)
  const runsIn = shovel.host === undefined ? tenantId : tenantOfHost(shovel.host, yield* tenantOfRoot)
  if (!(yield* Metadata).image().tenantsById.has(runsIn)) return yield* badRequest(`there is no virtual host ${shovel.host}`)
  yield* putShovel(runsIn, { tenant: tenantId, name, value }, shovel.options, () => false)
  if (known !== undefined && known.tenant !== runsIn)
    yield* change(known.tenant, Definitions.remove(connectors, known.name, known.revision))
  yield* audited(tenantId, "amqp-shovel-put", name, undefined, { before, after: shownValue(value) })
  return done
})

const existing = Effect.flatMap(target, ({ before, known, name, tenantId }) =>
  known === undefined ? notFound(`there is no shovel ${name}`) : Effect.succeed({ before, known, name, tenantId })
)

const remove = handle(amqpRoutes, "DELETE /amqp-shovels/:name", function* () {
  const { before, known, name, tenantId } = yield* existing
  yield* change(known.tenant, Definitions.remove(connectors, known.name, known.revision))
  yield* audited(tenantId, "amqp-shovel-delete", name, undefined, { before, after: undefined })
  return done
})

/** It also resumes a paused shovel. */
const restart = handle(amqpRoutes, "POST /amqp-shovels/:name/restart", function* () {
  const { known, name, tenantId } = yield* existing
  const value = { ...known.value, options: { ...known.value.options, isPaused: false }, run: newRun() }
  yield* change(known.tenant, Definitions.put(connectors, known.name, value, known.revision))
  yield* audited(tenantId, "amqp-shovel-restart", name)
  return done
})

export const handlers = [list, put, remove, restart]
