import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { resolve } from "../src/config/Settings.js"

const outside = { name: "outside", port: 9094 }
const resolved = (listeners: ReadonlyArray<object>) =>
  resolve({ environment: { EFFECTMQ_KAFKA_LISTENERS: JSON.stringify(listeners) } })

it("accepts the port of a default listener that is not opened", () => {
  const listeners = [outside, { name: "LAN", port: 9093, advertisedHost: "::1" }]
  expect(Result.getOrThrow(resolved(listeners)).settings["kafka.listeners"]).toEqual(listeners)
})

it.each([
  [[outside, { name: "OUTSIDE", port: 9095 }], "the name OUTSIDE only once"],
  [[outside, { name: "lan", port: 9094 }], "another port for lan than that of outside"],
  [[{ ...outside, port: 9092 }], "another port for outside than that of kafka.tcp"],
  [[{ ...outside, tls: true }], "kafka.tls.certFile to be set as well"],
  [[{ ...outside, advertisedHost: "localhost:9092" }], "without a port or a scheme"],
  [[{ ...outside, advertisedHost: "0.0.0.0" }], "that clients can connect to"],
  [[{ ...outside, name: "a.b" }], "letters, digits"],
  [[{ ...outside, name: "SSL" }], "security protocol"],
  [[{ ...outside, advertised: "localhost" }], "at 0.advertised"]
])("refuses %j", (listeners, expected) => {
  expect(Result.getOrThrow(Result.flip(resolved(listeners))).message).toContain(expected)
})
