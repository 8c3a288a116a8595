/**
 * The presets for a node that serves chosen protocols: their storage, settings and access control. `Presets` exports them.
 */
import * as NodeState from "@effectmq/admin/NodeState"
import type { OpenBeyondLoopback } from "@effectmq/admin/protocols/ProtocolListeners"
import * as Protocols from "@effectmq/admin/Protocols"
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import * as ShardLifecycle from "@effectmq/cluster/ShardLifecycle"
import type { BrokerPublisher } from "@effectmq/messaging/publisher/BrokerPublisher"
import type { InvalidRewriteRule } from "@effectmq/messaging/topics/core/TopicRewrite"
import * as Messaging from "@effectmq/messaging/Messaging"
import type { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { Controller } from "@effectmq/metadata/Controller"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { MetricsExporter } from "@effectmq/metrics/MetricsExporter"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import * as Network from "@effectmq/network/Network"
import type { ConfigError } from "@effectmq/schemas/config/ConfigError"
import { resolve, type Settings } from "@effectmq/schemas/config/Settings"
import * as AclAuthorizer from "@effectmq/security/AclAuthorizer"
import type { Authenticator } from "@effectmq/security/Authenticator"
import type { Authorizer } from "@effectmq/security/Authorizer"
import * as Bans from "@effectmq/security/Bans"
import * as FlappingDetector from "@effectmq/security/FlappingDetector"
import * as OptionalParts from "@effectmq/security/OptionalParts"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import { connectionLimits } from "../settings/connectionLimits.js"
import type { ProtocolKey } from "../settings/protocolKeys.js"
import { withPublisher } from "./withPublisher.js"
import { messagingOptions } from "../settings/MessagingSettings.js"
import type { BaseServices, MessagingServices } from "../ServerTypes.js"

export const resolveGiven = (content: Partial<Settings>, environment?: Readonly<Record<string, string | undefined>>) =>
  resolve({ file: { path: "the settings in code", content }, environment })

export const withSettings = <A, E, R>(make: (settings: ServerSettings.ServerSettingsService) => Layer.Layer<A, E, R>) =>
  Layer.unwrap(Effect.map(ServerSettings.ServerSettings, make))

type StartOf<P extends Protocols.AnyProtocol> = ReturnType<P["start"]>

export type ProtocolsError<P extends Protocols.AnyProtocol> = OpenBeyondLoopback | InvalidRewriteRule | Effect.Error<StartOf<P>>

export type ProtocolsNeeds<P extends Protocols.AnyProtocol> =
  | Exclude<BaseServices, Controller | ClusterControl | MetricsExporter>
  | Authenticator
  | Authorizer
  | Exclude<
      Effect.Services<StartOf<P>>,
      Scope | Messaging.Messaging | BrokerPublisher | Network.Network | ConnectionLimits.ConnectionLimits
    >

/** These protocols, connected to each other, on one node. It needs an `Authenticator`, access control, `minimal` or its parts, and `inMemory` or `onDisk`. */
export const protocols = <List extends ReadonlyArray<Protocols.AnyProtocol>>(
  ...list: List
): Layer.Layer<
  MessagingServices | Protocols.ServicesOf<List[number]>,
  ProtocolsError<List[number]>,
  ProtocolsNeeds<List[number]>
> =>
  withSettings(
    ({ live }) =>
      withPublisher(Protocols.layer<List[number]>(list), Messaging.layer(live.map(messagingOptions))).pipe(
        Layer.provide([ShardLifecycle.layer(live.current["node.id"]), Network.layer]),
        Layer.provideMerge(ConnectionLimits.layer(live.map(connectionLimits(list))))
      )
    // The compiler cannot simplify nested exclusions from a type parameter.
  ) as Layer.Layer<MessagingServices | Protocols.ServicesOf<List[number]>, ProtocolsError<List[number]>, never>

/** The listeners of the protocols, with the ports that they are bound to. */
export const listeners = Effect.map(NodeState.NodeState, (state) => [...state.listeners])

/** The settings that have an effect with `protocols`. Any other is a compile error. */
export type ProtocolSettings = Partial<Pick<Settings, ProtocolKey>>

export const base = (settings: Partial<Settings>) =>
  Layer.mergeAll(
    PrometheusMeters.layer(),
    NodeState.layer,
    Layer.unwrap(Effect.map(Effect.fromResult(resolveGiven(settings)), ServerSettings.layer))
  )

export const memoryOptions = (settings: Settings) => ({ bytesMax: settings["storage.memory.bytesMax"] })

/** Messages, sessions, queues and metadata in memory. */
export const inMemory = (settings: ProtocolSettings = {}): Layer.Layer<BaseServices, ConfigError | StorageError> =>
  withSettings(({ live }) =>
    Layer.merge(ShardEngines.layerOf([MemoryEngine.layer(live.map(memoryOptions))]), MetadataStore.layerMemory())
  ).pipe(
    Layer.provideMerge(
      base({
        "storage.engine": "memory",
        "mqtt.log.engine": "memory",
        "kafka.topic.engine": "memory",
        ...settings
      })
    )
  )

/** Turns off access control and bans, so an authenticated client may do everything. */
export const allowAll: Layer.Layer<Authorizer | Bans.Bans | FlappingDetector.FlappingDetector> = Layer.mergeAll(
  AclAuthorizer.layerAllowAll,
  Bans.layerNone,
  FlappingDetector.layerOff
)

/** One tenant, and no quotas, alarms or audit log. To use some of these, provide them above it. */
export const minimal: Layer.Layer<OptionalParts.OptionalParts> = OptionalParts.layerNone
