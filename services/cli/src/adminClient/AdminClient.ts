/**
 * The admin API as a command sees it: calls of its declared routes, whose refusals are `CliFailure`s.
 */
import { parseWithBigInts, stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import type { IncomingMessage } from "node:http"
import process from "node:process"
import { AdminErrorBody, consentRequired, staleHeader, warningHeader } from "@effectmq/schemas/admin/AdminError"
import * as Flag from "effect/cli/Flag"
import type { RouteName } from "@effectmq/schemas/admin/AdminRoutes"
import { answerSchemaOf } from "@effectmq/schemas/admin/answerSchemaOf"
import { type AnswerOf, type AnyInput, type BodyOf, requestLineOf, type RouteInput } from "@effectmq/schemas/admin/RouteCall"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import * as Schedule from "effect/Schedule"
import * as Schema from "effect/Schema"
import { CliFailure, ConsentNeeded, failed, unreachable, usage } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { sendRequest } from "./sendRequest.js"

const answerMsMaxDefault = 30_000

export const json = Flags.flag("json", "print JSON, for scripts")

/** Options of every command that talks to the admin API. */
export const adminOptions = {
  json,
  admin: Flags.optionalText("admin", "admin API URL; default: EFFECTMQ_ADMIN_URL, or http://127.0.0.1:9644"),
  token: Flag.Redacted("token").pipe(Flag.withDescription("admin token; default: EFFECTMQ_ADMIN_TOKEN"), Flag.optional),
  tenant: Flags.text("tenant", "the tenant to act on").pipe(Flag.withDefault("default"))
}

const { tenant: _, ...withoutTenant } = adminOptions

/** Of those that are about the node, or about tenants themselves. */
export const nodeOptions = withoutTenant

export interface AdminTarget {
  readonly admin: Option.Option<string>
  readonly token: Option.Option<Redacted.Redacted>
  readonly tenant?: string
  /** Refuses a request whose token the broker does not know, also where the broker trusts all programs on its own machine. */
  readonly isTokenRequired?: boolean
  /** Receives the reason why an answer may be stale. By default, the reason is printed on standard error. */
  readonly onStale?: (reason: string) => void
}

export const adminToken = (target: Pick<AdminTarget, "token">): string | undefined =>
  Option.getOrElse(Option.map(target.token, Redacted.value), () => process.env["EFFECTMQ_ADMIN_TOKEN"])

/**
 * A broker without `admin.token` gives all rights to a local request with a mistyped token.
 * It never gives them to a request from another origin, and it ignores the origin of a request with a valid token.
 */
const tokenOnlyHeaders = { origin: "null" }

const printStale = (reason: string): void => void process.stderr.write(`effectmq: this result may be stale: ${reason}\n`)

/** A command may make several requests that get the same warning. */
let lastWarning: string | undefined

const printWarning = (warning: string): void => {
  if (warning !== lastWarning) process.stderr.write(`effectmq: warning: ${warning}\n`)
  lastWarning = warning
}

export const adminUrl = (target: Pick<AdminTarget, "admin">): string =>
  Option.getOrElse(
    target.admin,
    () => process.env["EFFECTMQ_ADMIN_URL"] ?? `http://127.0.0.1:${process.env["EFFECTMQ_ADMIN_HTTP_PORT"] ?? "9644"}`
  )
    .replace(/\/+$/, "")
    .replace(/^(?![a-z]+:\/\/)/i, "http://")

interface CallOptions {
  /** Refused where what is put is there already. */
  readonly mustBeNew?: boolean
  /** Refused unless the object has this `ETag`. With `*`, refused unless it exists. */
  readonly ifMatch?: string | undefined
  /** The header `Prefer`. */
  readonly prefer?: string | undefined
  /** How long the answer may take; default 30 s. */
  readonly answerMsMax?: number
}

export type CallInput<Name extends RouteName> = RouteInput<Name> & CallOptions

/** The input may be left out if the route requires none. */
type InputArguments<Name extends RouteName> = [input: CallInput<Name>] | ({} extends RouteInput<Name> ? [] : never)

type Input = AnyInput & CallOptions

/** Lets JSON that the user wrote pass as a body, or as a part of one. The broker validates it. */
export const unchecked = (value: unknown) => value as never

const causeToString = (error: unknown): string => {
  const cause = error instanceof Error ? (error.cause ?? error) : error
  if (cause instanceof AggregateError) return cause.errors.map(causeToString).join(", ")
  return cause instanceof Error ? cause.message : String(cause)
}

/** The refusal of a call with `ifMatch`. */
class Outdated extends CliFailure {}

const refusal = (status: number, text: string): CliFailure => {
  try {
    const body = Schema.decodeUnknownSync(AdminErrorBody)(parseWithBigInts(text))
    if (body.error === "PreconditionFailed") return new Outdated({ kind: "failed", message: body.message, status })
    if (body.error === consentRequired) return new ConsentNeeded({ kind: "failed", message: body.message, status })
    return status === 400 ? usage(body.message) : new CliFailure({ kind: "failed", message: body.message, status })
  } catch {
    return failed(`the admin API responded with HTTP status ${status}`)
  }
}

/** Calls; what `read` makes of the answer, or why it was refused. Where `answerMsMax` is 0 the answer may take as long as it comes. */
const request = <A>(
  target: AdminTarget,
  route: RouteName,
  { params = {}, query = {}, body, mustBeNew, ifMatch, prefer, answerMsMax }: Input,
  read: (response: IncomingMessage) => Promise<A>
): Effect.Effect<A, CliFailure> =>
  Effect.gen(function* () {
    const waitMsMax = answerMsMax ?? answerMsMaxDefault
    const base = adminUrl(target)
    const token = adminToken(target)?.trimEnd()
    // Errors quote the URL, and the MCP server passes them on to its agent.
    if (/^[a-z]+:\/\/[^/]*@/i.test(base)) return yield* Effect.fail(usage("the admin URL must not contain a user or a password"))
    if (/[\r\n]/.test(token ?? "")) return yield* Effect.fail(usage("the token must not contain a line break"))
    const { onStale = printStale, tenant = "default" } = target
    const names = Object.values(params)
    if (names.includes("")) return yield* Effect.fail(usage("the name must not be empty"))
    // A URL resolves these two segments even if they are encoded, so the request would reach another route.
    if (names.includes(".") || names.includes("..")) return yield* Effect.fail(usage('the name must not be "." or ".."'))
    const { method, path } = requestLineOf(route, { params, query: tenant === "default" ? query : { tenant, ...query } })
    const url = yield* Effect.try({
      try: () => new URL(`${base}/api/v1${path}`),
      catch: () => usage(`invalid URL: ${base}`)
    })
    let hasBegun = false
    const deadline = waitMsMax === 0 ? undefined : AbortSignal.timeout(waitMsMax)
    const answer = yield* Effect.tryPromise({
      try: async (signal) => {
        const response = await sendRequest(url, {
          method,
          headers: {
            ...(body === undefined ? {} : { "content-type": "application/json" }),
            ...(mustBeNew === true ? { "if-none-match": "*" } : {}),
            ...(ifMatch === undefined ? {} : { "if-match": ifMatch }),
            ...(prefer === undefined ? {} : { prefer }),
            ...(target.isTokenRequired === true ? tokenOnlyHeaders : {}),
            ...(token === undefined ? {} : { authorization: `Bearer ${token}` })
          },
          body: body === undefined ? undefined : stringifyWithBigInts(body),
          signal: deadline === undefined ? signal : AbortSignal.any([signal, deadline])
        })
        hasBegun = true
        const { headers, statusCode = 0 } = response
        if (statusCode >= 400) return refusal(statusCode, String(await bytesOf(response)))
        return { stale: headers[staleHeader], warning: headers[warningHeader], read: await read(response) }
      },
      catch: (error) => {
        if (deadline?.aborted === true)
          return unreachable(
            `the broker at ${base} did not answer within ${waitMsMax / 1000} s; the request may still take effect, so check before you retry`
          )
        if (hasBegun) return unreachable(`the answer of the broker at ${base} broke off: ${causeToString(error)}`)
        return unreachable(
          `no broker answers at ${base}: ${causeToString(error)}. Is it running? Set its address with --admin or EFFECTMQ_ADMIN_URL.`
        )
      }
    })
    if (answer instanceof CliFailure) return yield* Effect.fail(answer)
    if (answer.stale !== undefined) onStale(String(answer.stale))
    if (answer.warning !== undefined) printWarning(String(answer.warning))
    return answer.read
  })

const bytesOf = async (response: IncomingMessage): Promise<Buffer> => Buffer.concat(await response.toArray())

const decoded = <A, I>(bytes: Buffer, answer: Schema.Codec<A, I>): Effect.Effect<A, CliFailure> =>
  Effect.try({
    try: () => Schema.decodeUnknownSync(answer)(bytes.length === 0 ? undefined : parseWithBigInts(bytes.toString())),
    catch: (error) => failed(`unexpected response from the admin API: ${causeToString(error)}`)
  })

/** Calls a route, and decodes the answer with the caller's own schema, for instance to read only some fields. */
export const callAs = <Name extends RouteName, A, I>(
  target: AdminTarget,
  route: Name,
  input: CallInput<Name>,
  answer: Schema.Codec<A, I>
): Effect.Effect<A, CliFailure> =>
  Effect.flatMap(request(target, route, input as Input, bytesOf), (bytes) => decoded(bytes, answer))

/** Calls a route, and decodes the answer as the route declares it. An answer without a body is undefined. */
export const call = <Name extends RouteName>(
  target: AdminTarget,
  route: Name,
  ...[input]: InputArguments<Name>
): Effect.Effect<AnswerOf<Name>, CliFailure> =>
  Effect.flatMap(answerSchemaOf(route), (answer) => callAs(target, route, (input ?? {}) as CallInput<Name>, answer))

const updateRetries = Schedule.recurs(20).pipe(
  Schedule.addDelay(({ attempt }) => Effect.succeed(10 * attempt)),
  Schedule.jittered
)

/** The route that reads the object which another route changes. */
type ReaderOf<Name> = Name extends `${string} ${infer Path}` ? Extract<RouteName, `GET ${Path}`> : never

/** Reads an object and sends the change that `bodyOf` computes from it. Begins again if somebody else has changed the object in between. */
export const update = <Name extends RouteName>(
  target: AdminTarget,
  route: Name,
  input: Omit<RouteInput<Name>, "body">,
  bodyOf: (before: AnswerOf<ReaderOf<Name>>) => BodyOf<Name>
): Effect.Effect<AnswerOf<Name>, CliFailure> =>
  Effect.gen(function* () {
    const read = async (response: IncomingMessage) => [await bytesOf(response), response.headers.etag] as const
    const reader = route.replace(/^\w+/, "GET") as ReaderOf<Name>
    const schema = yield* answerSchemaOf(reader)
    const [bytes, ifMatch] = yield* request(target, reader, { ...(input as Input), query: {} }, read)
    const change: object = { ...input, body: bodyOf(yield* decoded(bytes, schema)), ifMatch }
    return yield* call(target, route, change as CallInput<Name>)
  }).pipe(Effect.retry({ schedule: updateRetries, while: (failure) => failure instanceof Outdated }))

/** The bytes of an answer that is a file. */
export const download = <Name extends RouteName>(
  target: AdminTarget,
  route: Name,
  ...[input]: InputArguments<Name>
): Effect.Effect<Buffer, CliFailure> => request(target, route, (input ?? {}) as Input, bytesOf)

/** The same as it comes, for what is large. */
export const receive = <Name extends RouteName>(
  target: AdminTarget,
  route: Name,
  input: CallInput<Name>
): Effect.Effect<ReadableStream<Uint8Array>, CliFailure> =>
  request(target, route, { ...(input as Input), answerMsMax: 0 }, async (response) => {
    // A chunk is read only on demand, and a cancellation ends a pending read.
    const chunks: AsyncIterator<Buffer> = response[Symbol.asyncIterator]()
    return new ReadableStream<Uint8Array>({
      pull: async (controller) => {
        const next = await chunks.next()
        if (next.done === true) controller.close()
        else controller.enqueue(next.value)
      },
      cancel: () => void response.destroy()
    })
  })
