/**
 * A node with the roles of `node.roles` in one process, on files: this page chooses the adapters, `Main` runs it.
 *
 * Each chain of Layers starts from its last line upward, and stops the other way round: clients first, the admin HTTP server last.
 */
import { MetadataLimits } from "@effectmq/metadata/MetadataLimits"
import * as NameReuse from "@effectmq/cluster/deletion/NameReuse"
import * as ReplacedTenants from "@effectmq/cluster/deletion/ReplacedTenants"
import * as ShardLifecycle from "@effectmq/cluster/ShardLifecycle"
import * as Groups from "./cluster/Groups.js"
import * as PartsCheck from "./cluster/PartsCheck.js"
import * as MemoryBudget from "./memory/memoryBudget.js"
import * as YoungCollections from "./memory/youngCollections.js"
import * as TenantMemory from "./memory/tenantMemory.js"
import * as MemoryMeters from "./memory/MemoryMeters.js"
import * as Mirrors from "./protocols/Mirrors.js"
import { resolve } from "node:path"
import * as Messaging from "@effectmq/messaging/Messaging"
import * as NodePublisher from "@effectmq/messaging/publisher/NodePublisher"
import * as Rules from "@effectmq/rules/Rules"
import * as SealedPayloads from "@effectmq/messaging/pipeline/SealedPayloads"
import * as TopicPartitions from "@effectmq/topics/TopicPartitions"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import * as Alarms from "@effectmq/metrics/Alarms"
import type { Meters } from "@effectmq/metrics/Meters"
import * as OtlpSpans from "@effectmq/metrics/tracing/OtlpSpans"
import * as PacketTraces from "@effectmq/network/clients/PacketTraces"
import { TcpCarrier } from "@effectmq/network/sockets/TcpCarrier"
import { version } from "@effectmq/schemas/Version"
import * as ProcessMeters from "@effectmq/metrics/process/ProcessMeters"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as DirectoryLock from "@effectmq/storage/disk/DirectoryLock"
import { openFilesMax } from "@effectmq/storage/disk/OpenFiles"
import { GivenTime } from "@effectmq/runtime/clock/GivenTime"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as AdminApi from "@effectmq/admin/AdminApi"
import * as AdminServer from "@effectmq/admin/AdminServer"
import type { Protocol } from "@effectmq/admin/Protocol"
import * as Protocols from "@effectmq/admin/Protocols"
import type * as Network from "@effectmq/network/Network"
import * as AlarmRules from "./alarms/AlarmRules.js"
import * as AuditParts from "./security/AuditParts.js"
import * as ClusterAlarms from "./alarms/ClusterAlarms.js"
import * as ClusterSettings from "./settings/ClusterSettings.js"
import { allProtocols } from "./protocols/AllProtocols.js"
import { connectionsPossible, withRoom } from "./settings/ConnectionRoom.js"
import * as Encryption from "./storage/Encryption.js"
import { afterTurn } from "./lifecycle/afterTurn.js"
import { checkedReplacements } from "./lifecycle/checkedReplacements.js"
import { connectionLimits } from "./settings/connectionLimits.js"
import { diskReserve, watchDiskReserve } from "./storage/diskReserve.js"
import { flappingDetector } from "./security/flappingDetector.js"
import { healStores } from "./cluster/healStores.js"
import { watchOpenFiles } from "./alarms/watchOpenFiles.js"
import * as ClockFile from "./storage/ClockFile.js"
import * as Machine from "./Machine.js"
import { messagingOptions } from "./settings/MessagingSettings.js"
import { ConfiguredKeys } from "@effectmq/metadata/migration/ConfiguredKeys"
import { configuredKeysOf } from "@effectmq/schemas/config/Settings"
import * as NodeState from "@effectmq/admin/NodeState"
import * as RegistryServer from "@effectmq/registry/RegistryServer"
import * as SchemaValidation from "@effectmq/registry/SchemaValidation"
import * as SchemaAdmin from "./protocols/SchemaAdmin.js"
import * as Security from "./security/Security.js"
import { ServerSettings, type ServerSettingsService } from "@effectmq/admin/ServerSettings"
import type { NodeError, NodeServices, ServerError, ServerServices } from "./ServerTypes.js"
import { SharedStores } from "@effectmq/cluster/sharedStores/SharedStores"
import * as StorageAlarms from "./alarms/StorageAlarms.js"
import * as StorageAndMetadata from "./cluster/StorageAndMetadata.js"
import * as StorageFault from "./storage/StorageFault.js"
import * as ClusterUsage from "@effectmq/admin/usage/ClusterUsage"
import * as TenantRemoval from "@effectmq/admin/access/TenantRemoval"

const adminTls = (settings: Settings): AdminServer.AdminTls | undefined => {
  const certificate = settings["admin.tls.certFile"]
  const key = settings["admin.tls.keyFile"]
  if (certificate === undefined || key === undefined) return undefined
  return {
    host: settings["admin.tls.host"],
    port: settings["admin.tls.port"],
    certificates: { certificate: { file: certificate }, key: { file: key }, keyPassphrase: settings["admin.tls.keyPassphrase"] }
  }
}

