/**
 * The types of the Layers require tenants, quotas, alarms and the other optional parts.
 */
import type * as AdminApi from "@effectmq/admin/AdminApi"
import * as Protocols from "@effectmq/admin/Protocols"
import * as Amqp from "@effectmq/amqp/AmqpProtocol"
import * as AmqpServer from "@effectmq/amqp/AmqpServer"
import * as Kafka from "@effectmq/kafka/KafkaProtocol"
import * as KafkaServer from "@effectmq/kafka/KafkaServer"
import * as Alarms from "@effectmq/metrics/Alarms"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import * as MqttServer from "@effectmq/mqtt/MqttServer"
import * as RocketMq from "@effectmq/rocketmq/RocketMqProtocol"
import type { Audit } from "@effectmq/security/Audit"
import type { Authenticator } from "@effectmq/security/Authenticator"
import type { Authorizer } from "@effectmq/security/Authorizer"
import type { Bans } from "@effectmq/security/Bans"
import type * as OptionalParts from "@effectmq/security/OptionalParts"
import type { RecentChanges } from "@effectmq/security/RecentChanges"
import * as RecentErrors from "@effectmq/security/RecentErrors"
import * as Tenancy from "@effectmq/security/Tenancy"
import * as TenantQuotas from "@effectmq/security/TenantQuotas"
import * as Layer from "effect/Layer"
import { expectTypeOf, it } from "vitest"
import * as Presets from "../src/Presets.js"
import { wordOfTheDay } from "./composing.example.js"

type Parts = OptionalParts.OptionalParts
type OfLogin = Tenancy.Tenancy | TenantQuotas.TenantQuotas
type OfMqtt = OfLogin | RecentErrors.RecentErrors | Alarms.Alarms
type OfKafka = OfLogin | RecentErrors.RecentErrors | Audit

const options = { listeners: [] }

it("the Layers require the optional parts", () => {
  const only = <A, E, R>(layer: Layer.Layer<A, E, R>) => layer as unknown as Extract<R, Parts>
  expectTypeOf(only(MqttServer.layerStrict(options))).toEqualTypeOf<OfMqtt>()
  expectTypeOf(only(KafkaServer.layerStrict(options))).toEqualTypeOf<OfKafka>()
  expectTypeOf(only(AmqpServer.layerStrict(options))).toEqualTypeOf<OfMqtt | Audit>()
  expectTypeOf(only(Protocols.layer([Mqtt.registration]))).toEqualTypeOf<OfMqtt>()
  expectTypeOf(only(Protocols.layer([Kafka.registration]))).toEqualTypeOf<OfKafka>()
  expectTypeOf(only(Protocols.layer([Amqp.registration]))).toEqualTypeOf<OfMqtt | Audit>()
  expectTypeOf(only(Protocols.layer([RocketMq.registration]))).toEqualTypeOf<OfLogin>()
  type Checked = Tenancy.Tenancy | RecentErrors.RecentErrors | RecentChanges | Authenticator | Authorizer | Bans
  expectTypeOf<Extract<Layer.Services<typeof AdminApi.layerStrict>, Checked>>().toEqualTypeOf<Checked>()
})

it("one forgotten part does not compile", () => {
  const launch = (layer: Layer.Layer<never, unknown>) => Layer.launch(layer)
  const rest = Presets.protocols(Mqtt.registration).pipe(
    Layer.provide([wordOfTheDay, Presets.allowAll, RecentErrors.layerNone]),
    Layer.provide(Presets.inMemory())
  )
  launch(Layer.provide(rest, [Tenancy.layerNone, TenantQuotas.layerNone, Alarms.layerNone]))
  // @ts-expect-error: no Tenancy
  launch(Layer.provide(rest, [TenantQuotas.layerNone, Alarms.layerNone]))
  // @ts-expect-error: no TenantQuotas
  launch(Layer.provide(rest, [Tenancy.layerNone, Alarms.layerNone]))
  // @ts-expect-error: no Alarms
  launch(Layer.provide(rest, [Tenancy.layerNone, TenantQuotas.layerNone]))
})
