import { settingsWith } from "@effectmq/schemas/config/Settings"
import { expect, it } from "vitest"
import { furtherPortsOf } from "../src/processes/furtherPorts.js"

it("has no further ports with the default settings", () => {
  expect(furtherPortsOf(settingsWith({}), 10)).toEqual({ settings: {}, listeners: [] })
})

it("moves every port that the settings turn on, except on the first node", () => {
  const first = settingsWith({
    "mqtt.tls.certFile": "cert.pem",
    "mqtt.quic.enabled": true,
    "kafka.tls.certFile": "cert.pem",
    "kafka.tls.port": 0,
    "kafka.advertised.port": 19092,
    "kafka.listeners": [{ name: "outside", port: 9094, advertisedPort: 29092 }],
    "amqp.tls.certFile": "cert.pem",
    "amqp.prometheus.enabled": true,
    "admin.tls.certFile": "cert.pem",
    "rocketmq.enabled": true
  })
  expect(furtherPortsOf(first, 0).settings).toEqual({})
  expect(furtherPortsOf(first, 20).settings).toEqual({
    "mqtt.tls.port": 1905,
    "mqtt.wss.port": 8105,
    "mqtt.quic.port": 14587,
    "kafka.tls.port": 0,
    "kafka.advertised.port": 19112,
    "kafka.listeners": '[{"name":"outside","port":9114,"advertisedPort":29112}]',
    "amqp.tls.port": 5691,
    "amqp.prometheus.port": 15712,
    "admin.tls.port": 9663,
    "rocketmq.tcp.port": 9896
  })
})