const admin = (settings: Settings, live: Live<Settings>) =>
  AdminServer.layer({
    host: settings["admin.http.host"],
    port: settings["admin.http.port"],
    token: settings["admin.token"],
    signIn: live.map((now) => ({
      plainHttp: now["admin.signIn.plainHttp"],
      sessionMinutes: now["admin.signIn.sessionMinutes"],
      countMax: now["admin.signIn.countMax"]
    })),
    connectionsMax: settings["admin.connectionsMax"],
    tls: adminTls(settings),
    dashboard: settings["admin.dashboard.enabled"],
    metrics: live.map((now) => now["metrics.enabled"])
  })

const tracing = (live: Live<Settings>) =>
  OtlpSpans.layer(
    live.map((now) => ({ url: now["tracing.url"], sampleRatio: now["tracing.sampleRatio"] })),
    { "service.version": version, "service.instance.id": String(live.current["node.id"]) }
  )

export { connectionLimits }

const metadataLimits = (settings: Settings) => ({
  usersMax: settings["limits.tenant.usersMax"],
  aclRulesPerTenantMax: settings["limits.tenant.aclRulesMax"],
  amqpDefinitionsMax: settings["limits.tenant.amqpDefinitionsMax"],
  tenantsMax: settings["limits.tenantsMax"],
  topicsMax: settings["limits.tenant.topicsMax"],
  bansMax: settings["limits.tenant.bansMax"],
  configsMax: settings["limits.tenant.kafkaConfigsMax"],
  granteesMax: settings["limits.tenant.granteesMax"],
  definitionsMax: 2 * settings["limits.tenant.definitionsMax"],
  definitionsLengthMax: 2 * settings["limits.tenant.definitionsLengthMax"],
  rolesMax: settings["limits.tenant.rolesMax"],
  sqlRulesMax: settings["limits.tenant.sqlRulesMax"],
  connectorsMax: settings["limits.tenant.connectorsMax"],
  schemasMax: settings["limits.tenant.schemasMax"],
  schemaBindingsMax: settings["limits.tenant.schemaBindingsMax"],
  accessKeysMax: settings["limits.tenant.accessKeysMax"],
  sealedDestinationsMax: settings["limits.tenant.sealedDestinationsMax"],
  mirrorsMax: settings["limits.tenant.mirrorsMax"],
  mirroredTopicsMax: settings["limits.tenant.mirroredTopicsMax"],
  rocketMqGroupsMax: settings["limits.tenant.rocketMqGroupsMax"],
  amqpUserSettingsMax: settings["limits.amqpUserSettingsMax"],
  amqpParametersMax: settings["limits.amqpParametersMax"],
  deletedTopicsMax: settings["limits.deletedTopicsMax"],
  partitionsPerTopicMax: settings["limits.partitionsPerTopicMax"],
  groupsMax: settings["limits.shardGroupsMax"],
  dedicatedGroupsPerNodeMax: settings["limits.dedicatedGroupsPerNodeMax"]
})

/**
 * Interceptors, and parts that take the place of the server's own, which they may use: `Authenticator`, `Authorizer`, `Bans`,
 * `FlappingDetector`, `Tenancy` and `TenantQuotas`. The server logs a warning for any other of its services that this Layer provides.
 */
export type Replaced = Layer.Layer<
  never,
  { readonly message: string },
  Security.SecurityParts | Metadata | Controller | Meters | ShardEngines
>

/** A protocol that needs only services that the server provides. */
export type ServerProtocol = Protocol<
  never,
  { readonly message: string },
  Layer.Services<Replaced> | Alarms.Alarms | Messaging.Messaging | Network.Network | NodeState.NodeState | ServerSettings
>

const common = (serverSettings: ServerSettingsService) =>
  Layer.mergeAll(
    PrometheusMeters.layer({ seriesPerNameMax: serverSettings.atStart.settings["metrics.seriesPerNameMax"] }),
    NodeState.layer,
    Layer.succeed(TcpCarrier, serverSettings.atStart.settings["node.tcpCarrier"]),
    Layer.succeed(ConfiguredKeys, configuredKeysOf(serverSettings.atStart)),
    Layer.succeed(ServerSettings, serverSettings)
  )

