import { resolve, settingsWith } from "@effectmq/schemas/config/Settings"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { furtherListeners } from "../src/server/FurtherListeners.js"
import { isLoopback } from "@effectmq/network/sockets/Loopback"
import { mqttListeners } from "../src/server/MqttListeners.js"

const places = (overrides: Partial<Settings>, open: boolean) =>
  Result.map(mqttListeners(settingsWith(overrides), open), (listeners) =>
    listeners.map(({ name, options }) => `${name} ${options.host}:${options.port}`)
  )

const certificate = { "mqtt.tls.certFile": "c.pem", "mqtt.tls.keyFile": "k.pem" }

describe("where MQTT listens", () => {
  it("on loopback only while nobody is configured", () => {
    expect(places({}, true)).toEqual(Result.succeed(["mqtt.tcp 127.0.0.1:1883", "mqtt.ws 127.0.0.1:8083"]))
    expect(places({ "mqtt.tcp.host": "::1", "mqtt.ws.enabled": false }, true)).toEqual(Result.succeed(["mqtt.tcp ::1:1883"]))
  })

  it("everywhere once somebody is, or where it is told", () => {
    expect(places({ "mqtt.ws.host": "10.1.2.3" }, false)).toEqual(
      Result.succeed(["mqtt.tcp 0.0.0.0:1883", "mqtt.ws 10.1.2.3:8083"])
    )
  })

  it("a host beyond this machine is refused while nobody is configured, with what can be done", () => {
    const refused = Result.flip(places({ "mqtt.ws.host": "0.0.0.0" }, true))
    const message = Result.getOrThrow(refused).message
    for (const word of ["mqtt.ws.host is 0.0.0.0", "effectmq user add", "auth.allowAnonymous=true"])
      expect(message).toContain(word)
  })

  it("with TLS where a certificate is configured", () => {
    expect(places(certificate, false)).toEqual(
      Result.succeed(["mqtt.tcp 0.0.0.0:1883", "mqtt.ws 0.0.0.0:8083", "mqtt.tls 0.0.0.0:1885", "mqtt.wss 0.0.0.0:8085"])
    )
    expect(
      places({ ...certificate, "mqtt.tls.enabled": false, "mqtt.tcp.enabled": false, "mqtt.ws.enabled": false }, false)
    ).toEqual(Result.succeed(["mqtt.wss 0.0.0.0:8085"]))
  })

  it("also where the usual URLs look for it", () => {
    const further = (flags: ReadonlyArray<string>) => {
      const resolved = Result.getOrThrow(resolve({ flags: ["mqtt.tls.certFile=c.pem", "mqtt.tls.keyFile=k.pem", ...flags] }))
      const listeners = Result.getOrThrow(mqttListeners(resolved.settings, true))
      return furtherListeners(resolved, listeners).map(({ host, kind, port }) => `${kind} ${host}:${port}`)
    }
    expect(further([])).toEqual([
      ...["tcp ::1:1883", "ws ::1:8083"],
      ...["tls ::1:1885", "tls 127.0.0.1:8883", "tls ::1:8883", "wss ::1:8085"]
    ])
    expect(further(["mqtt.tcp.host=127.0.0.1", "mqtt.ws.port=0", "mqtt.tls.port=1885", "mqtt.wss.enabled=false"])).toEqual([
      "tls ::1:1885"
    ])
  })

  it("every limit reaches every listener", () => {
    const settings = settingsWith({
      ...certificate,
      "mqtt.connectTimeoutSeconds": 3,
      "limits.connectionsPerSecond": 7,
      "mqtt.maxPacketSizeBytes": 100_000_000,
      "mqtt.proxy.mode": "required",
      "mqtt.proxy.trustedAddresses": ["10.0.0.0/8"]
    })
    for (const { options } of Result.getOrThrow(mqttListeners(settings, false))) {
      expect(options).toMatchObject({
        connectTimeoutMs: 3000,
        outputBytesMax: 200_000_000,
        rate: { connectionsPerSecond: 7, burst: 7 },
        proxyProtocol: { mode: "required", trustedAddresses: ["10.0.0.0/8"] }
      })
    }
  })
})

it("loopback is 127.0.0.0/8 and ::1, whatever the form", () => {
  for (const address of ["127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1", "localhost"]) expect(isLoopback(address)).toBe(true)
  for (const address of ["", "10.0.0.1", "128.0.0.1", "::", "0.0.0.0", "127.evil.example", "fe80::1"])
    expect(isLoopback(address)).toBe(false)
})
