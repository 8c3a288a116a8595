/**
 * The admin API over parts in memory, reached by HTTP as a client would.
 */
import * as Alarms from "@effectmq/metrics/Alarms"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as Messaging from "@effectmq/messaging/Messaging"
import type { AuditEvent } from "@effectmq/security/Audit"
import * as AclAuthorizer from "@effectmq/security/AclAuthorizer"
import * as AuditLog from "@effectmq/security/AuditLog"
import * as Bans from "@effectmq/security/Bans"
import * as OptionalParts from "@effectmq/security/OptionalParts"
import * as PasswordHash from "@effectmq/security/PasswordHash"
import * as RecentChanges from "@effectmq/security/RecentChanges"
import * as RecentErrors from "@effectmq/security/RecentErrors"
import * as UsersAuthenticator from "@effectmq/security/UsersAuthenticator"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { resolve, settingsWith } from "@effectmq/schemas/config/Settings"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import * as AdminApi from "@effectmq/admin/AdminApi"
import * as AdminServer from "@effectmq/admin/AdminServer"
import { type ProtocolAdmin, ServedProtocols } from "@effectmq/admin/Protocol"
import { mqttAdmin } from "@effectmq/mqtt/admin/mqttAdmin"
import type { SessionFacts } from "@effectmq/mqtt/admin/Sessions"
import { Sessions } from "@effectmq/mqtt/admin/Sessions"
import * as NodeState from "@effectmq/admin/NodeState"
import * as Server from "../src/Server.js"
import * as ClusterSettings from "../src/settings/ClusterSettings.js"
import * as ServerSettings from "@effectmq/admin/ServerSettings"

export interface Answer {
  readonly status: number
  // biome-ignore lint/suspicious/noExplicitAny: JSON of many shapes, looked into by the tests
  readonly body: any
  readonly headers: Headers
}

const settingsLayer = (settings: Settings) => ServerSettings.layer({ ...Result.getOrThrow(resolve({})), settings })

const subscription = { qos: 1, noLocal: false, retainAsPublished: true, subscriptionId: undefined }

const inflight = {
  packetId: 7,
  qos: 1,
  state: "sent",
  dup: false,
  message: { topic: "a/1", payloadStart: 2, payloadEnd: 5, publishedAtMs: 1000 }
}

const session = (clientId: string, connected: boolean): SessionFacts => ({
  clientId,
  user: connected ? "alice" : undefined,
  address: "10.0.0.1",
  version: 5,
  expirySeconds: 60,
  connectedAtMs: 1000,
  disconnectedAtMs: connected ? 0 : 2000,
  client: connected ? { lastTopic: "out/1" } : undefined,
  outbound: { inflightCount: 1, queuedCount: 2, inOrder: () => [inflight] },
  subscriptionCount: 2,
  subscriptions: new Map([
    ["a/#", { subscription }],
    [`own/${clientId}`, { subscription }]
  ])
})

/** Two sessions, one of them connected. */
const sessionsLayer = Layer.sync(Sessions, () => {
  const byClientId = new Map(["here", "away"].map((clientId) => [clientId, session(clientId, clientId === "here")]))
  return {
    recentDisconnect: () => undefined,
    slowSubscribers: (tenant: string) =>
      tenant === "default" ? [{ clientId: "here", topic: "a/b", latencyMs: 900, deliveries: 2, lastAtMs: 1000 }] : [],
    ofTenant: (tenant: string) =>
      tenant === "default"
        ? {
            persistentCount: byClientId.size,
            get: (clientId: string) => byClientId.get(clientId),
            values: () => byClientId.values(),
            kick: (clientId: string) => byClientId.get(clientId)?.client !== undefined,
            clear: (clientId: string) => byClientId.get(clientId)?.outbound.queuedCount,
            waitingFor: () => undefined,
            lastDisconnectOf: () => undefined,
            delete: (clientId: string) => byClientId.delete(clientId),
            deleteAll: () => byClientId.clear()
          }
        : undefined
  }
})

/** Changes made through the API that was started last. */
export const auditEvents: Array<AuditEvent> = []