/** What may change while the node runs is given as `live`, the rest as it is at start. */
const roles = (
  serverSettings: ServerSettingsService,
  replaced: Replaced,
  offered: ReadonlyArray<ServerProtocol> = allProtocols
) => {
  const { live } = serverSettings
  const possible = connectionsPossible(openFilesMax())
  const liveWithRoom = live.map((settings) => withRoom(settings, possible))
  const { settings } = serverSettings.atStart
  const protocols = settings["node.roles"].includes("broker") ? offered : []
  const shared = new SharedStores(settings["node.id"])
  // The metadata and the engines.
  const storage = afterTurn(Layer.mergeAll(shared.layer, NameReuse.layer, Encryption.rotation(live))).pipe(
    // From here upward the settings are those of the cluster.
    Layer.provideMerge(Layer.merge(ClusterSettings.layer, AuditParts.recorder(settings))),
    Layer.provideMerge(Layer.provideMerge(StorageAndMetadata.layer(live, shared), Encryption.keyring(settings)))
  )
  // Logins and rights. The stages above see only the replacements.
  const access = afterTurn(
    Layer.provideMerge(
      Layer.mergeAll(AuditParts.logins(settings), SealedPayloads.layer, Rules.chains, PartsCheck.layer(serverSettings)),
      checkedReplacements(replaced, flappingDetector(live))
    )
  ).pipe(Layer.provideMerge(afterTurn(Security.layer(live))))
  // The shard groups of this node, and the shards in them.
  const shards = afterTurn(ShardLifecycle.layer(settings["node.id"])).pipe(
    Layer.provideMerge(
      Layer.provideMerge(Layer.merge(shared.following, shared.finishingDeletions), Groups.layer(settings, shared, live))
    )
  )
  // Routing, rules and the protocols with their listeners.
  const serving = afterTurn(Layer.merge(NodePublisher.started, Layer.provide(Rules.admin, Mirrors.layer))).pipe(
    Layer.provideMerge(
      Layer.provide(afterTurn(Protocols.layer(protocols)), [
        Machine.network,
        SchemaValidation.deadLettersUpTo(() => live.current["registry.deadLetterBytesMax"])
      ])
    ),
    Layer.provideMerge(afterTurn(Layer.provideMerge(Rules.layer, NodePublisher.layer))),
    Layer.provideMerge(ClusterUsage.layer(settings["node.id"])),
    Layer.provideMerge(
      afterTurn(Layer.unwrap(Effect.map(GivenTime, (time) => Messaging.layer(live.map(messagingOptions), time))))
    ),
    Layer.provideMerge(afterTurn(Layer.merge(TopicPartitions.layer, SchemaValidation.layer)))
  )
  // Alarms and background work.
  const upkeep = Layer.mergeAll(
    AlarmRules.layer(liveWithRoom),
    MemoryMeters.layer(settings["node.id"]),
    TenantMemory.layer,
    ClusterAlarms.layer,
    Rules.alarms,
    Layer.unwrap(Effect.map(healStores(settings), (afterScrub) => StorageAlarms.layer(live, afterScrub))),
    watchDiskReserve,
    StorageFault.layer,
    TenantRemoval.layer,
    ReplacedTenants.layer,
    AuditParts.topic(settings),
    Security.reported
  )
  return afterTurn(PartsCheck.watchingStart(serverSettings, Groups.started)).pipe(
    Layer.provideMerge(upkeep),
    Layer.provideMerge(serving),
    Layer.provideMerge(shards),
    Layer.provideMerge(access),
    Layer.provideMerge(storage),
    Layer.provideMerge(ConnectionLimits.layer(liveWithRoom.map(connectionLimits(protocols)))),
    Layer.provide([ClockFile.layer(live), Layer.succeed(MetadataLimits, live.map(metadataLimits))]),
    Layer.provideMerge(Layer.mergeAll(Alarms.layer(), tracing(live), PacketTraces.layer, diskReserve(live)))
  )
}

/** The server without the admin API, the process metrics and the lock of the data directory. It runs on any `Machine`. */
export const node = (
  serverSettings: ServerSettingsService,
  replaced: Replaced = Layer.empty,
  protocols?: ReadonlyArray<ServerProtocol>
): Layer.Layer<NodeServices, NodeError> => Layer.provideMerge(roles(serverSettings, replaced, protocols), common(serverSettings))

export const layer = <P extends ServerProtocol = (typeof allProtocols)[number]>(
  serverSettings: ServerSettingsService,
  replaced: Replaced = Layer.empty,
  protocols?: ReadonlyArray<P>
): Layer.Layer<ServerServices | Protocols.ServicesOf<P>, ServerError> => {
  const { settings } = serverSettings.atStart
  const whole: Layer.Layer<ServerServices, ServerError> = afterTurn(RegistryServer.layer).pipe(
    Layer.provideMerge(afterTurn(AdminApi.layerStrict)),
    Layer.provideMerge(SchemaAdmin.layer),
    Layer.provideMerge(afterTurn(roles(serverSettings, replaced, protocols))),
    Layer.provideMerge(Layer.merge(admin(settings, serverSettings.live), ProcessMeters.layer())),
    Layer.provide([YoungCollections.layer, watchOpenFiles]),
    Layer.provideMerge(MemoryBudget.layer(serverSettings.live)),
    Layer.provideMerge(afterTurn(common(serverSettings))),
    // Before the first port is bound: a second start on the same data is told so, and not that a port is taken.
    Layer.provideMerge(
      Layer.provideMerge(Encryption.guard(settings), afterTurn(DirectoryLock.layer(resolve(settings["data.dir"]))))
    )
  )
  // With the services of these very protocols.
  return whole as Layer.Layer<ServerServices | Protocols.ServicesOf<P>, ServerError>
}
