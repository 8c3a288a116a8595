/**
 * A tenant's quotas with real clients, for the ways of publishing that the simulator has no client for.
 */
import { NodeState } from "@effectmq/admin/NodeState"
import type { TenantQuota } from "@effectmq/schemas/metadata/Tenant"
import * as Context from "effect/Context"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { RemotingClient } from "../clients/rocketmq/RemotingClient.js"
import { openRhea } from "./amqp10/Rhea.js"
import { isGuest, isStandIn, startInProcess } from "./broker.js"

/** Publishes one message, and gives the protocol's answer. */
type Publish = (payload: string) => Promise<string | number>

describe.runIf(!isGuest && !isStandIn)("a tenant", () => {
  let broker: Awaited<ReturnType<typeof startInProcess>>
  const portOf = (listener: string) =>
    Context.get(broker.context, NodeState).listeners.find(({ name }) => name === listener)?.port ?? 0
  const api = async (method: string, path: string, body?: object) => {
    const url = `http://127.0.0.1:${portOf("admin.http")}/api/v1/${path}`
    const answer = await fetch(url, { method, body: body === undefined ? null : JSON.stringify(body) })
    const text = await answer.text()
    return { status: answer.status, body: text === "" ? undefined : JSON.parse(text) }
  }
  const noQuota = {
    messageBytesMax: null,
    storedBytesMax: null,
    publishMessagesPerSecondMax: null,
    publishBytesPerSecondMax: null
  }
  const setQuota = async (quota: TenantQuota) =>
    expect((await api("PUT", "tenants/default", { ...noQuota, ...quota })).status).toBe(200)
  const usage = async () => (await api("GET", "tenants/default/usage")).body

  beforeAll(async () => {
    const ports = ["kafka.tcp", "amqp.tcp", "amqp.http", "registry.http", "rocketmq.tcp"].map((name) => [`${name}.port`, 0])
    const enabled = ["rocketmq", "amqp.http", "registry.http"].map((name) => [`${name}.enabled`, true])
    broker = await startInProcess(Object.fromEntries([...ports, ...enabled]))
    await api("PUT", "topics/orders", {})
  })
  afterAll(() => broker.stop())

  const rocketMq = async (): Promise<Publish> => {
    const client = await RemotingClient.open(portOf("rocketmq.tcp"))
    onTestFinished(() => void client.socket.destroy())
    return async (payload) => (await client.send("orders", payload)).code
  }
  const amqp10 = async (): Promise<Publish> => {
    const client = await openRhea({ port: portOf("amqp.tcp") })
    onTestFinished(client.close)
    return (payload) => client.send("/exchanges/amq.topic/t", { body: Buffer.from(payload), durable: true })
  }
  const http = async (): Promise<Publish> => async (payload) =>
    (await api("POST", "amqp/publish", { exchange: "amq.topic", routingKey: "t", payload, isText: true })).status

  describe.each([
    { name: "RocketMQ", open: rocketMq, accepted: 0, tooLarge: 13, noRoom: 2 },
    { name: "AMQP 1.0", open: amqp10, accepted: "released", tooLarge: "rejected", noRoom: "rejected" },
    { name: "POST /amqp/publish", open: http, accepted: 200, tooLarge: 400, noRoom: 503 }
  ])("that publishes by $name", ({ accepted, noRoom, open, tooLarge }) => {
    it("is held to its message size and its stored bytes", async () => {
      const [publish, before] = [await open(), await usage()]
      await setQuota({ messageBytesMax: 100 })
      expect([await publish("x".repeat(101)), await publish("x".repeat(90))]).toEqual([tooLarge, accepted])
      await setQuota({ storedBytesMax: 0 })
      expect(await publish("x")).toBe(noRoom)
      await setQuota({})
      expect(await publish("x")).toBe(accepted)
      expect(await usage()).toMatchObject({ messagesIn: before.messagesIn + 2, refusedPublishes: before.refusedPublishes + 2 })
    })

    it("waits for its rate, and continues when the rate is removed", async () => {
      const [publish, before] = [await open(), await usage()]
      await setQuota({ publishMessagesPerSecondMax: 2 })
      const publishAll = async () => {
        for (let count = 0; count < 40; count++) expect(await publish("x")).toBe(accepted)
      }
      const publishing = publishAll()
      await expect
        .poll(async () => (await usage()).throttledPublishes, { timeout: 10_000 })
        .toBeGreaterThan(before.throttledPublishes + 1)
      expect((await usage()).messagesIn - before.messagesIn).toBeLessThan(20)
      await setQuota({})
      await publishing
      expect((await usage()).messagesIn - before.messagesIn).toBe(40)
    })
  })

  it.each([4, 5] as const)(
    "keeps a waiting client of MQTT.js connected beyond its keep alive, in version %i",
    async (protocolVersion) => {
      await setQuota({ publishBytesPerSecondMax: 100 })
      const client = await connectAsync(`mqtt://127.0.0.1:${portOf("mqtt.tcp")}`, {
        protocolVersion,
        keepalive: 2,
        reconnectPeriod: 0
      })
      const ended = new Promise((resolve) => client.on("error", resolve).on("close", () => resolve("closed")))
      const publishing = Promise.all(["x".repeat(500), "x"].map((payload) => client.publishAsync("t", payload, { qos: 1 })))
      expect(await Promise.race([publishing.then(() => "acknowledged"), ended])).toBe("acknowledged")
      await client.endAsync()
      await setQuota({})
    },
    20_000
  )

  it("has an API key that RabbitMQ's HTTP API and the schema registry take as a password, with its role and tenant", async () => {
    await api("PUT", "tenants/acme", {})
    const keyOf = async (tenant: string) =>
      (await api("POST", `api-keys?tenant=${tenant}`, { name: "ci", role: "viewer" })).body.token
    const [ofAcme, ofDefault] = [await keyOf("acme"), await keyOf("default")]
    const statusOf = async (token: string, listener: string, path: string, method = "GET") => {
      const headers = { authorization: `Basic ${btoa(`anybody:${token}`)}`, "content-type": "application/json" }
      const body = method === "GET" ? null : '{"compatibility":"NONE"}'
      return (await fetch(`http://127.0.0.1:${portOf(listener)}${path}`, { method, headers, body })).status
    }
    const statusesOf = async (token: string) => [
      await statusOf(token, "amqp.http", "/api/queues/acme"),
      await statusOf(token, "amqp.http", "/api/queues/%2F"),
      await statusOf(token, "amqp.http", "/api/queues/acme/jobs", "PUT"),
      await statusOf(token, "registry.http", "/subjects"),
      await statusOf(token, "registry.http", "/config", "PUT")
    ]
    expect(await statusesOf(ofDefault)).toEqual([200, 200, 401, 200, 403])
    expect(await statusesOf(ofAcme)).toEqual([200, 401, 401, 403, 403])
    await api("DELETE", "api-keys/ci")
    expect(await statusesOf(ofDefault)).toEqual([401, 401, 401, 401, 401])
  })
})
