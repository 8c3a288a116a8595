import { type Settings, settingsWith } from "@effectmq/schemas/config/Settings"
import { expect, it } from "vitest"
import { advertisedAddresses } from "../src/cluster/redirectableClients.js"

const listeners = [
  { kind: "tcp", host: "0.0.0.0", port: 1883 },
  { kind: "tcp", host: "::1", port: 1883 },
  { kind: "tls", host: "10.0.0.7", port: 8883 },
  { kind: "tls", isQuic: true, host: "0.0.0.0", port: 14567 }
] as const

const addresses = (settings: Partial<Settings>) =>
  advertisedAddresses(listeners, settingsWith(settings), "node-1").map(
    ({ host, listener, port }) => `${listener} ${host}:${port}`
  )

it("names one address for each transport", () => {
  expect(addresses({})).toEqual(["mqtt.tcp node-1:1883", "mqtt.tls 10.0.0.7:8883", "mqtt.quic node-1:14567"])
})

it("names none where clients may not reach the node", () => {
  expect(addresses({ "mqtt.serverReference": false })).toEqual([])
  expect(addresses({ "mqtt.proxy.mode": "required" })).toEqual([])
  expect(addresses({ "mqtt.proxy.mode": "required", "mqtt.advertised.host": "a.example" })).toContain("mqtt.tls a.example:8883")
})
