/**
 * Requests to the HTTP APIs. Those to the admin API follow its OpenAPI description, so new routes are included.
 */
import { builtins } from "@effectmq/rules/core/compileExpression"
import type { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { managementRequests } from "../amqp/ManagementRequests.js"
import { jsonText, mutated, oddText, times } from "./Oddities.js"

export interface HttpRequest {
  readonly method: string
  readonly path: string
  readonly body?: string | undefined
}

// biome-ignore lint/suspicious/noExplicitAny: parsed JSON
type Json = any

const names = ["a", "a", "b", "c"]

const nameOf = (random: SeededRandom): string => (random.chance(0.1) ? oddText(random, 20_000) : random.pick(names))

const valueOf = (random: SeededRandom, document: Json, schema: Json, depth = 0): unknown => {
  const inner = (one: Json) => valueOf(random, document, one, depth + 1)
  if (schema === undefined || depth > 8) return 1
  if (schema.$ref !== undefined) return inner(document.components.schemas[schema.$ref.split("/").at(-1)])
  if (schema.anyOf !== undefined) return inner(random.pick(schema.anyOf))
  if (schema.enum !== undefined) return random.pick(schema.enum)
  if (schema.type === "array") return times(random.int(schema.minItems ?? 0, 2), () => inner(schema.items))
  if (schema.type === "boolean") return random.chance(0.5)
  if (schema.type === "integer" || schema.type === "number") return Math.max(schema.minimum ?? 0, random.int(0, 3))
  if (schema.type !== "object") return random.pick(names)
  const fields = Object.entries(schema.properties ?? { a: {} })
  const chosen = fields.filter(([name]) => schema.required?.includes(name) || random.chance(0.25))
  return Object.fromEntries(chosen.map(([name, one]) => [name, inner(one)]))
}

/** Changes to other resources could lock the test out, or make the broker write files or open connections. They only get invalid bodies. */
const changeable =
  /^\/(acl|amqp|amqp-labels|delayed|groups|records|retained|rocketmq-groups|roles|routing|rules|schema-bindings|sessions|topics)(\/|$)/

export const adminRequests = (random: SeededRandom, document: Json): ReadonlyArray<HttpRequest> =>
  Object.entries<Json>(document.paths).flatMap(([template, operations]) =>
    Object.entries<Json>(operations).flatMap(([method, { parameters, requestBody }]) => {
      const mustBeRefused = method !== "get" && !changeable.test(template)
      // The events and the trace never end, and a backup copies all data.
      if (/^\/(backup|events|trace)/.test(template) || (mustBeRefused && requestBody === undefined)) return []
      const query = new URLSearchParams()
      for (const { in: place, name, required, schema } of parameters) {
        if (place !== "query" || name === "tenant" || !(required || random.chance(0.2))) continue
        query.set(name, random.chance(0.3) ? oddText(random, 20_000) : String(valueOf(random, document, schema)))
      }
      const path = `/api/v1${template.replace(/\{\w+\}/g, () => encodeURIComponent(nameOf(random) || "a"))}?${query}`
      const usual = requestBody && valueOf(random, document, requestBody.content["application/json"].schema)
      const value = usual !== undefined && random.chance(0.7) ? mutated(random, usual) : usual
      const sent = mustBeRefused ? { ...(typeof value === "object" && value), "an unknown field": 0 } : value
      return [{ method: method.toUpperCase(), path, body: requestBody && jsonText(sent) }]
    })
  )

/** Without users, whose passwords take long to hash, and without shovels, which have addresses. */
export const rabbitRequests = (random: SeededRandom): ReadonlyArray<HttpRequest> =>
  managementRequests
    .filter(([, method, path]) => method === "GET" || !/^(users|parameters|definitions)/.test(path))
    .map(([, method, path, body]) => ({
      method,
      path: `/api/${random.chance(0.1) ? path.replace(/[^/]+$/, () => encodeURIComponent(oddText(random, 20_000))) : path}`,
      body: body === undefined ? undefined : jsonText(random.chance(0.6) ? mutated(random, body) : body)
    }))

const schemaByType = {
  AVRO: { type: "record", name: "R", fields: [{ name: "a", type: ["null", { type: "array", items: "long" }], default: null }] },
  JSON: { type: "object", properties: { a: { enum: [1], pattern: "^a$", anyOf: [{ $ref: "#" }] } }, required: ["a"] }
}

const registryRoutes =
  `POST /subjects/*/versions; POST /subjects/*/versions; POST /subjects/*; POST /compatibility/subjects/*/versions/1;
  GET /subjects/*/versions/latest?format=serialized; GET /schemas?subjectPrefix=*; GET /schemas/ids/*; GET /schemas/guids/*;
  GET /subjects/*/metadata?key=*&value=*; PUT /config/*; PUT /mode/*; DELETE /subjects/*`.split(/;\s+/)

export const registryRequests = (random: SeededRandom): ReadonlyArray<HttpRequest> =>
  registryRoutes.map((route) => {
    const [method, path] = route.split(" ")
    const schemaType = random.pick(["AVRO", "JSON", "PROTOBUF"] as const)
    const changed = (value: unknown) => (random.chance(0.4) ? mutated(random, value) : value)
    const schema =
      schemaType === "PROTOBUF"
        ? `syntax = "proto3"; message M { map<string, M> ${nameOf(random)} = 1; }`
        : jsonText(changed(schemaByType[schemaType]))
    const references = random.chance(0.2) ? [{ name: "a", subject: "a", version: 1 }] : []
    const usual = { schemaType, schema, references, metadata: { properties: { a: "b" } } }
    const body = method === "PUT" ? { compatibility: "NONE", mode: "READWRITE" } : usual
    return {
      method,
      path: path.replaceAll("*", () => encodeURIComponent(nameOf(random))),
      body: method[0] === "P" ? jsonText(changed(body)) : undefined
    }
  })

/** Its texts nearly match each other everywhere. */
const rulePayload = JSON.stringify({
  text: "a".repeat(300_000),
  near: `ab${"a".repeat(60_000)}`,
  tail: `${"a".repeat(60_000)}b`,
  groups: "\\1&".repeat(10_000),
  dots: ".".repeat(60_000),
  digits: "9".repeat(60_000),
  json: JSON.stringify(times(20_000, () => ({}))),
  many: times(5000, (at) => at),
  wide: Object.fromEntries(times(5000, (at) => [`k${at}`, at]))
})

const ruleArguments = [
  ...Object.keys(JSON.parse(rulePayload)).map((name) => `payload.${name}`),
  ..."payload item 0 -1 3 1e9 'a' '' '(a*)' '(a|aa)*b' 'trailing' 'second'".split(" ")
]

/** One call of each function, or of a share of them, alone or once for each element of a long array. */
export const ruleRequests = (random: SeededRandom, share: number): ReadonlyArray<HttpRequest> =>
  [...builtins]
    .filter(() => random.chance(share))
    .map(([name, { arity }]) => {
      const call = `${name}(${times(random.int(arity[0], Math.min(arity[1], arity[0] + 2)), () => random.pick(ruleArguments))})`
      const sql =
        call.includes("item") || random.chance(0.5) ? `FOREACH payload.many DO is_null(${call}) AS v` : `SELECT ${call} AS v`
      return { method: "POST", path: "/api/v1/rules/try", body: JSON.stringify({ sql: `${sql} FROM "t"`, payload: rulePayload }) }
    })
