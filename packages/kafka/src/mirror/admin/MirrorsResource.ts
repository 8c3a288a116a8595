/**
 * `/mirrors`. A mirror reaches the node's network and secrets, so only administrators of the cluster define one.
 */
import { differingFields } from "@effectmq/schemas/admin/Comparison"
import { issuesOf } from "@effectmq/schemas/json/issuesOf"
import { checkConsent } from "@effectmq/admin/callers/checkConsent"
import { handle } from "@effectmq/admin/http/handle"
import { readFromAllNodes } from "@effectmq/admin/http/readFromAllNodes"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import {
  AdminError,
  audited,
  badRequest,
  body,
  done,
  knownTenant,
  notFound,
  ofMetadata,
  ok,
  pathPart,
  tenant
} from "@effectmq/admin/http/AdminRequest"
import { type LagHistories, summedWithHistories } from "@effectmq/admin/monitoring/LagHistories"
import type { Resources } from "@effectmq/admin/Protocol"
import { randomId } from "@effectmq/metadata/Controller"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { MirrorView, showsLoss } from "@effectmq/schemas/admin/Mirrors"
import { mirrorRoutes } from "@effectmq/schemas/admin/routes/mirrorRoutes"
import { type ClusterMirror, clusterMirrors, isMirrorPaused, MirrorOptions } from "@effectmq/schemas/metadata/ClusterMirror"
import { jobNamePattern } from "@effectmq/schemas/metadata/Rule"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import type { RightsPorts } from "@effectmq/security/login/Rights"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import type { MirrorEngine } from "../MirrorEngine.js"
import { sumViews } from "./sumViews.js"

type Mirror = Definitions.Defined<ClusterMirror>

const promoteSecondsDefault = 20
/** A partition whose shard group is offline is sealed later. The answer then has the state `promoting`. */
const sealMsMax = 8000

const conflict = (message: string) => new AdminError({ status: 409, error: "Conflict", message })

const found = (tenantId: string, name: string) =>
  Effect.flatMap(Metadata, (metadata) =>
    Effect.mapError(Effect.fromNullishOr(Definitions.get(metadata.image(), clusterMirrors, tenantId, name)), () =>
      notFound(`there is no mirror ${name} in tenant ${tenantId}`)
    )
  )

const named = Effect.flatMap(Effect.all([tenant, pathPart("name")]), ([tenantId, name]) => found(tenantId, name))

/** Schema's own messages repeat the values, which may be secrets. */
const optionsInBody = Effect.flatMap(body(Schema.Unknown), (given) =>
  Effect.mapError(Schema.decodeUnknownEffect(MirrorOptions, { onExcessProperty: "error", reportInput: true })(given), (error) => {
    const paths = new Set(issuesOf(error).map(({ path }) => path.join(".") || "the body"))
    return badRequest(`missing, unknown or not valid: ${[...paths].join(", ")}`)
  })
)

/** `change` gets the mirror as it is now, and returns null to remove it. */
const update = (
  { name, tenant: tenantId }: Pick<Mirror, "name" | "tenant">,
  change: (current: Mirror | undefined, version: number) => ClusterMirror | null | AdminError
) =>
  Definitions.update(tenantId, (image) => {
    const current = Definitions.get(image, clusterMirrors, tenantId, name)
    const changed = change(current, image.version)
    if (changed instanceof AdminError) return Effect.fail(changed)
    const { revision = 0 } = current ?? {}
    const step =
      changed === null
        ? Definitions.remove(clusterMirrors, name, revision)
        : Definitions.put(clusterMirrors, name, changed, revision)
    return Effect.succeed({ steps: [step], result: undefined })
  }).pipe(Effect.mapError((error) => (error instanceof AdminError ? error : ofMetadata(error))))

const lossByDeletion = (view: MirrorView): string | undefined => {
  if (!showsLoss(view)) return undefined
  const reason = view.topics.some(({ lag }) => lag > 0) ? "lacks records of its source" : "allows clients that its source refuses"
  return `The mirror ${view.name} ${reason}. Its topics become writable as they are now.`
}

