/**
 * What a RabbitMQ 3.10 exported with `rabbitmqctl export_definitions` is taken over, and its clients go on here.
 */
import { readFile } from "node:fs/promises"
import { connect } from "amqplib"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { type Broker, isStandIn, startBroker } from "../broker.js"

describe.skipIf(isStandIn)("a definitions file of RabbitMQ", () => {
  let broker: Broker
  let address = ""
  const api = async (path: string, init: RequestInit = {}) =>
    (await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/${path}`, init)).json()

  beforeAll(async () => {
    broker = await startBroker({ "amqp.tcp.port": 0, "kafka.tcp.enabled": false })
    const { listeners } = (await api("status")) as { readonly listeners: ReadonlyArray<{ name: string; port: number }> }
    address = `127.0.0.1:${listeners.find(({ name }) => name === "amqp.tcp")?.port}`
  })
  afterAll(() => broker?.stop())

  it("brings users with their passwords, virtual hosts, permissions, queues and policies, but not the guest that everybody knows", async () => {
    const body = await readFile(new URL("rabbitmq-definitions.json", import.meta.url))
    const imported = { vhosts: 2, users: 1, permissions: 2, policies: 1, queues: 2 }
    const skipped = ["users guest: everybody knows its password; add a user of your own"]
    const send = () => api("amqp/definitions", { method: "POST", body, headers: { "content-type": "application/json" } })
    expect(await send()).toEqual({ imported, skipped })
    expect(await send()).toEqual({ imported, skipped })

    await expect(connect(`amqp://guest:guest@${address}`)).rejects.toThrow(/ACCESS_REFUSED/)
    const connection = await connect(`amqp://alice:secret@${address}`)
    const channel = await connection.createChannel()
    expect((await channel.checkQueue("jobs")).messageCount).toBe(0)
    await connection.close()

    const shop = await connect(`amqp://alice:secret@${address}/shop`)
    const allowed = await shop.createChannel()
    await allowed.assertQueue("app-orders")
    const refused = await shop.createChannel()
    refused.on("error", () => undefined)
    await expect(refused.assertQueue("others")).rejects.toThrow(/ACCESS_REFUSED/)
    await shop.close()
  })
})
