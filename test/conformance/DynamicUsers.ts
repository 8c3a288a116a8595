/**
 * Dynamic keys of how users' secrets are made, on a broker that has users, and of how long people are signed in.
 */
import type { KeyName } from "@effectmq/schemas/config/Settings"
import { expect } from "vitest"
import { until } from "../support/Until.js"
import { startBroker } from "./broker.js"
import type { DynamicWorld } from "./DynamicWorld.js"
import { RawClient, unique } from "./RawClient.js"

export const dynamicUsers = ({ api, set, shows }: DynamicWorld): void => {
  shows(["limits.tenant.aclRulesMax", "limits.tenant.amqpDefinitionsMax"], "more are refused", async () => {
    const tenant = unique()
    await api("PUT", `tenants/${tenant}`, {})
    const addRule = () => api("POST", `acl/rules?tenant=${tenant}`, { effect: "allow", action: "all", filter: unique(), who: {} })
    const addExchange = () => api("PUT", `amqp/exchanges/${unique()}?tenant=${tenant}`, { type: "direct", durable: true })
    await Promise.all([addRule(), addExchange()])
    await set("limits.tenant.aclRulesMax", 1)
    await set("limits.tenant.amqpDefinitionsMax", 1)
    await expect(addRule()).rejects.toThrow("rules in a tenant")
    await expect(addExchange()).rejects.toThrow("policies in a tenant")
    await api("DELETE", `tenants/${tenant}`)
  })

  shows(
    [
      "limits.tenantsMax",
      "limits.tenant.topicsMax",
      "limits.tenant.bansMax",
      "limits.tenant.granteesMax",
      "limits.tenant.definitionsMax"
    ],
    "more are refused",
    async () => {
      const tenant = unique()
      await api("PUT", `tenants/${tenant}`, {})
      await api("PUT", `roles/r?tenant=${tenant}`, {})
      for (const [key, path, what] of [
        ["limits.tenantsMax", "tenants", "tenants"],
        ["limits.tenant.topicsMax", "topics", "topics in a tenant"],
        ["limits.tenant.bansMax", "bans/user", "bans in a tenant"],
        ["limits.tenant.granteesMax", "roles/r/grants/user", "role-grants definitions in a tenant"],
        ["limits.tenant.definitionsMax", "roles", "definitions in a tenant"]
      ] as const) {
        const add = () => api("PUT", `${path}/${unique()}${path === "tenants" ? "" : `?tenant=${tenant}`}`, {})
        await add()
        await set(key, 1)
        await expect(add()).rejects.toThrow(`${what} (${key})`)
      }
    }
  )

  const schema = (name: string) => ({ type: "JSON", schema: JSON.stringify({ title: name }) })
  const rule = { sql: 'SELECT * FROM "in"', actions: [{ to: "mqtt", topic: "out" }] }
  for (const [key, requestOf] of [
    ["limits.tenant.rolesMax", (name) => ["PUT", `roles/${name}`, {}]],
    ["limits.tenant.sqlRulesMax", (name) => ["PUT", `rules/${name}`, rule]],
    ["limits.tenant.schemasMax", (name) => ["POST", `schemas/${name}/versions`, schema(name)]],
    [
      "limits.tenant.schemaBindingsMax",
      (name) => ["PUT", `schema-bindings/filter/${name}`, { subject: "s", onInvalid: "count" }]
    ],
    ["limits.tenant.sealedDestinationsMax", (name) => ["PUT", `sealed/filter/${name}`, undefined]]
  ] satisfies Array<[KeyName, (name: string) => [string, string, unknown]]>) {
    shows(key, "more are refused", async () => {
      const tenant = unique()
      await api("PUT", `tenants/${tenant}`, {})
      await api("POST", `schemas/s/versions?tenant=${tenant}`, schema("s"))
      const add = () => {
        const [method, path, body] = requestOf(unique())
        return api(method, `${path}?tenant=${tenant}`, body)
      }
      await add()
      await set(key, 1)
      await expect(add()).rejects.toThrow(`(${key})`)
      await api("DELETE", `tenants/${tenant}`)
    })
  }

  shows("limits.tenant.usersMax", "more are refused", async () => {
    const broker = await startBroker()
    try {
      const send = async (method: string, path: string, body: unknown) => {
        const url = `http://127.0.0.1:${broker.adminPort}/api/v1/${path}`
        return (await fetch(url, { method, body: JSON.stringify(body) })).json()
      }
      await send("PUT", "config/limits.tenant.usersMax", { value: 1 })
      expect(await send("POST", "devices", { names: ["a", "b"] })).toMatchObject({
        devices: [{ name: "a" }],
        skipped: [{ name: "b", reason: expect.stringContaining("users in a tenant") }]
      })
    } finally {
      await broker.stop()
    }
  })

  shows("auth.scramIterations", "new passwords have it, others once their user logs in", async () => {
    const broker = await startBroker()
    const clients: Array<RawClient> = []
    try {
      const put = async (path: string, body: unknown) => {
        const url = `http://127.0.0.1:${broker.adminPort}/api/v1/${path}`
        const answer = await fetch(url, { method: "PUT", body: JSON.stringify(body) })
        expect(answer.status).toBeLessThan(300)
      }
      const open = async () => {
        const client = await RawClient.open(broker.port, 5)
        clients.push(client)
        return client
      }
      const rounds = async () => {
        const client = await open()
        const authenticationData = Buffer.from("n,,n=ann,r=fyko+d2lbbFgONRv9qkxdawL")
        const properties = { authenticationMethod: "SCRAM-SHA-256", authenticationData }
        client.send(client.connectPacket({ clientId: unique(), properties }))
        const { properties: answer } = await client.expectPacket("auth")
        return Number(/i=(\d+)$/.exec(String(answer?.authenticationData))?.[1])
      }
      await put("users/ann", { password: "x" })
      expect(await rounds()).toBe(15_000)
      await put("config/auth.scramIterations", { value: 20_000 })
      expect(await rounds()).toBe(15_000)
      const client = await open()
      client.send(client.connectPacket({ clientId: unique(), username: "ann", password: Buffer.from("x") }))
      await client.expectPacket("connack", { reasonCode: 0 })
      await until(async () => (await rounds()) === 20_000, "the keys are made anew")
      // It is the same password: whoever proved it stays.
      client.send({ cmd: "pingreq" })
      await client.expectPacket("pingresp")
    } finally {
      for (const client of clients) client.socket.destroy()
      await broker.stop()
    }
  })

  shows("admin.signIn.sessionMinutes", "who signs in has so long", async () => {
    const broker = await startBroker({ "admin.token": "right" })
    try {
      const send = async (method: string, path: string, body: unknown): Promise<{ readonly endsAtMs: number }> => {
        const url = `http://127.0.0.1:${broker.adminPort}/api/v1/${path}`
        const headers = { authorization: "Bearer right" }
        const answer = await fetch(url, { method, headers, body: JSON.stringify(body) })
        expect(answer.status).toBe(200)
        return (await answer.json()) as { readonly endsAtMs: number }
      }
      const minutes = async () => {
        const { endsAtMs } = await send("POST", "sign-in", { token: "right" })
        return (endsAtMs - Date.now()) / 60_000
      }
      expect(await minutes()).toBeGreaterThan(400)
      await send("PUT", "config/admin.signIn.sessionMinutes", { value: 5 })
      expect(await minutes()).toBeLessThanOrEqual(5)
    } finally {
      await broker.stop()
    }
  })
}
