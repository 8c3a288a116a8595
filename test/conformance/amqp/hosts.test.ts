/**
 * Virtual hosts over time: restarts, deletions, changes of rights, imports, and messages that the broker has to rewrite.
 */
import { createHash } from "node:crypto"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { type Channel, type ChannelModel, connect } from "amqplib"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { until } from "../../support/Until.js"
import { type Broker, isGuest, isStandIn, startBroker } from "../broker.js"

describe.skipIf(isStandIn || isGuest)("a virtual host", () => {
  let folder = ""
  let broker: Broker
  let port = 0
  const connections: Array<ChannelModel> = []

  const api = async (method: string, path: string, body?: unknown) => {
    const sent = body === undefined ? {} : { body: JSON.stringify(body), headers: { "content-type": "application/json" } }
    const response = await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/${path}`, { method, ...sent })
    const text = await response.text()
    expect(response.ok, text).toBe(true)
    return text === "" ? undefined : JSON.parse(text)
  }
  const start = async () => {
    broker = await startBroker({ "data.dir": folder, "amqp.tcp.port": 0, "kafka.tcp.enabled": false })
    port = (await api("GET", "status")).listeners.find(({ name }: { name: string }) => name === "amqp.tcp").port
  }
  const stop = async () => {
    for (const connection of connections.splice(0)) await connection.close().catch(() => undefined)
    await broker.stop()
  }
  const open = async (vhost = "", login = "guest:guest") => {
    const connection = await connect(`amqp://${login}@127.0.0.1:${port}/${vhost}`, { noDelay: true })
    connection.on("error", () => undefined)
    connections.push(connection)
    return (await connection.createConfirmChannel()).on("error", () => undefined)
  }
  const count = async (channel: Channel, queue: string) => (await channel.checkQueue(queue)).messageCount

  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), "effectmq-hosts-"))
    return start()
  })
  afterAll(async () => {
    await stop()
    rmSync(folder, { recursive: true })
  })

  describe("after a restart", () => {
    beforeAll(async () => {
      const channel = await open()
      const policy = { pattern: "^orders$", appliesTo: "exchanges", definition: { "alternate-exchange": "amq.fanout" } }
      await channel.assertExchange("orders", "direct")
      await api("PUT", "amqp/policies/alternate", policy)
      await channel.assertQueue("unrouted")
      await channel.bindQueue("unrouted", "amq.fanout", "")

      await channel.assertQueue("unbound")
      await channel.bindQueue("unbound", "amq.headers", "", { a: "1", b: "2" })
      await channel.bindQueue("unbound", "amq.headers", "", { b: "2", a: "1" })
      await channel.unbindQueue("unbound", "amq.headers", "", { b: "2", a: "1" })

      await channel.assertQueue("again")
      channel.sendToQueue("again", Buffer.from("old"), { persistent: true })
      await channel.deleteQueue("again")
      await channel.assertQueue("again")
      await stop()
      await start()
    })

    it("follows a policy's alternate exchange", async () => {
      const channel = await open()
      channel.publish("orders", "nobody", Buffer.from("x"))
      await channel.waitForConfirms()
      expect(await count(channel, "unrouted")).toBe(1)
    })

    it("has no binding that was removed with its arguments in another order", async () => {
      expect(await api("GET", "amqp/bindings?destination=unbound")).toEqual([])
    })

    it("has no message of a queue that was deleted right after its first publish", async () => {
      expect(await count(await open(), "again")).toBe(0)
    })
  })

  it("leaves no transient queue or exchange to the next tenant of its name", async () => {
    await api("PUT", "tenants/gone", {})
    await api("PUT", "amqp/queues/left?tenant=gone", { durable: false })
    await api("PUT", "amqp/exchanges/left?tenant=gone", { type: "direct", durable: false })
    await api("DELETE", "tenants/gone")
    await api("PUT", "tenants/gone", {})
    expect(await api("GET", "amqp/queues?tenant=gone")).toEqual([])
    expect(JSON.stringify(await api("GET", "amqp/exchanges?tenant=gone"))).not.toContain("left")
  })

  it("closes the channel of a consumer that may no longer read, and requeues what it held", async () => {
    const [channel, other] = [await open(), await open()]
    const errors: Array<string> = []
    channel.on("error", ({ message }) => errors.push(message))
    await channel.assertQueue("secret")
    channel.sendToQueue("secret", Buffer.from("x"))
    await new Promise((resolve) => channel.consume("secret", resolve))
    await api("POST", "acl/rules", { effect: "deny", action: "subscribe", filter: "#", names: "^secret$" })
    expect(await other.checkQueue("secret")).toMatchObject({ consumerCount: 0, messageCount: 1 })
    await until(() => errors.length > 0, "the client is told")
    expect(errors[0]).toContain("ACCESS_REFUSED - read access to queue 'secret'")
  })

  it("takes a queue without a type for a classic one", async () => {
    const channel = await open()
    await channel.assertQueue("typed", { arguments: { "x-queue-type": "classic" } })
    await channel.assertQueue("typed")
    await expect(channel.assertQueue("typed", { arguments: { "x-queue-type": "quorum" } })).rejects.toThrow("inequivalent")
  })

  it("cuts what does not fit a short string: an MQTT topic as a routing key, the text of an error", async () => {
    const channel = await open()
    await channel.assertQueue("long")
    await channel.bindQueue("long", "amq.topic", "long.#")
    const mqtt = await connectAsync(`mqtt://127.0.0.1:${broker.port}`)
    for (const body of ["1", "2"]) await mqtt.publishAsync(`long/a${"é".repeat(150)}`, body, { qos: 1 })
    await mqtt.endAsync()
    const cut = { fields: { routingKey: `long.a${"é".repeat(124)}` } }
    expect(await channel.get("long")).toMatchObject(cut)
    expect(await new Promise((resolve) => channel.consume("long", resolve))).toMatchObject(cut)
    await expect(channel.checkQueue("é".repeat(120))).rejects.toThrow("NOT_FOUND")
  })

  describe("delivers a delayed message", () => {
    const delay = async (queue: string, delayMs: number, vhost = "") => {
      const channel = await open(vhost)
      await channel.assertExchange("later", "x-delayed-message", { arguments: { "x-delayed-type": "direct" } })
      await channel.assertQueue(queue)
      await channel.bindQueue(queue, "later", queue)
      channel.publish("later", queue, Buffer.from("x"), { persistent: true, headers: { "x-delay": delayMs } })
      await channel.waitForConfirms()
      return channel
    }
    const arrives = (channel: Channel, queue: string) => until(async () => (await count(channel, queue)) > 0, "it arrives")

    it("that fell due while the broker was down", async () => {
      await delay("overdue", 400)
      const dueMs = Date.now() + 400
      await stop()
      await until(() => Date.now() > dueMs, "it is due")
      await start()
      await arrives(await open(), "overdue")
    })

    it("to no topic that its publisher was denied before a restart", async () => {
      const channel = await delay("first", 1)
      await channel.assertQueue("topics")
      await channel.bindQueue("topics", "amq.topic", "doors.*")
      await api("POST", "acl/rules", { effect: "deny", action: "publish", filter: "doors/vault" })
      const keys = ["doors.vault", "doors.hall"]
      for (const key of keys) await channel.bindExchange("amq.topic", "later", key)
      for (const [index, key] of keys.entries()) {
        channel.publish("later", key, Buffer.from("x"), { persistent: true, headers: { "x-delay": 400 + index } })
      }
      await channel.waitForConfirms()
      await stop()
      await start()
      const after = await open()
      await arrives(after, "topics")
      expect(await after.get("topics")).toMatchObject({ fields: { routingKey: "doors.hall", messageCount: 0 } })
    })

    it("where no MQTT client has ever connected", async () => {
      await api("PUT", "tenants/plain", {})
      await arrives(await delay("due", 1, "plain"), "due")
    })

    it("where the rules deny by default", async () => {
      await api("POST", "acl/rules", { effect: "allow", action: "all", filter: "#", names: ".*" })
      await api("PUT", "acl/default", { effect: "deny" })
      await arrives(await delay("allowed", 1), "allowed")
    })
  })

  describe("that is imported", () => {
    const salt = Buffer.alloc(4)
    const hash = Buffer.concat([salt, createHash("sha256").update(salt).update("secret").digest()]).toString("base64")
    const importWith = (write: string, more: object = {}) =>
      api("POST", "amqp/definitions", {
        vhosts: [{ name: "shop" }],
        users: [{ name: "app", password_hash: hash, hashing_algorithm: "rabbit_password_hashing_sha256" }],
        permissions: [{ user: "app", vhost: "shop", configure: ".*", write, read: ".*" }],
        ...more
      })
    const send = async () => {
      const channel = await open("shop", "app:secret")
      channel.sendToQueue("jobs", Buffer.from("x"))
      await channel.waitForConfirms()
    }

    it("knows the default exchange as amq.default in permissions", async () => {
      await importWith("^amq\\.default$")
      await expect(send()).resolves.toBeUndefined()
    })

    it("does not let its user into another virtual host", async () => {
      await importWith(".*")
      await api("PUT", "tenants/other", {})
      await expect(open("other", "app:secret")).rejects.toThrow("Expected ConnectionOpenOk")
    })

    it("takes away what a later file no longer permits", async () => {
      await importWith(".*")
      await importWith("")
      await expect(send()).rejects.toThrow()
      expect(JSON.stringify(await api("GET", "acl?tenant=shop"))).not.toContain("amqp-app-publish")
    })

    it("keeps the quotas that the file does not name", async () => {
      await api("PUT", "tenants/shop", { subscriptionsMax: 77 })
      const parameters = [{ vhost: "shop", component: "vhost-limits", name: "limits", value: { "max-connections": 50 } }]
      await importWith(".*", { parameters })
      expect(await api("GET", "tenants/shop")).toMatchObject({ subscriptionsMax: 77, connectionsMax: 50 })
    })

    it("lists a policy whose pattern cannot be read", async () => {
      const policies = [{ vhost: "shop", name: "broken", pattern: "*.jobs", definition: { "max-length": 1 } }]
      expect((await importWith(".*", { policies })).skipped).toEqual([expect.stringContaining("policies broken")])
    })
  })
})
