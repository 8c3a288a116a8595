/**
 * RabbitMQ's dynamic shovels as connectors. One that touches another broker is imported paused: the old broker's may still be running.
 */
import { stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { badRequest, readThenWrite } from "@effectmq/admin/http/AdminRequest"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { RabbitDefinitions } from "@effectmq/schemas/admin/RabbitDefinitions"
import { connectors, type OptionsOf } from "@effectmq/schemas/metadata/Connector"
import * as Effect from "effect/Effect"
import { nameIn, type Report, type TenantOf } from "./Report.js"

/** `ack-mode` is always `on-confirm`, and the pause before a new connection grows by itself. */
const understood =
  /^((src|dest)-(uri|protocol|queue|exchange|exchange-key|predeclared)|(src-)?prefetch-count|ack-mode|reconnect-delay)$/

const isOff = (value: unknown): boolean =>
  value === false || value === "never" || stringifyWithBigInts(value) === "{}" || stringifyWithBigInts(value) === "[]"

/** Its options and the virtual host of its local ends, or why it cannot run here. */
export const shovelOf = (value: Readonly<Record<string, unknown>>) => {
  const unknown = Object.keys(value).find((key) => !understood.test(key) && !isOff(value[key]))
  if (unknown !== undefined) return `${unknown} is not supported`
  const textAt = (key: string) => [value[key]].flat().find((one) => typeof one === "string") as string | undefined
  const hosts = new Set<string>()
  const ends = []
  for (const side of ["src", "dest"]) {
    if (!["amqp091", "local"].includes(textAt(`${side}-protocol`) ?? "amqp091")) return "only AMQP 0.9.1 is shovelled"
    const uri = textAt(`${side}-uri`) ?? ""
    const local = /^amqp:\/\/(?:[^/@]*@)?(?:\/([^/?]*))?$/.exec(uri)
    if (local === null && !(/^amqps?:\/\/[^/]/.test(uri) && URL.canParse(uri))) return `${side}-uri is not an AMQP URI`
    if (local !== null) hosts.add(new URLSearchParams(`host=${local[1]?.replaceAll("+", "%2B") || "/"}`).get("host") as string)
    const queue = textAt(`${side}-queue`)
    const named =
      queue === undefined ? { exchange: textAt(`${side}-exchange`), routingKey: textAt(`${side}-exchange-key`) } : { queue }
    ends.push({ queue, ...named, url: local === null ? uri : undefined })
  }
  const [from, to] = ends
  if (hosts.size > 1) return "a connector stays within one tenant: give one end a URI with host and login"
  if (from.queue === undefined && (from.url === undefined || !from.exchange))
    return "its source must be a queue, or an exchange of another broker"
  const isCircle = to.queue === undefined ? (to.exchange ?? to.routingKey) === undefined : to.queue === from.queue
  if (from.url === to.url && isCircle) return "its source and destination are the same"
  const count = value["src-prefetch-count"] ?? value["prefetch-count"]
  const prefetch = Number.isInteger(count) && Number(count) > 0 ? Math.min(Number(count), 65_535) : undefined
  const options: OptionsOf<"shovel"> = { type: "shovel", from, to, prefetch, isPaused: (from.url ?? to.url) !== undefined }
  return { options, host: [...hosts][0] }
}

export const newRun = (): string => crypto.randomUUID().slice(-12)

/** Answers the connector's name, and whether it is paused. `isPaused` is given the state of the connector that exists, if one does. */
export const putShovel = (
  tenant: string,
  given: { readonly tenant: string; readonly name: string; readonly value: unknown },
  options: OptionsOf<"shovel">,
  isPaused: (wasPaused: boolean | undefined) => boolean
) =>
  Effect.gen(function* () {
    const name = given.name.replace(/[^\w-]/g, "-").slice(0, 100)
    const { revision = 0, value: before } = Definitions.get((yield* Metadata).image(), connectors, tenant, name) ?? {}
    const owner = before?.parameter ?? given
    const isShovel = before === undefined || (before.options.type === "shovel" && before.options.from !== undefined)
    if (!isShovel || owner.name !== given.name || owner.tenant !== given.tenant)
      return yield* badRequest(`there is another connector ${name}`)
    const stored = {
      options: { ...options, user: before?.options.user, isPaused: isPaused(before?.options.isPaused) },
      run: before?.run ?? newRun(),
      startOffsets: {},
      parameter: { ...given, value: stringifyWithBigInts(given.value) }
    }
    const isSame = before?.parameter?.value === stored.parameter.value && before.options.isPaused === stored.options.isPaused
    if (!isSame) {
      yield* Definitions.change(tenant, [Definitions.put(connectors, name, stored, revision)]).pipe(
        // That message would repeat the URIs.
        Effect.mapError((error) => (error._tag === "InvalidField" ? badRequest("a name in it is empty or too long") : error))
      )
    }
    return { name, isPaused: stored.options.isPaused }
  }).pipe(readThenWrite)

export const importShovels = (given: RabbitDefinitions, report: Report, tenantOf: TenantOf) =>
  Effect.gen(function* () {
    for (const { component, name, value, vhost } of given.parameters) {
      if (component !== "shovel") continue
      const shown = nameIn(name, vhost)
      const shovel = shovelOf(Object(value))
      if (typeof shovel === "string") {
        report.list("shovels", shown, shovel)
        continue
      }
      const tenant = tenantOf(vhost === undefined ? undefined : (shovel.host ?? vhost))
      const { options } = shovel
      const put = putShovel(tenant, { tenant: tenantOf(vhost), name, value }, options, (was) => was ?? options.isPaused === true)
      const noted = Effect.map(put, (connector) => {
        if (connector.isPaused)
          report.warn(
            "shovels",
            shown,
            `it is paused; start it with: effectmq connector resume ${connector.name} --tenant ${tenant}`
          )
      })
      yield* report.try("shovels", shown, noted)
    }
  })
