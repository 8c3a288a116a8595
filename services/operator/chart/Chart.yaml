apiVersion: v2
name: effectmq
description: A broker for MQTT, Kafka, AMQP and RocketMQ, with its operator
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.29.0-0"
