/**
 * Capacity limits that are read at the start or that need users: a small value takes effect, and the broker names the setting.
 */
import { connect } from "node:net"
import { connect as connectAmqp } from "amqplib"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { RemotingClient } from "../clients/rocketmq/RemotingClient.js"
import { until } from "../support/Until.js"
import { type Broker, startBroker } from "./broker.js"
import { RawClient } from "./RawClient.js"

export const capacities = (): void => {
  describe("capacity limits", () => {
    const lines: Array<string> = []
    let broker: Broker
    beforeAll(async () => {
      const settings = {
        "log.level": "info",
        "admin.token": "right",
        "auth.allowAnonymous": true,
        "amqp.tcp.port": 0,
        "amqp.events.enabled": true,
        "rocketmq.enabled": true,
        "rocketmq.tcp.port": 0,
        "admin.connectionsMax": 8,
        "admin.importBytesMax": 1024,
        "admin.signIn.countMax": 1,
        "amqp.events.waitingMax": 1,
        "auth.waitingLoginsMax": 0,
        "rocketmq.connection.clientsMax": 1
      }
      broker = await startBroker(settings, (line) => lines.push(line))
      await api("PUT", "users/anna", { password: "long-enough", superuser: true })
    })
    afterAll(() => broker.stop())

    const api = async (method: string, path: string, body?: unknown, token = "right") => {
      const init = {
        method,
        headers: { authorization: `Bearer ${token}` },
        body: body === undefined ? null : JSON.stringify(body)
      }
      const response = await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/${path}`, init)
      return { status: response.status, body: JSON.parse((await response.text()) || "null") }
    }
    const portOf = async (listener: string): Promise<number> =>
      (await api("GET", "status")).body.listeners.find(({ name }: { name: string }) => name === listener).port
    const logs = (setting: string) =>
      until(() => lines.some((line) => line.includes(`see ${setting}`)), `the log names ${setting}`)

    it.each([
      ["amqp/definitions", { note: "x".repeat(1024) }],
      ["users/import", { mosquitto: "x".repeat(512) }]
    ])("admin.importBytesMax refuses a larger file at %s", async (path, file) => {
      const message = expect.stringContaining("see admin.importBytesMax")
      expect(await api("POST", path, file)).toMatchObject({ status: 413, body: { message } })
    })

    it("admin.signIn.countMax ends the oldest sign-in", async () => {
      const signIn = async (): Promise<string> => (await api("POST", "sign-in", { token: "right" })).body.token
      const tokens = [await signIn(), await signIn()]
      expect(await Promise.all(tokens.map(async (token) => (await api("GET", "status", undefined, token)).status))).toEqual([
        401, 200
      ])
      await logs("admin.signIn.countMax")
    })

    it("amqp.events.waitingMax drops further events", async () => {
      const client = await connectAmqp(`amqp://anna:long-enough@127.0.0.1:${await portOf("amqp.tcp")}`)
      for (const channel of [await client.createChannel(), await client.createChannel()])
        await channel.assertQueue("", { exclusive: true })
      await client.close()
      await logs("amqp.events.waitingMax")
    })

    it("auth.waitingLoginsMax refuses a login that would have to wait", async () => {
      const clients = await Promise.all(Array.from({ length: 4 }, () => RawClient.open(broker.port, 5)))
      onTestFinished(() => {
        for (const client of clients) client.destroy()
      })
      for (const [at, client] of clients.entries())
        client.send(client.connectPacket({ username: "anna", password: Buffer.from(`wrong-${at}`) }))
      await logs("auth.waitingLoginsMax")
    })

    it("rocketmq.connection.clientsMax refuses a further client", async () => {
      const key = (await api("POST", "access-keys", { user: "anna" })).body
      const client = await RemotingClient.open(await portOf("rocketmq.tcp"))
      onTestFinished(() => void client.socket.destroy())
      expect(await client.heartbeat("first")).toMatchObject({ code: 0 })
      client.key = key
      expect((await client.heartbeat("second")).remark).toContain("see rocketmq.connection.clientsMax")
    })

    it("admin.connectionsMax closes further connections", async () => {
      const sockets = Array.from({ length: 9 }, () => connect(broker.adminPort, "127.0.0.1").on("error", () => {}))
      onTestFinished(() => {
        for (const socket of sockets) socket.destroy()
      })
      await logs("admin.connectionsMax")
    })
  })
}
