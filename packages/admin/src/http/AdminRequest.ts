/**
 * What the resources of the admin API share: reading path, query and body, and answering JSON. Every refusal is an `AdminError`.
 */
import { issuesOf, issueText } from "@effectmq/schemas/json/issuesOf"
import { retryOnConflict } from "@effectmq/metadata/commands/retryOnConflict"
import { fingerprintOf } from "@effectmq/metadata/core/deciders/preconditions"
import { isConflict } from "@effectmq/metadata/core/deciders/expectationOf"
import { areMoving } from "@effectmq/cluster/ShardGroups"
import { TenantQuery } from "@effectmq/schemas/admin/Queries"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import type { Messaging } from "@effectmq/messaging/Messaging"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { Metadata } from "@effectmq/metadata/Metadata"
import { CurrentSpan } from "@effectmq/metrics/tracing/Spans"
import type { JsonLimits } from "@effectmq/schemas/limits/JsonLimits"
import { parseWithBigInts, stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { Audit } from "@effectmq/security/Audit"
import { currentActor } from "@effectmq/security/audit/AuditActor"
import { AuditTrail } from "@effectmq/security/audit/AuditTrail"
import { type ChangedStates, changedValues } from "@effectmq/security/audit/core/changedValues"
import { statesInMetadata } from "@effectmq/security/audit/core/statesInMetadata"
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import * as HttpRouter from "effect/http/HttpRouter"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import type { Stream } from "effect/Stream"
import { AdminCaller, type AdminCallerService } from "../AdminCaller.js"
import { bodyText } from "./bodyText.js"
import { fittedMax, publishCostBytes } from "./fittedLimits.js"
import { firstPortionOf, type LazyFragment, responseOf } from "./Portion.js"
import { encodeList, encodeObject, type Items, parseInSlices } from "./slicedJson.js"

export class AdminError extends Data.TaggedError("AdminError")<{
  readonly status: number
  /** A stable name for programs. */
  readonly error: string
  readonly message: string
}> {}

export const badRequest = (message: string) => new AdminError({ status: 400, error: "BadRequest", message })
export const notFound = (message: string) => new AdminError({ status: 404, error: "NotFound", message })

const statusByTag: Readonly<Record<MetadataError["_tag"], number>> = {
  InvalidField: 400,
  InvalidTopic: 400,
  ClusterExists: 409,
  TenantExists: 409,
  TenantInUse: 409,
  TopicExists: 409,
  CommandIdReused: 409,
  NodeIdTaken: 409,
  InvalidMembership: 409,
  UpgradeNeeded: 409,
  UserChanged: 409,
  DefinitionChanged: 409,
  UnknownTenant: 404,
  UnknownTopic: 404,
  UnknownUser: 404,
  UnknownAcl: 404,
  UnknownBan: 404,
  UnknownConfig: 404,
  UnknownNode: 404,
  LimitReached: 507,
  MetadataUnavailable: 503
}

/** A refusal of the metadata as one of the admin API. */
export const ofMetadata = (error: MetadataError): AdminError =>
  isConflict(error)
    ? new AdminError({ status: 409, error: "Conflict", message: "too many simultaneous changes of the same object: try again" })
    : new AdminError({ status: statusByTag[error._tag], error: error._tag, message: error.message })

/** The request's change is compared with the metadata as they are now. */
export const noteImageBefore: Effect.Effect<void, never, Metadata> = Effect.zipWith(currentActor, Metadata, (actor, metadata) => {
  if (actor !== undefined) actor.imageBefore = metadata.image()
})

/** Runs a change that reads the image and submits commands with preconditions. It runs again if another change came first. */
export const readThenWrite = <A, R>(
  attempt: Effect.Effect<A, MetadataError | AdminError, R>
): Effect.Effect<A, AdminError, R | Metadata> =>
  Effect.mapError(retryOnConflict(Effect.andThen(noteImageBefore, attempt)), (error) =>
    error instanceof AdminError ? error : ofMetadata(error)
  )

const entityTagOf = (value: unknown): string => `"${fingerprintOf(value)}"`

/** Answers with an `ETag`, which a client that computes a change from the value sends back as `If-Match`. The tag depends on `state` alone. */
export const okWithTag = <A>(value: A, state: unknown = value): Answer<A> =>
  HttpServerResponse.setHeader(ok(value), "etag", entityTagOf(state))

/** Checks the request's `If-Match` (RFC 9110, section 13.1.1). `current` is undefined if the object does not exist. */
export const checkIfMatch = (what: string, current: unknown) =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, ({ headers }) => {
    const tags = headers["if-match"]?.split(",").map((tag) => tag.trim())
    if (tags === undefined || (current !== undefined && (tags.includes("*") || tags.includes(entityTagOf(current)))))
      return Effect.void
    const message = current === undefined ? `${what} does not exist` : `${what} has changed since it was read`
    return Effect.fail(new AdminError({ status: 412, error: "PreconditionFailed", message }))
  })

