/** A session remembers when, from where and why its client last left. */
import { expect, it } from "vitest"
import { MqttWorld, type WorldClient } from "./support/MqttWorld.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } } as const

const endings: ReadonlyArray<readonly [reason: string, detail: unknown, end: (client: WorldClient) => unknown]> = [
  ["normal", "", (client) => client.send({ cmd: "disconnect" })],
  ["connection-lost", expect.any(String), (client) => client.cut()],
  ["keep-alive-timeout", "", ({ machine }) => machine.onIdle()],
  ["kicked", "disconnected by an administrator", ({ world }) => world.tenant.registry.kick("device")],
  ["protocol-error", expect.stringContaining("CONNECT"), (client) => client.send({ cmd: "connect", clientId: "device" })],
  ["shutdown", "", ({ machine }) => machine.onShutdown()]
]

it.each(endings)("the reason %s survives a restart and the client's return", async (reason, detail, end) => {
  const world = await MqttWorld.make()
  const client = world.connect("device", persistent)
  expect(world.tenant.registry.lastDisconnectOf("device")).toBeUndefined()
  world.advance(5000)
  end(client)
  world.settle()
  const expected = { atMs: world.time.nowMs(), address: client.connection.remoteAddress, reason, detail }
  const again = await world.crash()
  expect(again.tenant.registry.lastDisconnectOf("device")).toEqual(expected)
  again.connect("device", persistent)
  expect(again.tenant.registry.lastDisconnectOf("device")).toEqual(expected)
})

it("a client that was connected at a crash has left with its node", async () => {
  const world = await MqttWorld.make()
  world.connect("device", persistent)
  const { connection } = world.connect("device", persistent)
  expect(world.tenant.registry.lastDisconnectOf("device")?.reason).toBe("taken-over")
  const again = await world.crash()
  again.connect("device", persistent)
  expect(again.tenant.registry.lastDisconnectOf("device")).toMatchObject({
    reason: "node-failure",
    address: connection.remoteAddress
  })
})

it("a keep-alive timeout is logged with the client id", async () => {
  const world = await MqttWorld.make()
  world.connect("device", { keepalive: 7 }).machine.onIdle()
  expect(world.lines).toMatchObject([{ message: "keep-alive timeout", fields: { clientId: "device", keepAliveSeconds: 7 } }])
})