const messagesInMemory = Messaging.layer({ engine: "memory", durability: "os", logShards: 1 }).pipe(
  Layer.provideMerge(ShardEngines.layer({}))
)

/** Everything the API needs. */
export const parts = (settings: Settings) => UsersAuthenticator.layer().pipe(Layer.provideMerge(withoutUsers(settings)))

const withoutUsers = (settings: Settings) =>
  Layer.mergeAll(
    Alarms.layer(),
    PasswordHash.layer({ costLog2: 4, scramIterations: 4096 }),
    Layer.suspend(() => {
      auditEvents.length = 0
      return AuditLog.layerMemory(auditEvents)
    }),
    Layer.provide(AclAuthorizer.layer({ defaultEffect: settings["auth.defaultAcl"] }), AuditLog.layerMemory([])),
    Bans.layerNone,
    RecentChanges.layer,
    RecentErrors.layer,
    sessionsLayer,
    messagesInMemory
  ).pipe(
    Layer.provideMerge(ClusterSettings.layer),
    Layer.provideMerge(Layer.merge(MetadataStore.layerMemory(), settingsLayer(settings))),
    Layer.provideMerge(Layer.mergeAll(PrometheusMeters.layer(), NodeState.layer, OptionalParts.layerNone))
  )

type OtherProtocols = Readonly<Record<string, ProtocolAdmin>>

/** The admin API of a node that serves MQTT and these other protocols. */
export const adminApi = (others: OtherProtocols = {}) => {
  const served = Effect.map(Sessions, (sessions) => new Map(Object.entries({ mqtt: mqttAdmin(sessions), ...others })))
  return Layer.provide(AdminApi.layerStrict, Layer.effect(ServedProtocols, served))
}

export const layer = (overrides: Partial<Settings> = {}, others: OtherProtocols = {}) => {
  const settings = settingsWith({ "admin.http.port": 0, ...overrides })
  const server = AdminServer.layer({
    host: settings["admin.http.host"],
    port: settings["admin.http.port"],
    token: settings["admin.token"],
    metrics: settings["metrics.enabled"]
  })
  return adminApi(others).pipe(Layer.provideMerge(server), Layer.provideMerge(parts(settings)))
}

/** The whole server, on free ports and a folder of its own. */
export const wholeServer = (protocols?: ReadonlyArray<Server.ServerProtocol>, flags: ReadonlyArray<string> = []) =>
  Layer.unwrap(
    Effect.gen(function* () {
      const data = yield* Effect.acquireRelease(
        Effect.sync(() => mkdtempSync(join(tmpdir(), "effectmq-admin-"))),
        (path) => Effect.sync(() => rmSync(path, { recursive: true, force: true }))
      )
      const ports = ["admin.http", "mqtt.tcp", "mqtt.ws", "kafka.tcp", "amqp.tcp"].map((listener) => `${listener}.port=0`)
      return Server.layer(
        ServerSettings.make(yield* Effect.fromResult(resolve({ flags: [`data.dir=${data}`, ...ports, ...flags] }))),
        undefined,
        protocols
      )
    })
  )

export interface RequestOptions {
  readonly method?: string
  readonly body?: unknown
  readonly headers?: Record<string, string>
}

export const request = (path: string, options: RequestOptions = {}): Effect.Effect<Answer, never, AdminServer.AdminServer> =>
  Effect.flatMap(AdminServer.AdminServer, ({ port }) =>
    Effect.promise(async () => {
      const response = await fetch(`http://127.0.0.1:${port}${path}`, {
        method: options.method ?? "GET",
        headers: { ...options.headers },
        ...(options.body === undefined
          ? {}
          : { body: typeof options.body === "string" ? options.body : JSON.stringify(options.body) })
      })
      const text = await response.text()
      const json = response.headers.get("content-type")?.includes("json") === true
      return { status: response.status, body: json ? JSON.parse(text) : text, headers: response.headers }
    })
  )

export const api = (path: string, options: RequestOptions = {}) => request(`/api/v1${path}`, options)
