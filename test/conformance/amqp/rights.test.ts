/**
 * Rights to the keys of topic exchanges, and to the topics behind streams.
 */
import type { Options } from "amqplib"
import { beforeAll, describe, expect, it } from "vitest"
import { isGuest, isStandIn } from "../broker.js"
import { adminWorld } from "./AdminWorld.js"

describe.skipIf(isStandIn || isGuest)("rights", () => {
  const { api, open } = adminWorld()
  const as = (user: string) => open("", `${user}:secret`)
  const addRule = async (rule: object) =>
    (await api("POST", "acl/rules", { effect: "deny", action: "all", filter: "#", ...rule })).status
  /** `ack`, `nack`, or the code that closed the channel. */
  const publish = async (user: string, exchange: string, key: string, options: Options.Publish = {}) => {
    const channel = await as(user)
    return new Promise((resolve) => {
      channel.on("error", ({ code }: Error & { code?: number }) => resolve(code))
      channel.publish(exchange, key, Buffer.from("x"), options, (error) => resolve(error ? "nack" : "ack"))
    })
  }

  beforeAll(async () => {
    for (const user of ["a.n", "bob"]) await api("PUT", `users/${user}`, { password: "secret" })
  })

  describe("to keys", () => {
    const ofEvents = { who: { user: "a.n" }, names: "^events" }
    beforeAll(async () => {
      await addRule({ ...ofEvents, effect: "allow", keys: "^{vhost}{username}-" })
      await addRule({ ...ofEvents, keys: "" })
      const channel = await as("a.n")
      await channel.assertExchange("events", "topic")
      await channel.assertExchange("events-direct", "direct")
      await channel.assertQueue("events-queue")
    })

    it.each([
      ["a.n", "events", "/a.n-1", { CC: ["/a.n-2"] }, "ack"],
      ["a.n", "events", "/ann-1", {}, 403],
      ["a.n", "events", "/a.n-1", { CC: ["other"] }, 403],
      ["a.n", "events", "/a.n-1", { BCC: ["other"] }, 403],
      ["a.n", "events-direct", "other", {}, "ack"],
      ["a.n", "amq.topic", "other", {}, "ack"],
      ["bob", "events", "other", {}, "ack"]
    ])("%s publishes to %s with %s %j: %s", async (user, exchange, key, options, outcome) => {
      expect(await publish(user, exchange, key, options)).toBe(outcome)
    })

    it("take a limited number of steps for all keys of a message", async () => {
      await (await as("bob")).assertExchange("costly", "topic")
      await addRule({ effect: "allow", names: "^costly$", keys: "^(?=a)(a+)+$" })
      const keys = (start: string) => Array.from({ length: 1000 }, (_, at) => `${start}-${at}`)
      expect(await publish("bob", "costly", "a", { CC: keys("a") })).toBe("ack")
      expect(await publish("bob", "costly", "a", { CC: keys("a".repeat(30)) })).toBe(406)
    })

    it("hold for bindings", async () => {
      await (await as("a.n")).bindQueue("events-queue", "events", "/a.n-1.#")
      await expect((await as("a.n")).bindQueue("events-queue", "events", "#")).rejects.toThrow(/403.*topic '#'/)
      await expect((await as("a.n")).bindExchange("amq.fanout", "events", "#")).rejects.toThrow("403")
    })

    it("hold for a client that is publishing already", async () => {
      const channel = await as("bob")
      channel.publish("events", "late", Buffer.from("x"))
      await channel.waitForConfirms()
      await addRule({ names: "", keys: "^late$" })
      channel.publish("events", "late", Buffer.from("x"))
      await expect(channel.waitForConfirms()).rejects.toThrow("closed")
    })

    it("can be tried; without a user name a deny rule that needs one denies all", async () => {
      const ask = async (target: string, key: string, user?: string) =>
        (await api("POST", "acl/try", { action: "publish", target, key, user })).body
      expect(await ask("events", "/a.n-1", "a.n")).toMatchObject({ allowed: true, by: "rule" })
      expect(await ask("events", "other", "a.n")).toMatchObject({ allowed: false, rule: { keys: "" } })
      await addRule({ names: "^votes$", keys: "^{username}$" })
      expect([await ask("votes", "k", "bob"), await ask("votes", "k")]).toMatchObject([{ allowed: true }, { allowed: false }])
    })

    it.each([{ names: undefined }, { keys: "(" }, { action: "configure" }, { retain: true }])(
      "refuse a rule with %o",
      async (wrong) => {
        expect(await addRule({ names: "a", keys: "a", ...wrong })).toBe(400)
      }
    )
  })

  describe("to a topic that was not made for its stream", () => {
    const stream = { arguments: { "x-queue-type": "stream" } }
    const ready = async (queue: string) => (await api("GET", `amqp/queues/${queue}`)).body.ready
    /** Closed to `a.n`, open to `bob`. */
    const closedTopic = async (name: string) => {
      expect((await api("PUT", `topics/${name}`, {})).status).toBe(201)
      await addRule({ filter: name, who: { user: "a.n" } })
      await expect((await as("a.n")).assertQueue(name, stream)).rejects.toThrow("403")
      const channel = await as("bob")
      await channel.assertQueue(name, stream)
      return channel
    }

    it("are needed to declare, read, bind and write, and deleting leaves the topic", async () => {
      const owner = await closedTopic("pay")
      await owner.bindQueue("pay", "amq.direct", "in")
      const reader = await as("a.n")
      await reader.prefetch(1)
      await expect(reader.consume("pay", () => {})).rejects.toThrow("403")
      await expect((await as("a.n")).bindQueue("pay", "amq.fanout", "")).rejects.toThrow("403")
      expect(await publish("a.n", "", "pay")).toBe("nack")
      expect(await publish("a.n", "", "other", { CC: ["pay"] })).toBe("nack")
      expect(await publish("a.n", "amq.direct", "in")).toBe("nack")
      expect(await publish("bob", "amq.direct", "in")).toBe("ack")
      await (await as("a.n")).deleteQueue("pay")
      expect(await owner.assertQueue("pay", stream)).toMatchObject({ messageCount: 1 })
    })

    it("keep dead letters and delayed messages out", async () => {
      const owner = await closedTopic("wages")
      await owner.assertExchange("later", "x-delayed-message", { arguments: { "x-delayed-type": "fanout" } })
      await owner.assertQueue("witness")
      for (const queue of ["wages", "witness"]) await owner.bindQueue(queue, "later", "")
      await (await as("a.n")).assertQueue("dying", { messageTtl: 0, deadLetterExchange: "later" })
      await publish("a.n", "", "dying")
      await publish("a.n", "later", "", { headers: { "x-delay": 1 } })
      await expect.poll(() => ready("witness"), { timeout: 10_000 }).toBe(2)
      await publish("bob", "", "wages")
      expect(await ready("wages")).toBe(1)
    })

    it("are not asked of a stream with a topic of its own, unless a rule names it", async () => {
      await addRule({ effect: "allow", names: "^(own)?$" })
      await addRule({ filter: "#" })
      await (await as("a.n")).assertQueue("own", stream)
      expect(await publish("a.n", "", "own")).toBe("ack")
    })
  })
})
