/**
 * Follows docs/how-to/moving-from-emqx.md with its own commands. A second broker stands in for EMQX.
 */
import { once } from "node:events"
import { connectAsync, type IClientOptions, type MqttClient } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { Broker, stepsOf } from "../support/MirrorSites.js"

const clientOf = async ({ process: { port } }: Broker, options: IClientOptions) => {
  const given = { protocolVersion: 5, reconnectPeriod: 0, password: "sesame", ...options } as const
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, given)
  onTestFinished(() => client.endAsync(true))
  return client
}

const nextTopic = async (client: MqttClient) => (await once(client as unknown as NodeJS.EventEmitter, "message"))[0]

it("translates the ACL rules, and bridges both brokers with their retained messages", { timeout: 180_000 }, async () => {
  const [old, target] = await Promise.all([Broker.start(), Broker.start()])
  onTestFinished(async () => void (await Promise.all([old.remove(), target.remove()])))
  await old.admin("PUT", "users/bridge", { password: "sesame" })
  for (const user of ["alice", "bob"]) await target.admin("PUT", `users/${user}`, { password: "sesame" })
  const device = await clientOf(old, { username: "bridge" })
  await device.publishAsync("sensors/old", "21", { qos: 1, retain: true })
  await device.subscribeAsync("commands/#", { qos: 1 })

  const replacements = { "PASSWORD@emqx:1883": `sesame@127.0.0.1:${old.process.port}` }
  for (const step of stepsOf("docs/how-to/moving-from-emqx.md", undefined, { target }, replacements)) await step()

  const [alice, bob] = [await clientOf(target, { username: "alice" }), await clientOf(target, { username: "bob", clientId: "b" })]
  const reading = nextTopic(alice)
  await alice.subscribeAsync("sensors/#")
  expect(await reading).toBe("sensors/old")
  await bob.publishAsync("devices/b/state", "on", { qos: 1 })
  await expect(bob.publishAsync("devices/c/state", "on", { qos: 1 })).rejects.toMatchObject({ code: 0x87 })
  await expect(bob.subscribeAsync("sensors/#")).rejects.toThrow()

  const late = await clientOf(target, { username: "alice" })
  const retained = nextTopic(late)
  await late.subscribeAsync("sensors/#")
  expect(await retained).toBe("sensors/old")

  await target.admin("PUT", "users/operator", { password: "sesame", superuser: true })
  const command = nextTopic(device)
  await (await clientOf(target, { username: "operator" })).publishAsync("commands/open", "", { qos: 1 })
  expect(await command).toBe("commands/open")
})
