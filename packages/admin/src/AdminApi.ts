/**
 * Everything below `/api/v1`, one resource per file.
 */
import * as HttpRouter from "effect/http/HttpRouter"
import { explainNotFound, withPartWarnings } from "./http/composedServer.js"
import { dispatch, type Responder, wrapHandlers } from "./http/dispatch.js"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Spans } from "@effectmq/metrics/tracing/Spans"
import { staleHeader, warningHeader } from "@effectmq/schemas/admin/AdminError"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import * as AclResource from "./access/AclResource.js"
import { AdminCaller } from "./AdminCaller.js"
import { headerBytesMax, ofMetadata } from "./http/AdminRequest.js"
import { signInPath } from "./callers/AdminGuard.js"
import { AdminServer, type ApiApp, withErrors } from "./AdminServer.js"
import * as AlarmsResource from "./status/AlarmsResource.js"
import * as ApiKeysResource from "./access/ApiKeysResource.js"
import * as AuthoritiesResource from "./access/AuthoritiesResource.js"
import { acceptClusterTokens } from "./callers/clusterTokens.js"
import * as AuditResource from "./audit/AuditResource.js"
import * as BackupResource from "./backup/BackupResource.js"
import * as BacklogResource from "./clients/BacklogResource.js"
import { answerOfBytes } from "./watches/answerBytes.js"
import * as BansResource from "./access/BansResource.js"
import * as BrokersResource from "./cluster/BrokersResource.js"
import * as ChangesResource from "./audit/ChangesResource.js"
import * as ClientErrorsResource from "./clients/ClientErrorsResource.js"
import { withSpans } from "./http/AdminSpans.js"
import * as ClientTraces from "./clients/ClientTraces.js"
import { ServerSettings } from "./ServerSettings.js"
import * as ClusterResource from "./cluster/ClusterResource.js"
import * as ConfigResource from "./config/ConfigResource.js"
import * as ConnectionsResource from "./clients/ConnectionsResource.js"
import * as DelayedResource from "./topics/DelayedResource.js"
import * as EncryptionResource from "./cluster/EncryptionResource.js"
import * as EventsResource from "./watches/EventsResource.js"
import * as FleetResource from "./clients/FleetResource.js"
import * as HistoryResource from "./status/HistoryResource.js"
import { wholeResponseOf } from "./http/Portion.js"
import { auditedRoute, auditWrongTokens } from "./audit/auditedRoute.js"
import { checkRoute } from "./callers/checkRoute.js"
import * as BackupParticipant from "./backup/BackupParticipant.js"
import * as CompatibilityResource from "./cluster/CompatibilityResource.js"
import * as DiagnosticsResource from "./status/DiagnosticsResource.js"
import { requestOf } from "./forwarding/forwardedHttp.js"
import { serveScrape } from "./views/serveScrape.js"
import { serveView } from "./views/serveView.js"
import { acceptTokens, enforceBans, followLogins } from "./callers/principalCallers.js"
import * as LoginsResource from "./access/LoginsResource.js"
import * as OpenApi from "./http/OpenApi.js"
import { markedWhileRestoring } from "./clients/markedWhileRestoring.js"
import * as OtherNodes from "./forwarding/OtherNodes.js"
import * as PublishResource from "./topics/PublishResource.js"
import * as RecordsResource from "./topics/RecordsResource.js"
import * as RetainedResource from "./topics/RetainedResource.js"
import { type Resources, ServedProtocols } from "./Protocol.js"
import * as RolesResource from "./access/RolesResource.js"
import { routes as ownRoutes, type Routes } from "./http/Routes.js"
import * as RoutingResource from "./routing/RoutingResource.js"
import * as SealedResource from "./topics/SealedResource.js"
import * as SignInResource from "./access/SignInResource.js"
import * as StatusResource from "./status/StatusResource.js"
import * as StorageResource from "./cluster/StorageResource.js"
import * as TenantsResource from "./access/TenantsResource.js"
import * as TopicsResource from "./topics/TopicsResource.js"
import * as TraceResource from "./clients/TraceResource.js"
import * as UsersResource from "./access/UsersResource.js"
import * as Watches from "./watches/Watches.js"
import * as UsageResource from "./usage/UsageResource.js"
import * as WholeChanges from "./http/WholeChanges.js"

