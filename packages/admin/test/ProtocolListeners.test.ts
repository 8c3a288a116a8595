import { resolve } from "@effectmq/schemas/config/Settings"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { protocolLimits, protocolListeners } from "../src/protocols/ProtocolListeners.js"

const places = (protocol: "amqp" | "kafka", flags: ReadonlyArray<string>, open = false) => {
  const resolved = Result.getOrThrow(resolve({ flags }))
  return Result.map(protocolListeners(protocol, resolved, open, protocolLimits(resolved.settings, 1000)), (found) =>
    found.map((options) => `${protocol}.${options.kind} ${options.host}:${options.port} ${options.ifUnavailable}`)
  )
}

describe.each([
  { protocol: "amqp", tcp: 5672, tls: 5671 },
  { protocol: "kafka", tcp: 9092, tls: 9093 }
] as const)("$protocol listens", ({ protocol, tcp, tls }) => {
  it("on its usual ports, which it leaves to others where no setting names them", () => {
    const certificate = [`${protocol}.tls.certFile=c.pem`, `${protocol}.tls.keyFile=k.pem`]
    expect(places(protocol, certificate)).toEqual(
      Result.succeed([
        `${protocol}.tcp 0.0.0.0:${tcp} warn`,
        `${protocol}.tcp ::1:${tcp} ignore`,
        `${protocol}.tls 0.0.0.0:${tls} warn`,
        `${protocol}.tls ::1:${tls} ignore`
      ])
    )
  })

  it("where it is told, or not at all", () => {
    const given = [`${protocol}.tcp.port=7000`, `${protocol}.tcp.host=127.0.0.1`]
    expect(places(protocol, given, true)).toEqual(Result.succeed([`${protocol}.tcp 127.0.0.1:7000 fail`]))
    expect(places(protocol, [`${protocol}.tcp.enabled=false`])).toEqual(Result.succeed([]))
  })

  it("on this machine alone while nobody has configured any authentication", () => {
    expect(places(protocol, [`${protocol}.tcp.port=0`], true)).toEqual(Result.succeed([`${protocol}.tcp 127.0.0.1:0 fail`]))
    const refused = Result.flip(places(protocol, [`${protocol}.tcp.host=0.0.0.0`], true))
    expect(Result.getOrThrow(refused).message).toContain(`${protocol}.tcp.host is 0.0.0.0`)
  })
})
