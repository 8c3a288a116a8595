/**
 * Bindings of `amq.topic` follow the rights of those who made them.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { type ChannelModel, connect } from "amqplib"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { type Broker, isGuest, isStandIn, startBroker } from "../broker.js"

describe.skipIf(isStandIn || isGuest)("a binding of amq.topic", () => {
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
  const as = async (user: string) => {
    const connection = await connect(`amqp://${user}:secret@127.0.0.1:${port}`, { noDelay: true })
    connections.push(connection.on("error", () => undefined))
    return connection.createConfirmChannel()
  }
  const bind = async (user: string, queue: string, key: string) => {
    const channel = await as(user)
    await channel.assertQueue(queue)
    await channel.bindQueue(queue, "amq.topic", key)
  }
  const deny = (user: string, filter: string) =>
    api("POST", "acl/rules", { effect: "deny", action: "subscribe", filter, who: { user } })
  /** Publishes by AMQP and by MQTT, and answers how many messages each queue got. */
  const arrivals = async (level: string, ...queues: ReadonlyArray<string>) => {
    const channel = await as("bob")
    channel.publish("amq.topic", `${level}.a`, Buffer.from("x"))
    await channel.waitForConfirms()
    const mqtt = await connectAsync(`mqtt://127.0.0.1:${broker.port}`, { username: "bob", password: "secret" })
    for (const topic of [`${level}/a`, `${level}/a.txt`]) await mqtt.publishAsync(topic, "x", { qos: 1 })
    await mqtt.endAsync()
    return Promise.all(queues.map(async (queue) => (await channel.purgeQueue(queue)).messageCount))
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), "effectmq-binders-"))
    await start()
    for (const user of ["ann", "bob"]) await api("PUT", `users/${user}`, { password: "secret" })
  })
  afterAll(async () => {
    await stop()
    rmSync(folder, { recursive: true })
  })

  it("routes nothing while its binder is denied, also after a restart, and goes on when the right is back", async () => {
    await bind("ann", "direct", "pay.#")
    await bind("bob", "other", "pay.#")
    const channel = await as("ann")
    await channel.assertQueue("behind")
    await channel.bindQueue("behind", "amq.fanout", "")
    await channel.bindExchange("amq.fanout", "amq.topic", "pay.#")
    expect(await arrivals("pay", "direct", "behind", "other")).toEqual([3, 3, 3])
    const { id } = await deny("ann", "pay/#")
    expect(await arrivals("pay", "direct", "behind", "other")).toEqual([0, 0, 3])
    await stop()
    await start()
    expect(await arrivals("pay", "direct", "behind", "other")).toEqual([0, 0, 3])
    await api("DELETE", `acl/rules/${id}`)
    expect(await arrivals("pay", "direct", "behind", "other")).toEqual([3, 3, 3])
  }, 30_000)

  it("holds while one of its binders has the right, and for good once the admin API has made it", async () => {
    for (const queue of ["shared", "taken", "granted"]) await bind("ann", queue, "wages.#")
    await bind("bob", "shared", "wages.#")
    const granted = { source: "amq.topic", destination: "granted", destinationKind: "queue", routingKey: "wages.#" }
    await api("POST", "amqp/bindings", granted)
    for (const queue of ["shared", "granted"]) await bind("ann", queue, "wages.#")
    await deny("ann", "wages/#")
    expect(await arrivals("wages", "shared", "taken", "granted")).toEqual([3, 0, 3])
    await bind("bob", "taken", "wages.#")
    expect(await arrivals("wages", "taken")).toEqual([3])
    expect(await api("GET", "amqp/bindings?destination=taken")).toEqual([{ ...granted, destination: "taken", arguments: {} }])
  }, 30_000)

  it("outlives its binder and the binder's rules while another reader of its queue has the right", async () => {
    const allow = (user: string, position: number) =>
      api("POST", "acl/rules", { effect: "allow", action: "all", filter: "#", who: { user }, position })
    await api("PUT", "users/january", { password: "secret" })
    const { id } = await allow("january", 100)
    await bind("january", "readings", "sensors.#")
    await api("POST", "acl/rules", { effect: "allow", action: "publish", filter: "#", who: { user: "bob" }, position: 101 })
    await api("POST", "acl/rules", {
      effect: "allow",
      action: "all",
      filter: "#",
      names: ".",
      who: { user: "bob" },
      position: 102
    })
    await api("POST", "acl/rules", { effect: "deny", action: "all", filter: "#", who: {}, position: 200 })
    await api("DELETE", `acl/rules/${id}`)
    await api("DELETE", "users/january")
    expect(await arrivals("sensors", "readings")).toEqual([0])
    expect(await api("GET", "amqp/bindings?destination=readings")).toMatchObject([{ isSuspended: true }])
    await allow("february", 103)
    await api("PUT", "users/february", { password: "secret" })
    expect(await arrivals("sensors", "readings")).toEqual([3])
  }, 30_000)
})
