/**
 * Confluent's Schema Registry API as an HTTP app. `/tenants/NAME` before a path chooses the tenant.
 */
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { AdminCaller } from "@effectmq/admin/AdminCaller"
import { addressOf, type Gate, hasLeft } from "@effectmq/admin/callers/AdminGuard"
import { AdminError, bodyBytesMax, bodyLimits, knownTenant, ofMetadata } from "@effectmq/admin/http/AdminRequest"
import { bodyText } from "@effectmq/admin/http/bodyText"
import { Metadata } from "@effectmq/metadata/Metadata"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { currentRequester } from "@effectmq/runtime/scheduler/FairQueue"
import { exceededJsonLimit } from "@effectmq/schemas/limits/JsonLimits"
import { actingAs, actorOf } from "@effectmq/security/audit/AuditActor"
import { AuditTrail } from "@effectmq/security/audit/AuditTrail"
import { requesterOf } from "@effectmq/security/core/Address"
import * as Effect from "effect/Effect"
import { limits } from "../limits.js"
import { type RegistryError, refusal } from "../RegistryError.js"
import { decided } from "../decided.js"
import { schemaOf } from "../subjects/storedSchemas.js"
import { type Fields, isFields } from "../payloads/values.js"
import { makeCallers } from "./Caller.js"
import { RestRequest } from "./RestRequest.js"
import { PlainText, restRoutes } from "./restRoutes.js"

const contentType = "application/vnd.schemaregistry.v1+json"

const patterns = Object.entries(restRoutes).map(([key, route]) => {
  const [method, path] = key.split(" ")
  return { key, method, words: path.split("/").filter((word) => word !== ""), route }
})

const targetOf = (url: string) => {
  const [path, search = ""] = url.split(/\?(.*)/s)
  try {
    const words = path.split("/").flatMap((word) => (word === "" ? [] : [decodeURIComponent(word)]))
    const hasTenant = words[0] === "tenants" && words.length > 1
    return {
      tenant: hasTenant ? words[1] : defaultTenant,
      words: words.slice(hasTenant ? 2 : 0),
      query: new URLSearchParams(search)
    }
  } catch {
    throw refusal("BadRequest", "The path is not valid.")
  }
}

const tooLarge = new AdminError({ status: 413, error: "BodyTooLarge", message: `A request has at most ${bodyBytesMax} bytes.` })

const parsedBody = (text: string): Fields => {
  const exceeded = exceededJsonLimit(text, { ...bodyLimits, depthMax: limits.schemaDepthMax })
  if (exceeded !== undefined) throw refusal("BadRequest", `The body ${exceeded}.`)
  try {
    const json: unknown = JSON.parse(text || "{}")
    if (isFields(json)) return json
  } catch {}
  throw refusal("BadRequest", "The body is not a JSON object.")
}

const bodyOf = (request: HttpServerRequest.HttpServerRequest) =>
  Effect.gen(function* () {
    if (request.method !== "POST" && request.method !== "PUT") return {}
    if (Number(request.headers["content-length"] ?? 0) > bodyBytesMax) return yield* tooLarge
    const text = yield* Effect.mapError(bodyText(request, bodyBytesMax), () => tooLarge)
    return yield* decided(() => parsedBody(text))
  })

const codeByStatus: Readonly<Record<number, number>> = { 401: 40101, 403: 40301, 500: 50001, 503: 50302, 507: 42205 }

const refused = (error: RegistryError | AdminError) => {
  const code = error._tag === "RegistryError" ? error.code : (codeByStatus[error.status] ?? error.status)
  const status = Number(String(code).slice(0, 3))
  const headers = {
    ...(status === 401 && { "www-authenticate": 'Basic realm="EffectMQ"' }),
    ...(status === 413 && { connection: "close" })
  }
  return HttpServerResponse.jsonUnsafe({ error_code: code, message: error.message }, { status, headers, contentType })
}

const internal = new AdminError({ status: 500, error: "Internal", message: "The request failed: see the log of the broker." })

export const makeRestApp = (gate: Gate, cacheSeconds: number) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const trail = yield* AuditTrail
    const callerIn = yield* makeCallers(gate, cacheSeconds)
    const lines = new ClientLines(() => performance.now())

    const answer = Effect.gen(function* () {
      const request = yield* HttpServerRequest.HttpServerRequest
      const { query, tenant, words } = yield* decided(() => targetOf(request.url))
      const found = patterns.find(
        (one) =>
          one.method === request.method &&
          one.words.length === words.length &&
          one.words.every((word, at) => word === "*" || word === words[at])
      )
      // Before the login: clients ask for associations first, and give up at anything but 404.
      if (found === undefined) return yield* refusal("NotFound", "HTTP 404 Not Found")
      const parts = words.filter((_, at) => found.words[at] === "*")
      // Another node may have just made the change. Without a majority, reads go by what this node knows; a schema never changes.
      const isKnownId = found.key === "GET /schemas/ids/*" && schemaOf(metadata.image(), tenant, Number(parts[0])) !== undefined
      const caller = yield* callerIn(tenant)
      if (!isKnownId) yield* Effect.ignore(metadata.sync)
      yield* knownTenant(tenant)
      const rest = new RestRequest(tenant, caller, parts, query, yield* bodyOf(request), () => metadata.image())
      const requester = { ...requesterOf(tenant, addressOf(request)), hasLeft: () => hasLeft(request) }
      const fair = Effect.provideService(found.route(rest), currentRequester, requester)
      // A change that has begun is audited even if its caller has gone.
      const route = request.method === "GET" ? fair : Effect.uninterruptible(fair)
      const actor = actorOf("schema registry", caller.admin.user, addressOf(request))
      const value = yield* Effect.tapError(actingAs(actor, Effect.provideService(route, AdminCaller, caller.admin)), (error) =>
        Effect.sync(() => {
          const who = { tenant, by: actor.by, address: actor.address }
          if ("status" in error && error.status === 403)
            trail?.record("access", { kind: "denied", ...who, action: request.method, target: `/${words.join("/")}` })
        })
      )
      return value instanceof PlainText
        ? HttpServerResponse.text(value.text, { contentType })
        : HttpServerResponse.jsonUnsafe(value, { contentType })
    })

    return answer.pipe(
      Effect.mapError((error) => (error._tag === "RegistryError" || error._tag === "AdminError" ? error : ofMetadata(error))),
      Effect.tapError(({ message, status }) =>
        Effect.flatMap(HttpServerRequest.HttpServerRequest, (request) => {
          const address = addressOf(request)
          const count = status === 404 ? 0 : lines.take(String(status), address)
          const line = Effect.logInfo("a request to the schema registry is refused")
          return count === 0 ? Effect.void : Effect.annotateLogs(line, { address, status, reason: message, count })
        })
      ),
      Effect.catchDefect((defect) =>
        Effect.andThen(Effect.logError("a request to the schema registry failed", defect), internal)
      ),
      Effect.catch((error) => Effect.succeed(refused(error)))
    )
  })
