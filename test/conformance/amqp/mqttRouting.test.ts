/**
 * The routing between MQTT and `amq.topic` on one node, and the rights to topics with a dot.
 */
import { connectAsync } from "mqtt"
import { beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { until } from "../../support/Until.js"
import { isGuest, isStandIn } from "../broker.js"
import { adminWorld } from "./AdminWorld.js"
import { mqttRouting } from "./MqttRouting.js"

describe.skipIf(isStandIn || isGuest)("between MQTT and amq.topic", () => {
  const { amqpUrl, api, mqttUrl, open } = adminWorld()

  it.each(Object.entries(mqttRouting))("%s", (_, check) => check({ amqpUrl: amqpUrl(), mqttUrl: mqttUrl() }))

  describe("a topic with a dot", () => {
    const mqttAs = async (username: string) => {
      const client = await connectAsync(mqttUrl(), { protocolVersion: 5, reconnectPeriod: 0, username, password: "secret" })
      onTestFinished(() => client.endAsync(true))
      return client
    }
    const addRule = (effect: string, action: string, filter: string) =>
      api("POST", "acl/rules", { effect, action, filter, who: { user: "eve" } })
    const boundBy = async (login: string, bindingKey: string) => {
      const channel = await open("", login)
      const { queue } = await channel.assertQueue("", { exclusive: true })
      await channel.bindQueue(queue, "amq.topic", bindingKey)
      return async () => (await channel.checkQueue(queue)).messageCount
    }

    beforeAll(async () => {
      await api("PUT", "tenants/other", {})
      for (const user of ["eve", "bob"]) await api("PUT", `users/${user}`, { password: "secret" })
      await api("PUT", "users/ann?tenant=other", { password: "secret" })
    })

    it("reaches only the bindings of users who may subscribe to it, in its own tenant", async () => {
      const counts = [await boundBy("eve:secret", "v1.0.#"), await boundBy("bob:secret", "v1.0.#")]
      await (await mqttAs("other:ann")).publishAsync("v1.0/secret", "x", { qos: 1 })
      const bob = await mqttAs("bob")
      await bob.publishAsync("v1.0/secret", "x", { qos: 1 })
      await addRule("deny", "subscribe", "v1.0/secret")
      for (const topic of ["v1.0/secret", "v1.0/open"]) await bob.publishAsync(topic, "x", { qos: 1 })
      expect(await Promise.all(counts.map((count) => count()))).toEqual([2, 3])
    })

    it("is refused if the first rule for it denies its form with slashes", async () => {
      await addRule("allow", "publish", "hosts/db.example/#")
      for (const filter of ["hosts/#", "commands/reboot"]) await addRule("deny", "publish", filter)
      const eve = await mqttAs("eve")
      await eve.publishAsync("hosts/db.example/load", "x", { qos: 1 })
      await expect(eve.publishAsync("commands.reboot", "x", { qos: 1 })).rejects.toMatchObject({ code: 0x87 })
    })

    it("is no way around a rule that denies its form with slashes", async () => {
      await addRule("deny", "subscribe", "secret/#")
      const [eve, heard] = [await mqttAs("eve"), [] as Array<string>]
      await eve.on("message", (topic) => heard.push(topic)).subscribeAsync(["secret.plans/#", "public.plans/#"], { qos: 1 })
      const channel = await open("", "bob:secret")
      for (const key of ["secret.plans.a", "public.plans.a"])
        channel.publish("amq.topic", key, Buffer.from("x"), { persistent: true })
      await until(() => heard.length > 0, "a message arrives")
      expect(heard).toEqual(["public.plans/a"])
    })

    it("does not take a message from a wider filter that may read only its form with slashes", async () => {
      await addRule("deny", "subscribe", "v3.0/#")
      const [eve, bob, heard] = [await mqttAs("eve"), await mqttAs("bob"), [] as Array<string>]
      await eve.on("message", (topic) => heard.push(`eve ${topic}`)).subscribeAsync("#", { qos: 1 })
      await bob.on("message", (topic) => heard.push(`bob ${topic}`)).subscribeAsync(["v3.0/#", "#"], { qos: 1 })
      const channel = await open("", "bob:secret")
      for (const key of ["v3.0.run", "end"]) channel.publish("amq.topic", key, Buffer.from("x"), { persistent: true })
      await until(() => heard.includes("eve end") && heard.includes("bob end"), "the last message arrives")
      expect(heard.toSorted()).toEqual(["bob end", "bob v3.0/run", "eve end", "eve v3/0/run"])
    })

    it("gets only the AMQP messages of users who may publish to it", async () => {
      await addRule("deny", "publish", "v2.0/#")
      const [bob, heard] = [await mqttAs("bob"), [] as Array<string>]
      await bob.on("message", (topic, payload) => heard.push(`${payload} to ${topic}`)).subscribeAsync("v2.0/#", { qos: 1 })
      for (const user of ["eve", "bob"]) {
        const channel = await open("", `${user}:secret`)
        channel.publish("amq.topic", "v2.0.run", Buffer.from(user), { persistent: true })
        await channel.waitForConfirms()
      }
      await until(() => heard.length > 0, "a message arrives")
      expect(heard).toEqual(["bob to v2.0/run"])
    })
  })
})