const ownHandlers = [
  ...SignInResource.handlers,
  ...EventsResource.handlers,
  ...TraceResource.handlers,
  ...StatusResource.handlers,
  ...BrokersResource.handlers,
  ...DiagnosticsResource.handlers,
  ...ClusterResource.handlers,
  ...CompatibilityResource.handlers,
  ...BackupResource.handlers,
  ...TenantsResource.handlers,
  ...UsageResource.handlers,
  ...UsersResource.handlers,
  ...FleetResource.handlers,
  ...LoginsResource.handlers,
  ...RolesResource.handlers,
  ...ApiKeysResource.handlers,
  ...AuthoritiesResource.handlers,
  ...AclResource.handlers,
  ...BansResource.handlers,
  ...TopicsResource.handlers,
  ...RecordsResource.handlers,
  ...PublishResource.handlers,
  ...RoutingResource.handlers,
  ...StorageResource.handlers,
  ...EncryptionResource.handlers,
  ...AuditResource.handlers,
  ...SealedResource.handlers,
  ...ClientErrorsResource.handlers,
  ...ConnectionsResource.handlers,
  ...BacklogResource.handlers,
  ...ChangesResource.handlers,
  ...RetainedResource.handlers,
  ...DelayedResource.handlers,
  ...AlarmsResource.handlers,
  ...HistoryResource.handlers,
  ...ConfigResource.handlers
]

/** Every route there is with these resources of protocols, and its description. */
export const withResources = (resources: ReadonlyArray<Resources>) => {
  // In the bundled command, an entry is a getter that builds the route's schemas.
  const entries = [ownRoutes, ...resources.map((one) => one.routes)].map(Object.getOwnPropertyDescriptors)
  const routes: Routes = Object.defineProperties({}, Object.assign({}, ...entries))
  const ofProtocols = resources.flatMap((one) => one.handlers)
  return { routes, handlers: [...ownHandlers, OpenApi.handler(routes), ...ofProtocols] }
}

type Api = ReturnType<typeof withResources>

const prefix = "/api/v1"

/** Roles hold here, whatever a page shows. */
const allowed = ({ handlers, routes }: Api) =>
  wrapHandlers(handlers, (handler) =>
    Effect.gen(function* () {
      const { route } = yield* HttpRouter.RouteContext
      yield* checkRoute(routes[`${route.method} ${route.path}`])
      return yield* handler
    }).pipe(auditedRoute)
  )

/** These speak of this node, or say themselves how far what they tell is confirmed. */
const ownWords = [
  signInPath,
  "/api/v1/events",
  "/api/v1/openapi.json",
  "/api/v1/status",
  "/api/v1/alarms",
  "/api/v1/cluster",
  "/api/v1/history",
  "/api/v1/diagnostics",
  "/api/v1/backup",
  "/api/v1/trace"
]

/** An export, or the backup of a whole node. */
const copiesMetadata = (url: string): boolean => /^\/api\/v1\/(backup|cluster\/export)/.test(url) && !/[?&]process=/.test(url)

/**
 * Whatever is read here is what the cluster last acknowledged, on whichever node it is asked. Where no majority confirms that, a
 * change fails at once and a read is answered with what this node knew last, and says so.
 */
const confirmed = <E, R>(app: Responder<E, R>) =>
  Effect.gen(function* () {
    const request = yield* HttpServerRequest.HttpServerRequest
    // Whoever watches is told of the next change anyhow.
    const { isWatching = false } = yield* AdminCaller
    if (isWatching || (ownWords.some((path) => request.url.startsWith(path)) && !copiesMetadata(request.url))) return yield* app
    const metadata = yield* Metadata
    const synced = yield* Effect.result(metadata.sync)
    if (Result.isSuccess(synced)) return yield* markedWhileRestoring(request.url, app)
    if (request.method !== "GET") return yield* Effect.fail(ofMetadata(synced.failure))
    return HttpServerResponse.setHeader(yield* app, staleHeader, synced.failure.message)
  })