/** A message repeats the value that it refuses. */
const issueLengthMax = 1000

const refusalOf = (error: Schema.SchemaError): string => {
  try {
    const issues = issuesOf(error)
    // An optional field also fails as `undefined` or `null`, which tells the caller nothing.
    const useful = issues.filter(({ message }) => !/^Expected (undefined|null), actual /.test(message))
    return (useful.length === 0 ? issues : useful)
      .map(({ message, path }) => ({ path, message: message.replace(/^Expected (.*?), actual /s, "expected $1, got ") }))
      .map(issueText)
      .map((text) => (text.length > issueLengthMax ? `${text.slice(0, issueLengthMax)}...` : text))
      .join("; ")
  } catch {
    // What was given is told too, and may be nested deeper than the stack is.
    return "invalid value"
  }
}

/** Of one request. */
export const bodyBytesMax = 1024 * 1024
/** The limit of a request that publishes an AMQP message. Such a body fits into one frame between nodes. */
export const publishBytesMax = 12 * 1024 * 1024
export const bodyLimits: JsonLimits = { valuesMax: 100_000, depthMax: 200 }

/** Of the line and the headers of one request: a client id of 65,535 bytes fits into its path, however it is escaped. */
export const headerBytesMax = 256 * 1024

export interface BodyOptions {
  readonly bytesMax?: number
  readonly valuesMax?: number
  /** The setting that these limits come from. A refusal names it. */
  readonly setting?: string
  /** Fields that the schema does not name are passed over: for files that others wrote. */
  readonly ignoresOthers?: boolean
  /** Integers beyond 2^53 are read as bigints: for bodies with AMQP tables. */
  readonly hasBigInts?: boolean
}

const adviceOf = (setting: string | undefined): string => (setting === undefined ? "" : `: see ${setting}`)

/** The limit that applies on this node, and the setting that a refusal names. */
const fitted = (
  budget: Budget,
  max: number,
  setting: string | undefined,
  costBytes: number
): readonly [number, string | undefined] => {
  const fittingMax = fittedMax(budget, max, costBytes)
  return [fittingMax, fittingMax < max ? "node.memoryBytes" : setting]
}

/** The text of a body, or the refusal 413. `checkLength` refuses a body by its declared length, and does not read it. */
export const limitedBody = (request: HttpServerRequest.HttpServerRequest, wantedBytesMax: number, wantedBy?: string) => {
  const checked = Effect.flatMap(MemoryBudget, (budget) => {
    // A limit without a setting is that of a publish.
    const [bytesMax, setting] = fitted(budget, wantedBytesMax, wantedBy, wantedBy === undefined ? publishCostBytes : 8)
    const tooLarge = () => {
      const message = `the body has more than ${bytesMax} bytes, or could not be read${adviceOf(setting)}`
      return new AdminError({ status: 413, error: "BodyTooLarge", message })
    }
    return Number(request.headers["content-length"] ?? 0) > bytesMax
      ? Effect.failSync(tooLarge)
      : Effect.succeed({ bytesMax, tooLarge })
  })
  const text = Effect.flatMap(checked, ({ bytesMax, tooLarge }) => Effect.mapError(bodyText(request, bytesMax), tooLarge))
  return { checkLength: Effect.asVoid(checked), text }
}

