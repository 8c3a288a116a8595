import * as AdminApi from "@effectmq/admin/AdminApi"
import * as AdminServer from "@effectmq/admin/AdminServer"
import * as NodeState from "@effectmq/admin/NodeState"
import * as Protocols from "@effectmq/admin/Protocols"
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import * as Messaging from "@effectmq/messaging/Messaging"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as Alarms from "@effectmq/metrics/Alarms"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import * as Network from "@effectmq/network/Network"
import * as AclAuthorizer from "@effectmq/security/AclAuthorizer"
import * as AuditLog from "@effectmq/security/AuditLog"
import * as Bans from "@effectmq/security/Bans"
import * as OptionalParts from "@effectmq/security/OptionalParts"
import * as PasswordHash from "@effectmq/security/PasswordHash"
import * as UsersAuthenticator from "@effectmq/security/UsersAuthenticator"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Amqp from "@effectmq/amqp/AmqpProtocol"
import { resolve } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

export const amqpWithAdminApi = (flags: ReadonlyArray<string>, adminPort: number) =>
  AdminApi.layerStrict.pipe(
    Layer.provideMerge(Protocols.layer([Amqp.registration])),
    Layer.provideMerge(AdminServer.layer({ host: "127.0.0.1", port: adminPort, token: undefined, metrics: true })),
    Layer.provide(Layer.mergeAll(UsersAuthenticator.layer(), AclAuthorizer.layer({ defaultEffect: "allow" }), Bans.layer())),
    Layer.provide(Layer.mergeAll(Messaging.layer({ engine: "memory" }), Network.layer, PasswordHash.layer(), AuditLog.layer())),
    Layer.provide(Layer.mergeAll(ShardEngines.layer({}), MetadataStore.layerMemory(), ConnectionLimits.layer(), Alarms.layer())),
    Layer.provide(Layer.mergeAll(PrometheusMeters.layer(), NodeState.layer, OptionalParts.layerNone)),
    Layer.provide(Layer.unwrap(Effect.map(Effect.fromResult(resolve({ flags })), ServerSettings.layer)))
  )
