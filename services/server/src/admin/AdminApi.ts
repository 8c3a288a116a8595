/**
 * The admin API as 0.5.0 composed it: over `Sessions`, and the services of other protocols where it finds them.
 */
import * as AdminApi from "@effectmq/admin/AdminApi"
import { type ProtocolAdmin, ServedProtocols } from "@effectmq/admin/Protocol"
import { AmqpServer } from "@effectmq/amqp/AmqpServer"
import { amqpAdmin } from "@effectmq/amqp/admin/amqpAdmin"
import { ConsumerGroups } from "@effectmq/kafka/admin/ConsumerGroups"
import { kafkaAdmin } from "@effectmq/kafka/admin/kafkaAdmin"
import { mqttAdmin } from "@effectmq/mqtt/admin/mqttAdmin"
import { Sessions } from "@effectmq/mqtt/admin/Sessions"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"

const found = Effect.gen(function* () {
  const served = new Map<string, ProtocolAdmin>([["mqtt", mqttAdmin(yield* Sessions)]])
  const groups = yield* Effect.serviceOption(ConsumerGroups)
  if (Option.isSome(groups)) served.set("kafka", kafkaAdmin(groups.value))
  const amqp = yield* Effect.serviceOption(AmqpServer)
  if (Option.isSome(amqp)) served.set("amqp", amqpAdmin(amqp.value))
  return served
})

/** @deprecated Use `layerStrict` of `@effectmq/admin/AdminApi`. This leaves out Kafka and AMQP if their services are missing. */
export const layer = Layer.provide(AdminApi.layer, Layer.effect(ServedProtocols, found))
