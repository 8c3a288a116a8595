/**
 * Serves an `AdminView`. HTTP Basic credentials become a sign-in, whose token is remembered, so a password is hashed once per sign-in.
 * An identity provider is asked for each request: only its own cache may outlast a revocation.
 */
import { isUtf8 } from "node:buffer"
import { parseWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { createHmac, randomBytes } from "node:crypto"
import { requestListenerOf } from "../http/requestListenerOf.js"
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import type { HttpServerResponse } from "effect/http/HttpServerResponse"
import { userOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { isForwardingHeader } from "@effectmq/network/sockets/Forwarding"
import type { SignedIn } from "@effectmq/schemas/admin/SignIn"
import { sameData } from "@effectmq/schemas/config/Live"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { addressOf, banned, isPrivate, mayGuessToken, noRole, sameText, tooManyGuesses } from "../callers/AdminGuard.js"
import { AdminError } from "../http/AdminRequest.js"
import { isApiKeyToken } from "../callers/SignIns.js"
import { AdminServer, type ApiApp, withErrors } from "../AdminServer.js"
import type { AdminCall, AdminList, AdminView } from "../protocols/AdminView.js"
import { requestOf } from "../forwarding/forwardedHttp.js"
import { IsViewCall } from "../callers/IsViewCall.js"
import { adminCredentials, principalCallers, refusalOf, tenantAndUser } from "../callers/principalCallers.js"
import { longBodyOf, wholeResponseOf } from "../http/Portion.js"
import { sendLongAnswer } from "../http/sendLongAnswer.js"
import { parseList, stringifyInSlices } from "../http/slicedJson.js"

type Client = HttpServerRequest.HttpServerRequest

const rememberedMax = 1000

const socketOf = (client: Client) => NodeHttpServerRequest.toIncomingMessage(client).socket

const bufferOf = ({ body }: HttpServerResponse): Buffer =>
  body._tag === "Uint8Array" ? Buffer.from(body.body.buffer, body.body.byteOffset, body.body.length) : Buffer.alloc(0)

/** Returns the response of the admin API, and fails with its refusal. */
const askAs =
  (api: ApiApp, client: Client, authorization: string | undefined) =>
  (method: string, path: string, body?: unknown): Effect.Effect<HttpServerResponse, AdminError> =>
    Effect.gen(function* () {
      const text = body === undefined ? undefined : yield* stringifyInSlices(body)
      const { host, origin, traceparent } = client.headers
      const given = { host, origin, traceparent, authorization, "content-length": String(Buffer.byteLength(text ?? "")) }
      const headers = Object.entries(given).filter((header): header is [string, string] => header[1] !== undefined)
      headers.push(...Object.entries(client.headers).filter(([name]) => isForwardingHeader(name)))
      const source = requestOf(method, "/", text, { headers: Object.fromEntries(headers), socket: socketOf(client) })
      // The URL is set apart: `requestOf` would resolve a name such as `..` in it.
      const request = source.modify({ url: `/api/v1${path}`, remoteAddress: client.remoteAddress })
      // A request to a view may need thousands of reads that wait for nothing, and each route is slow when it first runs.
      // Other requests do not wait, because Node discards an unread body when its client closes.
      if (client.method === "GET") yield* nextTurnOf("admin.serve-view")
      const response = yield* withErrors(api).pipe(
        Effect.provideService(HttpServerRequest.HttpServerRequest, request),
        Effect.provideService(IsViewCall, true),
        Effect.scoped
      )
      if (response.status < 400) return response
      const { error, message } = JSON.parse(bufferOf(response).toString()) as Pick<AdminError, "error" | "message">
      return yield* new AdminError({ status: response.status, error, message })
    })

type Ask = ReturnType<typeof askAs>

const callBy =
  (ask: Ask): AdminCall =>
  <A>(method: string, path: string, body?: unknown) =>
    Effect.gen(function* () {
      const bytes = bufferOf(yield* Effect.flatMap(ask(method, path, body), wholeResponseOf))
      if (bytes[0] === 0x5b) return (yield* Stream.runCollect(parseList(Stream.succeed(() => bytes)))) as A
      return (bytes.length === 0 ? undefined : parseWithBigInts(bytes.toString())) as A
    })

const listBy =
  (ask: Ask): AdminList =>
  <A>(path: string) =>
    Stream.flatMap(
      Stream.fromEffect(ask("GET", path)),
      (response) => parseList(longBodyOf(response) ?? Stream.succeed(() => bufferOf(response))) as Stream.Stream<A>
    )

const foreignPage = new AdminError({ status: 403, error: "Forbidden", message: "this API refuses requests from browsers" })
const internal = new AdminError({ status: 500, error: "Internal", message: "the request failed: see the log of the broker" })

export const serveView = (view: AdminView) =>
  Effect.gen(function* () {
    const { gate, guarded: api, listen } = yield* AdminServer
    const metadata = yield* Metadata
    const secret = randomBytes(32)
    const tokensByLogin = new Map<string, string>()
    const { authenticator } = yield* principalCallers

    const stillHolds = (token: string, client: Client, user: string, password: string): Effect.Effect<boolean, AdminError> =>
      Effect.gen(function* () {
        const caller = gate.signIns.find(token, Date.now())
        if (caller === undefined) return false
        if (caller.external === undefined) return true
        const named = tenantAndUser(metadata.image(), user)
        const credentials = { ...adminCredentials(addressOf(client), named.user, password), tenant: named.tenant }
        const now = yield* Effect.result(authenticator.authenticate(credentials))
        if (now._tag === "Failure" && now.failure.reason === "unavailable") return yield* refusalOf(now.failure)
        if (now._tag === "Success" && now.success.user === caller.user && sameData(now.success.external, caller.external))
          return true
        gate.signIns.close(token)
        return false
      })

    const tokenOf = (client: Client, user: string, password: string) =>
      Effect.gen(function* () {
        // Whether a password may be sent depends on the way it comes.
        const login = JSON.stringify([user, password, addressOf(client), isPrivate(client, gate)])
        const key = createHmac("sha256", secret).update(login).digest("base64")
        const known = tokensByLogin.get(key)
        if (known !== undefined && (yield* stillHolds(known, client, user, password))) return known
        tokensByLogin.delete(key)
        const { token } = yield* callBy(askAs(api, client, undefined))<SignedIn>("POST", "/sign-in", { user, password })
        tokensByLogin.set(key, token)
        if (tokensByLogin.size > rememberedMax) tokensByLogin.delete(tokensByLogin.keys().next().value as string)
        return token
      })

    /** The password was compared with the admin token, so it is a guess also where the sign-in did not look at it. */
    const countedAsGuess = (client: Client, user: string, password: string, refusal: AdminError): AdminError => {
      if (gate.token === undefined || refusal.status === 401 || refusal.error === noRole.error || refusal.error === banned.error)
        return refusal
      if (refusal.status === 503 && !mayGuessToken(password, gate)) return refusal
      const waitMs = gate.guesses.waitMs(addressOf(client), Date.now())
      if (waitMs > 0) return tooManyGuesses(waitMs)
      gate.guesses.add(addressOf(client), `${user}\n${password}`, Date.now())
      return refusal
    }

    const authorizationOf = (client: Client) =>
      Effect.gen(function* () {
        const { authorization } = client.headers
        const basic = /^Basic +(.*)$/i.exec(authorization ?? "")?.[1]
        if (basic === undefined) return authorization
        const bytes = Buffer.from(basic, "base64")
        // Decoded as text, different binary passwords would be equal.
        if (!isUtf8(bytes)) return authorization
        const login = bytes.toString()
        const [first = "", second = "", third] = login.split(":", 3)
        // Clients do not escape the colon of `tenant:user`.
        const image = metadata.image()
        const isOfTenant =
          third !== undefined && userOf(image, first, second) !== undefined && userOf(image, defaultTenant, first) === undefined
        const user = isOfTenant ? `${first}:${second}` : first
        const password = login.slice(user.length + 1)
        if (isApiKeyToken(password) || (gate.token !== undefined && sameText(password, gate.token))) return `Bearer ${password}`
        if (login === view.defaultLogin && userOf(metadata.image(), defaultTenant, user) === undefined) return undefined
        const counted = (refusal: AdminError) => countedAsGuess(client, user, password, refusal)
        return `Bearer ${yield* Effect.mapError(tokenOf(client, user, password), counted)}`
      })

    const app = Effect.flatMap(Effect.promise(view.load), ({ answer, refusal }) =>
      Effect.gen(function* () {
        const client = yield* HttpServerRequest.HttpServerRequest
        // A browser adds the Basic credentials that it remembers to the requests of any page, and a view has no page of its own.
        if (client.headers["origin"] !== undefined) return yield* foreignPage
        const ask = askAs(api, client, yield* authorizationOf(client))
        return yield* answer(callBy(ask), listBy(ask))
      }).pipe(
        Effect.catchDefect((defect) => Effect.andThen(Effect.logError(`a request to ${view.title} failed`, defect), internal)),
        Effect.catch((error) => Effect.succeed(refusal(error))),
        Effect.flatMap(sendLongAnswer)
      )
    )
    const handler = yield* requestListenerOf(app)
    for (const listener of view.listeners) {
      yield* Effect.catchIf(
        listen(listener, view.title, handler),
        () => !listener.isRequired,
        ({ message }) => Effect.logWarning(`${message}; the node starts without it`)
      )
    }
  })