/** The JSON body; refused where it has a field too many. An absent body is an empty object. */
export const body = <A, I>(
  schema: Schema.Codec<A, I>,
  {
    bytesMax = bodyBytesMax,
    hasBigInts = false,
    ignoresOthers = false,
    setting,
    valuesMax = bodyLimits.valuesMax
  }: BodyOptions = {}
): Effect.Effect<A, AdminError, HttpServerRequest.HttpServerRequest> =>
  Effect.gen(function* () {
    const text = yield* limitedBody(yield* HttpServerRequest.HttpServerRequest, bytesMax, setting).text
    const [fittingMax, limitedBy] = fitted(yield* MemoryBudget, valuesMax, setting, 256)
    const limits = { ...bodyLimits, valuesMax: fittingMax }
    const content = yield* Effect.mapError(
      parseInSlices(text.trim() === "" ? "{}" : text, limits, hasBigInts ? parseWithBigInts : JSON.parse),
      (fault) => {
        if (!fault.includes("values")) return badRequest(`the body ${fault}`)
        const message = `the body ${fault}${adviceOf(limitedBy)}`
        return fittingMax < valuesMax ? new AdminError({ status: 413, error: "BodyTooLarge", message }) : badRequest(message)
      }
    )
    noteAllocated(text.length)
    return yield* decoded(schema, content, ignoresOthers)
  })

/** Parsed JSON as the schema reads it. It stops at the first error: describing all of them can take seconds. */
export const decoded = <A, I>(schema: Schema.Codec<A, I>, content: unknown, ignoresOthers: boolean) => {
  const onExcessProperty = ignoresOthers ? "ignore" : "error"
  return Effect.mapError(Schema.decodeUnknownEffect(schema, { onExcessProperty, reportInput: true })(content), (error) =>
    badRequest(refusalOf(error))
  )
}

/** The query's parameters; refused where there is one too many. */
export const query = <A, I extends Readonly<Record<string, string | ReadonlyArray<string> | undefined>>>(
  fields: Schema.Codec<A, I>
) =>
  Effect.mapError(HttpServerRequest.schemaSearchParams(fields, { onExcessProperty: "error", reportInput: true }), (error) =>
    badRequest(refusalOf(error))
  )

/** The tenant that a request is about; there must be one. */
export const tenant = Effect.flatMap(query(TenantQuery), (parameters) => knownTenant(parameters.tenant))

/** Whether the request has `If-None-Match: *`, which forbids it to replace anything. */
export const mustBeNew = Effect.map(HttpServerRequest.HttpServerRequest, ({ headers }) => headers["if-none-match"] === "*")

export const knownTenant = (tenantId: string): Effect.Effect<string, AdminError, Metadata> =>
  Effect.flatMap(Metadata, (metadata) =>
    metadata.image().tenantsById.has(tenantId)
      ? Effect.succeed(tenantId)
      : Effect.fail(new AdminError({ status: 404, error: "UnknownTenant", message: `there is no tenant ${tenantId}` }))
  )

export const tenantCreatedAtMs = (tenantId: string): Effect.Effect<number, never, Metadata> =>
  Effect.map(Metadata, (metadata) => metadata.image().tenantsById.get(tenantId)?.createdAtMs ?? 0)

/** The space of a tenant that is there; asking for another one must not make it. It must not be kept beyond the request. */
export const spaceOf = (
  messaging: typeof Messaging.Service,
  tenantId: string
): Effect.Effect<TenantSpace, AdminError, Metadata> =>
  Effect.gen(function* () {
    yield* knownTenant(tenantId)
    return yield* Effect.mapError(
      messaging.borrow(tenantId),
      (error) => new AdminError({ status: 503, error: error._tag, message: error.message })
    )
  })

const authorOf = ({ user }: AdminCallerService): string => (user === undefined ? "admin API" : `admin API, user ${user}`)

/** Records a publish in the audit log. It is no change, so it does not push one out of the recent changes. */
export const auditedPublish = (tenantId: string, action: string, target: string, detail?: string): Effect.Effect<void> =>
  Effect.gen(function* () {
    const actor = yield* currentActor
    if (actor !== undefined) actor.isRecorded = true
    const by = authorOf(yield* AdminCaller)
    ;(yield* AuditTrail)?.record("changes", { kind: "admin-change", tenant: tenantId, by, action, target, detail })
  })

