/**
 * Every part of a definitions file either acts or is listed, and the admin API refuses what could not act.
 */
import { createHash } from "node:crypto"
import { connectAsync } from "mqtt"
import { describe, expect, it } from "vitest"
import { isGuest, isStandIn } from "../broker.js"
import { adminWorld } from "./AdminWorld.js"

describe.skipIf(isStandIn || isGuest)("definitions", () => {
  const { api, mqttUrl, open } = adminWorld()
  const get = async (path: string) => (await api("GET", path)).body
  /** Answers what is listed. */
  const send = async (file: object, query = ""): Promise<string> => {
    const { body, status } = await api("POST", `amqp/definitions${query}`, file)
    expect(status, body.message).toBe(200)
    return body.skipped.join("\n")
  }

  it("bring exchanges and bindings that route; of two queues of one name the first counts", async () => {
    const listed = await send({
      exchanges: ["front", "back"].map((name) => ({ name, type: "fanout" })),
      queues: [{ name: "end" }, { name: "end", arguments: { "x-max-length": 0 } }],
      bindings: [
        { source: "front", destination: "back", destination_type: "exchange" },
        { source: "back", destination: "end", destination_type: "queue" }
      ]
    })
    expect(listed).toMatch(/^queues end: .*inequivalent.*$/)
    const channel = await open()
    channel.publish("front", "", Buffer.from("x"))
    await channel.waitForConfirms()
    expect(await get("amqp/queues/end")).toMatchObject({ durable: true, ready: 1 })
  })

  it("list a queue without a name, which nobody could delete", async () => {
    expect(await send({ queues: [{ name: "" }] })).toContain("a queue needs a name")
  })

  it("bring the default queue type for clients too", async () => {
    await send({ vhosts: [{ name: "safe" }], queues: [{ name: "before", vhost: "safe" }] })
    await send({ vhosts: [{ name: "safe", default_queue_type: "quorum" }], queues: [{ name: "imported", vhost: "safe" }] })
    expect((await api("PUT", "tenants/safe", { connectionsMax: 9 })).body).toMatchObject({ defaultQueueType: "quorum" })
    const channel = await open("safe")
    const kindOf = async (name: string, options = {}) => {
      const { queue } = await channel.assertQueue(name, options)
      return (await get(`amqp/queues/${queue}?tenant=safe`)).kind
    }
    for (const name of ["imported", "new"]) expect(await kindOf(name)).toBe("quorum")
    const classic = { before: {}, "": {}, own: { exclusive: true }, brief: { durable: false }, auto: { autoDelete: true } }
    for (const [name, options] of Object.entries(classic)) expect(await kindOf(name, options)).toBe("classic")
    await api("PUT", "tenants/safe", { defaultQueueType: "classic" })
    expect(await kindOf("after")).toBe("classic")
  })

  it.each(["quorum", "stream"])("of a server-named %s queue are refused", async (type) => {
    await expect((await open()).assertQueue("", { arguments: { "x-queue-type": type } })).rejects.toThrow("406")
  })

  it("bring bindings that a client unbinds with integers of another width", async () => {
    const table = { size: 1, list: [2] }
    const binding = { source: "amq.headers", destination: "wide", destination_type: "queue", arguments: table }
    await send({ queues: [{ name: "wide" }], bindings: [binding] })
    const bound = async () => (await get("amqp/bindings")).filter(({ source }: typeof binding) => source === binding.source)
    const channel = await open()
    await channel.bindQueue("wide", "amq.headers", "", table)
    expect(await bound()).toHaveLength(1)
    await channel.unbindQueue("wide", "amq.headers", "", table)
    expect(await bound()).toEqual([])
  })

  describe("of users", () => {
    const salt = Buffer.alloc(4)
    const hash = Buffer.concat([salt, createHash("sha256").update(salt).update("secret").digest()]).toString("base64")
    const fileOf = (user: string, names: string, topics?: object, more: object = {}) => ({
      users: [{ name: user, password_hash: hash, ...more }],
      permissions: [{ user, vhost: "/", configure: names, write: names, read: names }],
      topic_permissions: topics === undefined ? [] : [{ user, vhost: "/", exchange: "amq.topic", ...topics }]
    })
    const works = (attempt: Promise<unknown>) =>
      attempt.then(
        () => true,
        () => false
      )
    /** Of these, the topics that the user may publish to and the filters that it may subscribe to. */
    const byMqtt = async (username: string, topics: ReadonlyArray<string>, filters: ReadonlyArray<string> = []) => {
      const client = await connectAsync(mqttUrl(), { username, password: "secret", protocolVersion: 5 })
      const allowed: Array<string> = []
      for (const topic of topics) if (await works(client.publishAsync(topic, "x", { qos: 1 }))) allowed.push(topic)
      for (const filter of filters) if (await works(client.subscribeAsync(filter))) allowed.push(filter)
      await client.endAsync(true)
      return allowed
    }
    const mayPublish = async (user: string, exchange: string, key: string) => {
      const channel = await open("", `${user}:secret`)
      channel.publish(exchange, key, Buffer.from("x"))
      return works(channel.waitForConfirms())
    }

    it("bring topic permissions, for MQTT and AMQP", async () => {
      const listed = await send(fileOf("ann", ".*", { write: "^(up|log)\\.{username}\\..*", read: "^down\\." }))
      expect(listed).toBe("")
      const allowed = await byMqtt("ann", ["up/ann/1", "log/ann/1", "up/bob/1", "up/ann"], ["down/#", "up/#", "#"])
      // The wide subscription is granted, and delivers only the readable topics.
      expect(allowed).toEqual(["up/ann/1", "log/ann/1", "down/#", "#"])
      expect(await mayPublish("ann", "amq.topic", "up.ann.1")).toBe(true)
      expect(await mayPublish("ann", "amq.topic", "up.bob.1")).toBe(false)
    })

    it("bring topic permissions on other exchanges exactly, and replace them", async () => {
      const file = fileOf("gus", ".*", { exchange: "events", write: "^{username}\\d+$", read: "" })
      expect(await send({ ...file, exchanges: ["events", "events2"].map((name) => ({ name, type: "topic" })) })).toBe("")
      expect(await mayPublish("gus", "events", "gus1")).toBe(true)
      expect(await mayPublish("gus", "events", "gusx")).toBe(false)
      expect(await mayPublish("gus", "events2", "gusx")).toBe(true)
      await expect((await open("", "gus:secret")).bindExchange("events2", "events", "a")).rejects.toThrow("403")
      await send(fileOf("gus", ".*"))
      expect(await mayPublish("gus", "events", "gusx")).toBe(true)
    })

    it("replace the topics of an earlier import", async () => {
      await send(fileOf("bob", ".*", { write: "^(a|b)$", read: "" }))
      await send(fileOf("bob", ".*", { write: "^c$", read: ".*" }))
      expect(await byMqtt("bob", ["a", "b", "c"], ["#"])).toEqual(["c", "#"])
    })

    it("allow less where filters cannot say the same, and list it", async () => {
      expect(await send(fileOf("cy", ".*", { write: "^a\\.\\d+$|^b$", read: ".*" }))).toMatch(/cy.*write.*allowed: b/)
      expect(await byMqtt("cy", ["a/x", "b"])).toEqual(["b"])
    })

    it("give no topics to a user without a right to amq.topic", async () => {
      await send(fileOf("dee", "^jobs$"))
      expect(await byMqtt("dee", ["a"], ["a/#"])).toEqual([])
    })

    it("do not give the default exchange to a pattern that only finds the empty name", async () => {
      await send(fileOf("eve", "^(?!amq\\.).*"))
      expect(await mayPublish("eve", "", "jobs")).toBe(false)
    })

    it.each(["(?i)^jobs", "^(?!secret\\z)"])("allow nothing for the pattern %s, whatever was allowed before", async (names) => {
      await send(fileOf("fay", ".*"))
      expect(await send(fileOf("fay", names))).toContain("fay")
      expect(await mayPublish("fay", "amq.direct", "")).toBe(false)
    })

    it("leave out a user whose rules cannot be stored", async () => {
      const name = "n".repeat(250)
      await send(fileOf(name, "^jobs$"))
      expect((await api("GET", `users/${name}`)).status).toBe(404)
    })

    it("list each right that is wider here", async () => {
      expect(await send(fileOf("hal", "^jobs$", undefined, { tags: "administrator" }))).toMatch(/wider.*superuser/)
      // The rule that denies all other queues closes the stream to Kafka too.
      const queues = [{ name: "payroll", vhost: "/", durable: true, arguments: { "x-queue-type": "stream" } }]
      expect(await send({ ...fileOf("ida", "^amq\\.topic$"), queues })).toBe("")
    })

    it("take a plain password, but not guest's", async () => {
      await send(fileOf("jo", ".*", undefined, { password_hash: null, hashing_algorithm: null, password: "secret" }))
      expect(await mayPublish("jo", "amq.direct", "")).toBe(true)
      expect(await send(fileOf("guest", ".*", undefined, { password_hash: "", password: "guest" }))).toContain("everybody knows")
    })
  })

  it("give queues without a type the default of their virtual host, however the file spells it", async () => {
    const quorum = { default_queue_type: "quorum" }
    const vhosts = [
      { name: "three", metadata: quorum, default_queue_type: "undefined" },
      { name: "four", ...quorum }
    ]
    const queues = [{ name: "a" }, { name: "b", type: "classic" }, { name: "c", durable: false }, { name: "d", type: "stream" }]
    const listed = await send({
      vhosts,
      queues: vhosts.flatMap(({ name }) => queues.map((queue) => ({ ...queue, vhost: name })))
    })
    expect(listed).toBe("")
    expect(await send({ vhosts: [{ name: "single", metadata: { default_queue_type: "undefined" } }] })).toBe("")
    await send({ metadata: quorum, queues }, "?tenant=single")
    for (const tenant of ["three", "four", "single"]) {
      const kinds = (await get(`amqp/queues?tenant=${tenant}`)).map(({ kind }: { kind: string }) => kind)
      expect(kinds).toEqual(["quorum", "classic", "classic", "stream"])
    }
  })

  it("bring operator policies and limits as rabbitmqctl exports them", async () => {
    const value = { "apply-to": "queues", definition: [["max-length", 2]], pattern: "^c", priority: 0 }
    const parameters = [{ component: "operator_policy", name: "cap", value, vhost: "shop" }]
    expect(await send({ vhosts: [{ name: "shop", limits: [["max-connections", 5]] }], parameters })).toBe("")
    expect(await get("amqp/operator-policies?tenant=shop")).toMatchObject([{ name: "cap", definition: { "max-length": 2 } }])
    expect(await get("tenants/shop")).toMatchObject({ connectionsMax: 5 })
  })

  it("list what does not act", async () => {
    const listed = await send({
      rabbit_version: "4.1.0",
      shovels: [{ name: "s" }],
      vhosts: [{ name: "rest", limits: { "max-exchanges": 9 }, metadata: { protected_from_deletion: true } }],
      users: [{ name: "kim", tags: ["monitoring"], limits: { "max-streams": 5 } }],
      permissions: [{ user: "kim", vhost: "rest", configure: "", write: "", read: "" }],
      exchanges: [{ name: "amq.rabbitmq.trace", type: "topic" }],
      queues: [
        { name: "typo", durabel: true },
        { name: "lost", vhost: "nowhere", durable: false }
      ]
    })
    const words = "shovels max-exchanges protected_from_deletion monitoring max-streams amq.rabbitmq.trace durabel nowhere"
    for (const word of words.split(" ")) expect(listed).toContain(word)
    expect(listed).not.toContain("rabbit_version")
  })

  it("bring the keys of a policy that act, and list the others", async () => {
    const policy = { vhost: "keys", pattern: "" }
    const policies = [
      { ...policy, name: "mixed", definition: { "max-length": 1, "message-ttl": "60", "federation-upstream-set": "all" } },
      { ...policy, name: "odd", "apply-to": "things", definition: { "max-length": 1 } },
      // On RabbitMQ this one keeps the length limit away from its queues.
      { ...policy, name: "shield", pattern: "^keep", priority: 1, definition: { "ha-mode": "all" } }
    ]
    const listed = await send({ vhosts: [{ name: "keys" }], policies })
    for (const word of ["message-ttl", "federation-upstream-set", "things", "ha-mode"]) expect(listed).toContain(word)
    const definitions = (await get("amqp/policies?tenant=keys")).map(({ definition }: { definition: object }) => definition)
    expect(definitions).toEqual([{ "max-length": 1 }, {}])
  })

  describe("in the admin API", () => {
    it.each([
      [{ "message-ttl": "60000" }, "message-ttl must be a whole number"],
      [{ overflow: "drop-tail" }, "drop-head"],
      [{ "x-max-length": 1 }, "without x-"],
      [{ "max-lenght": 1 }, "max-lenght is not"],
      [{ "max-priority": 5 }, "x-max-priority"],
      [{ "alternate-exchange": 1 }, "must be text"],
      [{ "max-age": "0s" }, "max-age must be"],
      [{ "effectmq-engine": "tape" }, "no storage engine tape"]
    ])("the policy %j is refused", async (definition, cause) => {
      const { body, status } = await api("PUT", "amqp/policies/wrong", { pattern: "^none$", definition })
      expect([status, body.message]).toEqual([409, expect.stringContaining(cause)])
    })

    it("RabbitMQ's policy keys without meaning here are taken", async () => {
      const definition = { "ha-mode": "all", "queue-mode": "lazy" }
      expect((await api("PUT", "amqp/policies/lazy", { pattern: "^none$", definition })).status).toBe(201)
    })

    const long = "n".repeat(256)
    it.each([
      ["a reserved name", 403, "PUT", "exchanges/amq.mine", {}],
      ["a name that no client can send", 400, "PUT", `queues/${long}`, {}],
      ["such an argument", 400, "PUT", "queues/odd", { arguments: { [long]: 1 } }],
      ["a binding of the default exchange", 403, "POST", "bindings", { source: "", destination: "log" }],
      ["purging a stream", 409, "POST", "queues/log/purge", {}]
    ])("%s is refused", async (_, status, method, path, body) => {
      await api("PUT", "amqp/queues/log", { arguments: { "x-queue-type": "stream" } })
      expect((await api(method, `amqp/${path}`, body)).status).toBe(status)
    })
  })

  it("leave a user its role in the admin API", async () => {
    const file = { users: [{ name: "root", tags: ["administrator"] }] }
    await send(file)
    await api("PUT", "users/root", { role: "viewer" })
    await send(file)
    expect(await get("users/root")).toMatchObject({ role: "viewer" })
  })
})