export const mirrorResources = (
  load: Effect.Effect<MirrorEngine>,
  { authenticator }: RightsPorts,
  histories: LagHistories
): Resources => {
  const viewOf = (mirror: Mirror) => Effect.map(load, (engine) => engine.viewOf(mirror))

  const put = handle(mirrorRoutes, "PUT /mirrors/:name", function* (request) {
    const [tenantId, name, options] = [yield* tenant, request.params.name, yield* optionsInBody]
    const mustBeNew = (yield* HttpServerRequest.HttpServerRequest).headers["if-none-match"] === "*"
    const { user } = options
    if (!jobNamePattern.test(name)) return yield* badRequest("a name has 1 to 100 letters, digits, - and _")
    if (user !== undefined && authenticator.holds?.({ tenant: tenantId, user, superuser: false }) === false)
      return yield* badRequest(`there is no user ${user} in tenant ${tenantId}`)
    const sourceClusterId = yield* Effect.mapError((yield* load).clusterIdOf(name, options), badRequest)
    yield* update({ tenant: tenantId, name }, (current, version) => {
      const siteSchemas = options.copiesSchemas === false ? undefined : (current?.value.siteSchemas ?? "wanted")
      const chosen = { options, siteSchemas, holdsInboundJobs: options.topics.includes("*") }
      if (current === undefined) return { id: randomId(), createdAtVersion: version, sourceClusterId, ...chosen }
      if (mustBeNew) return new AdminError({ status: 412, error: "Exists", message: `the mirror ${name} exists` })
      if (current.value.ending !== undefined) return conflict(`the mirror ${name} has ended: delete it first`)
      if (current.value.sourceClusterId !== sourceClusterId)
        return conflict(`the mirror ${name} copies another cluster than this source`)
      return { ...current.value, ...chosen, offsetSync: undefined }
    })
    yield* audited(tenantId, "mirror-put", name, `follow ${options.brokers.join()}`)
    return ok(yield* Effect.flatMap(found(tenantId, name), viewOf))
  })

  const compare = handle(mirrorRoutes, "POST /mirrors/:name/compare", function* () {
    const given = yield* optionsInBody
    return ok({ differences: differingFields((yield* named).value.options, given) })
  })

  const afterEnd = (mirror: Mirror, warnings: ReadonlyArray<string>, differences?: MirrorView["differences"]) =>
    Effect.gen(function* () {
      yield* (yield* load).awaitEnd(mirror, sealMsMax)
      const view = yield* Effect.flatMap(found(mirror.tenant, mirror.name), viewOf)
      return ok({ ...view, warnings: [...view.warnings, ...warnings], differences })
    })

  const promote = handle(mirrorRoutes, "POST /mirrors/:name/promote", function* (request) {
    const { acceptsOpenRights = false, timeoutSeconds = promoteSecondsDefault } = yield* request.body()
    const mirror = yield* named
    if (mirror.value.ending !== undefined) return yield* afterEnd(mirror, [])
    if (isMirrorPaused(mirror.value)) return yield* conflict("the mirror is paused since the restore: resume it, or fail over")
    const promotion = (yield* load).promote(mirror, { timeoutMs: timeoutSeconds * 1000, acceptsOpenRights })
    const { differences, hasClosedDefault, warnings } = yield* Effect.mapError(promotion, (reason) =>
      conflict(`the mirror was not promoted: ${reason}`)
    )
    if (hasClosedDefault) yield* audited(mirror.tenant, "acl-default", "deny")
    yield* audited(mirror.tenant, "mirror-promote", mirror.name, acceptsOpenRights ? "open rights accepted" : undefined)
    return yield* afterEnd(mirror, warnings, differences)
  })

  const failover = handle(mirrorRoutes, "POST /mirrors/:name/failover", function* () {
    const mirror = yield* named
    yield* update(mirror, (current) =>
      current === undefined
        ? notFound(`the mirror ${mirror.name} was deleted`)
        : { ...current.value, ending: current.value.ending ?? "failover" }
    )
    yield* audited(mirror.tenant, "mirror-failover", mirror.name)
    return yield* afterEnd(mirror, [])
  })

  const resume = handle(mirrorRoutes, "POST /mirrors/:name/resume", function* (request) {
    const { topic } = yield* request.body()
    const mirror = yield* named
    if (topic === undefined) {
      yield* update(mirror, (current) =>
        current?.value.isPausedByRestore === true
          ? { ...current.value, isPausedByRestore: undefined }
          : conflict(`no restore has paused the mirror ${mirror.name}: name the stopped topic`)
      )
      yield* audited(mirror.tenant, "mirror-resume", mirror.name)
      return ok(yield* Effect.flatMap(named, viewOf))
    }
    yield* Effect.mapError((yield* load).resume(mirror, topic), conflict)
    yield* audited(mirror.tenant, "mirror-resume", mirror.name, `topic ${topic}`)
    return ok(yield* viewOf(mirror))
  })

  const remove = handle(mirrorRoutes, "DELETE /mirrors/:name", function* (request) {
    const query = yield* request.query()
    const mirror = yield* found(yield* knownTenant(query.tenant), request.params.name)
    // Each node knows only the lag of its own partitions.
    const whole = Effect.flatMap(readFromAllNodes("mirrors", mirror.tenant, mirror.name), (summed) =>
      Schema.is(MirrorView)(summed) ? Effect.succeed(summed) : viewOf(mirror)
    )
    yield* checkConsent(query, Effect.map(whole, lossByDeletion))
    yield* update(mirror, (current) =>
      current === undefined || current.value.isPromoted === true ? null : { ...current.value, ending: "delete" }
    )
    yield* audited(mirror.tenant, "mirror-delete", mirror.name)
    yield* (yield* load).awaitEnd(mirror, sealMsMax)
    const left = Definitions.get((yield* Metadata).image(), clusterMirrors, mirror.tenant, mirror.name)
    if (left?.value.id !== mirror.value.id) return done
    const message = "the mirror has stopped copying, and is deleted as soon as all its partitions are online"
    return yield* new AdminError({ status: 503, error: "NodeUnavailable", message })
  })

  const list = handle(mirrorRoutes, "GET /mirrors", function* () {
    return ok(yield* Effect.forEach(Definitions.list((yield* Metadata).image(), clusterMirrors, yield* tenant), viewOf))
  })

  const history = Effect.map(named, (mirror) => ok(histories.of(mirror.tenant, mirror.name, agreedNowMs())))

  const handlers = [
    list,
    handle(mirrorRoutes, "GET /mirrors/:name", () => Effect.map(Effect.flatMap(named, viewOf), ok)),
    handle(mirrorRoutes, "GET /mirrors/:name/history", () => history),
    put,
    compare,
    promote,
    failover,
    resume,
    remove
  ]
  return { routes: mirrorRoutes, handlers, lists: { mirrors: summedWithHistories(sumViews) } }
}
