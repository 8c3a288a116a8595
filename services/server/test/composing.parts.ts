/**
 * What docs/composing.md names beside its example: each row of its table, and its further pieces of code, as they stand there.
 */
import * as AmqpServer from "@effectmq/amqp/AmqpServer"
import * as MetadataDefinitions from "@effectmq/amqp/MetadataDefinitions"
import * as Queues from "@effectmq/amqp/Queues"
import * as KafkaServer from "@effectmq/kafka/KafkaServer"
import * as MovingGroups from "@effectmq/cluster/MovingGroups"
import * as ShardLifecycle from "@effectmq/cluster/ShardLifecycle"
import * as Messaging from "@effectmq/messaging/Messaging"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as Alarms from "@effectmq/metrics/Alarms"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as MqttServer from "@effectmq/mqtt/MqttServer"
import * as SessionStore from "@effectmq/mqtt/SessionStore"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import * as MemoryNetwork from "@effectmq/network/MemoryNetwork"
import * as Network from "@effectmq/network/Network"
import * as SqliteRaftStore from "@effectmq/raft/SqliteRaftStore"
import { LiveCell } from "@effectmq/schemas/config/Live"
import * as AclAuthorizer from "@effectmq/security/AclAuthorizer"
import * as AuditLog from "@effectmq/security/AuditLog"
import * as Bans from "@effectmq/security/Bans"
import * as FlappingDetector from "@effectmq/security/FlappingDetector"
import * as OptionalParts from "@effectmq/security/OptionalParts"
import * as PasswordHash from "@effectmq/security/PasswordHash"
import * as RecentErrors from "@effectmq/security/RecentErrors"
import * as Tenancy from "@effectmq/security/Tenancy"
import * as TenantQuotas from "@effectmq/security/TenantQuotas"
import * as UsersAuthenticator from "@effectmq/security/UsersAuthenticator"
import * as ConfigFile from "@effectmq/server/ConfigFile"
import * as Main from "@effectmq/server/Main"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as NodeServices from "@effect/platform-node/NodeServices"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { broker, wordOfTheDay } from "./composing.example.js"

const node = { nodeId: 1, name: "a", version: "1", addresses: [], roles: ["meta", "broker"] } as const

export const cell = new LiveCell({ receiveMaximum: 100 })

/** A broker with all rows of the table at once, its files below `data`. */
export const everything = (data: string) =>
  Layer.mergeAll(
    MqttServer.layerStrict({
      mqtt: cell,
      listeners: [
        { kind: "tcp", host: "127.0.0.1", port: 0 },
        { kind: "ws", host: "127.0.0.1", port: 0 }
      ]
    }).pipe(Layer.provide(SessionStore.layer())),
    KafkaServer.layerStrict({ listeners: [{ kind: "tcp", host: "127.0.0.1", port: 0 }] }),
    AmqpServer.layerStrict({ listeners: [{ kind: "tcp", host: "127.0.0.1", port: 0 }] }).pipe(
      Layer.provide([MetadataDefinitions.layer, Queues.layer()])
    )
  ).pipe(
    Layer.provide(Messaging.layer()),
    Layer.provide(
      Layer.mergeAll(
        UsersAuthenticator.layer(),
        AclAuthorizer.layer({ defaultEffect: "allow" }),
        Tenancy.layer(),
        TenantQuotas.layer(),
        FlappingDetector.layer({ connectsMax: 10, windowSeconds: 60, banSeconds: 300 })
      )
    ),
    Layer.provide(Bans.layer()),
    Layer.provide(Layer.mergeAll(PasswordHash.layer(), AuditLog.layer(), RecentErrors.layer, Alarms.layer(), Network.layer)),
    Layer.provide(ShardEngines.layer({ file: { directory: `${data}/shards` } })),
    Layer.provide(MetadataStore.layer({ node })),
    Layer.provide(Layer.merge(SqliteRaftStore.layer({ filename: `${data}/raft.sqlite` }), ConnectionLimits.layer())),
    Layer.provide(PrometheusMeters.layer())
  )

/** Without sockets: `connect` of `MemoryNetwork` is the client's end. */
export const inMemory = MqttServer.layerStrict({ listeners: [{ kind: "tcp", host: "127.0.0.1", port: 1883 }] }).pipe(
  Layer.provide(Layer.mergeAll(wordOfTheDay, AclAuthorizer.layerAllowAll, Bans.layerNone, FlappingDetector.layerOff)),
  Layer.provide(Layer.mergeAll(Messaging.layer({ engine: "memory" }), SessionStore.layerMemory)),
  Layer.provideMerge(MemoryNetwork.layer()),
  Layer.provide(Layer.mergeAll(ShardEngines.layer({}), MetadataStore.layerMemory(), ConnectionLimits.layer())),
  Layer.provide(Layer.merge(OptionalParts.layerNone, PrometheusMeters.layer()))
)

/** Below the protocols of a node in a cluster. */
export const replicated = (nodeId: number, host: string) =>
  Layer.provideMerge(ShardLifecycle.layer(nodeId), MovingGroups.layer({ nodeId, host }))

export const portOf = Effect.gen(function* () {
  const { listeners } = Context.get(yield* Layer.build(broker(0)), MqttServer.MqttServer)
  return listeners[0]?.port
})

export const server = Effect.gen(function* () {
  const settings = yield* ConfigFile.load({ path: "broker.yaml" })
  yield* Main.run(settings, { replaced: wordOfTheDay })
}).pipe(Effect.provide(NodeServices.layer))