/**
 * Records a change that was made through the API. `detail` says in words what the object is now. `states` are needed only for objects that
 * `statesInMetadata` does not find.
 */
export const audited = (
  tenantId: string,
  change: string,
  target: string,
  detail?: string,
  states?: ChangedStates
): Effect.Effect<void, never, Audit | Metadata> =>
  Effect.gen(function* () {
    const by = authorOf(yield* AdminCaller)
    const span = yield* CurrentSpan
    const actor = yield* currentActor
    if (actor !== undefined) actor.isRecorded = true
    const images = actor?.imageBefore && { before: actor.imageBefore, after: (yield* Metadata).image() }
    const values = changedValues(states ?? (images && statesInMetadata(images, { tenant: tenantId, change, target })))
    ;(yield* Audit).record({
      kind: "admin-change",
      tenant: tenantId,
      by,
      change,
      target,
      ...(detail === undefined ? {} : { detail }),
      ...(values === undefined ? {} : { values }),
      ...(span?.sampled === true ? { trace: { traceId: span.traceId, spanId: span.spanId } } : {})
    })
  })

/** A part of the path, decoded. */
export const pathPart = (name: string): Effect.Effect<string, never, HttpRouter.RouteContext> =>
  Effect.map(HttpRouter.params, (params) => params[name] ?? "")

declare const answerType: unique symbol

/** A response whose JSON is an `A`. The member exists only for the compiler, which compares it with the route's declared answer. */
export interface Answer<A> extends HttpServerResponse.HttpServerResponse {
  readonly [answerType]?: () => A
}

const json = (value: unknown, status: number) =>
  HttpServerResponse.text(stringifyWithBigInts(value), { status, contentType: "application/json" })

export const ok = <A>(value: A): Answer<A> => json(value, 200)

/**
 * As `ok` for a list that may be long. Its items are converted and serialised while the client reads, which may be after the route has
 * returned. A failure after the first 256 KiB closes the connection. `weightOf` tells for how many items one counts that contains lists itself.
 */
export const okList: {
  <A, E = never, B = A>(
    items: Items<A, E>,
    convert?: (item: A) => B,
    weightOf?: (item: A) => number
  ): Effect.Effect<Answer<ReadonlyArray<B>>, E>
  <A, E = never>(
    items: Items<A, E>,
    convert: (item: A) => unknown,
    weightOf?: (item: A) => number
  ): Effect.Effect<Answer<ReadonlyArray<unknown>>, E>
} = <A, E>(items: Items<A, E>, convert: (item: A) => unknown = (item) => item, weightOf?: (item: A) => number) =>
  Effect.map(firstPortionOf(encodeList(items, convert, 0, weightOf)), responseOf)

type Collected<A> = { [K in keyof A]: A[K] extends Stream<infer Item, unknown> ? ReadonlyArray<Item> : A[K] }

/** The same for an object whose members may be long lists, or streams of items that fail with `E`. */
export const okWithLists = <E = never, A extends object = object>(value: A): Effect.Effect<Answer<Collected<A>>, E> =>
  Effect.map(firstPortionOf(encodeObject(value) as Stream<LazyFragment, E>), responseOf)

export const created = <A>(value: A): Answer<A> => json(value, 201)
export const done: Answer<undefined> = HttpServerResponse.empty({ status: 204 })

export const errorResponse = (error: AdminError) =>
  HttpServerResponse.jsonUnsafe(
    { error: error.error, message: error.message },
    // The rest of a body that was not read must not be taken for the next request.
    { status: error.status, ...(error.status === 413 ? { headers: { connection: "close" } } : {}) }
  )

/** The tenant's space in each shard group of this node, which may have none. */
export const spacesOf = (
  messaging: typeof Messaging.Service,
  tenantId: string
): Effect.Effect<ReadonlyArray<TenantSpace>, AdminError, Metadata> =>
  Effect.gen(function* () {
    yield* messaging.spaces().length === 0 && (yield* areMoving) ? knownTenant(tenantId) : spaceOf(messaging, tenantId)
    return messaging.spaces().filter((space) => space.tenant === tenantId)
  })