// A client id or topic in a path is as long as its name may be.
const appOf = (api: Api) => confirmed(withPartWarnings(dispatch(allowed(api), { prefix, parameterLengthMax: headerBytesMax })))

type Request = HttpServerRequest.HttpServerRequest
type Needs = Exclude<Effect.Services<ReturnType<typeof appOf>>, Request | Watches.Watches | RoutingResource.ClusterLook>

/** What a path answers, as a whole. */
const look =
  (api: ApiApp, routes: Routes): Watches.Look =>
  (path, role, caller) => {
    // Files and streams are fetched, not watched.
    if (routes[`GET ${path.replace(/\?.*/, "")}`]?.contentType !== undefined) {
      const refusal = { error: "NotWatched", message: `${path} cannot be watched` }
      return Effect.succeed({ status: 400, text: JSON.stringify(refusal) })
    }
    const request = requestOf("GET", `/api/v1${path}`, undefined)
    return Effect.flatMap(api, wholeResponseOf).pipe(
      withErrors,
      Effect.map(({ body, headers, status }) =>
        // A spread would decode the whole text.
        Object.assign(answerOfBytes(status, body._tag === "Uint8Array" ? body.body : Buffer.alloc(0)), {
          stale: headers[staleHeader],
          warning: headers[warningHeader]
        })
      ),
      Effect.provideService(AdminCaller, { user: undefined, ...caller, role, isWatching: true }),
      Effect.provideService(HttpServerRequest.HttpServerRequest, request),
      Effect.scoped
    )
  }

const mounted = Layer.effectDiscard(
  Effect.gen(function* () {
    const server = yield* AdminServer
    const { gate } = server
    yield* Effect.all([
      enforceBans(gate),
      followLogins(gate),
      acceptTokens(gate),
      acceptClusterTokens(gate),
      auditWrongTokens(gate)
    ])
    const resources = [...(yield* ServedProtocols).values()].flatMap((one) => one.resources ?? [])
    const served = withResources(resources)
    const whole = yield* WholeChanges.make
    const given = yield* Effect.context<Needs>()
    const lookAt: Watches.Look = (...asked) => look(api, served.routes)(...asked)
    const { live } = yield* ServerSettings
    const watches: Watches.WatchesService = yield* Watches.make(lookAt, () => live.current["admin.watchedPathsMax"])
    const context = given.pipe(Context.add(Watches.Watches, watches), Context.add(RoutingResource.ClusterLook, lookAt))
    const own = Effect.updateContext(whole(appOf(served)), (request: Context.Context<Request>) => Context.merge(context, request))
    const ofCluster = yield* OtherNodes.make(own, resources, served.routes, live.current["admin.importBytesMax"])
    // A node without protocols has passed such a request on to a broker by now.
    const api = Effect.catchTag(ofCluster, "RouteNotFound", (error) => Effect.fail(explainNotFound(served.routes, error)))
    // The HTTP server is older than the exporter.
    yield* server.mount(Effect.provideService(withSpans(api, Object.keys(served.routes)), Spans, yield* Spans))
    for (const { scrape, view } of (yield* ServedProtocols).values()) {
      if (view !== undefined) yield* serveView(view)
      if (scrape !== undefined) yield* serveScrape(scrape, own)
    }
  })
).pipe(Layer.provide([ClientTraces.layer, BackupParticipant.layer]))

/** Answers `/api/v1` while it lives, with the resources of the protocols that `Protocols.layer` has started. */
export const layerStrict = Layer.provide(mounted, HistoryResource.layer)

/** For a simulation, in which the real disk must not be measured. */
export const withoutHistory = Layer.provide(mounted, Layer.succeed(HistoryResource.History, { samples: () => [] }))
