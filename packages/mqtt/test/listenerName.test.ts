import { expect, it } from "vitest"
import type { ConnectPacket } from "../src/codec/Packets.js"
import type { ConnectionMachine } from "../src/connections/core/ConnectionMachine.js"
import { credentialsOf } from "../src/connections/core/packets/Connect.js"

it.each([
  [false, "mqtt.tls"],
  [true, "mqtt.quic"]
])("tells the authenticator QUIC from TLS, as auth.listeners does", (isQuic, listener) => {
  const machine = { options: {}, connection: { transport: "tls", isQuic } } as ConnectionMachine
  expect(credentialsOf(machine, {} as ConnectPacket).listener).toBe(listener)
})
