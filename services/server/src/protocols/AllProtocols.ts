/**
 * The protocols that `effectmq start` serves.
 */
import * as Protocol from "@effectmq/admin/Protocol"
import * as Amqp from "@effectmq/amqp/AmqpProtocol"
import * as Kafka from "@effectmq/kafka/KafkaProtocol"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import * as RocketMq from "@effectmq/rocketmq/RocketMqProtocol"
import * as OtherProcesses from "../processes/OtherProcesses.js"

export const allProtocols = [
  Protocol.provide(Mqtt.registration, OtherProcesses.layerNetwork),
  Amqp.registration,
  Kafka.registration,
  RocketMq.registration
]
