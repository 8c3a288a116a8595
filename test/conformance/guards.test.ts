/**
 * Every guard of the login against every protocol. `identities.test.ts` has the ways to lose a right.
 */
import { readFileSync } from "node:fs"
import { listenerProtocols } from "@effectmq/schemas/config/ListenerKeys"
import { connect } from "amqplib"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import type { AccessKey } from "../clients/rocketmq/RemotingClient.js"
import type { Settings } from "../support/BrokerProcess.js"
import { makeCertificates } from "../support/Certificates.js"
import { until } from "../support/Until.js"
import { type Broker, isGuest, isStandIn, startBroker } from "./broker.js"
import {
  type GuardedClient,
  type GuardedProtocol,
  guardedProtocols,
  type Identity,
  type KeyOf,
  listenerOf,
  logInBy
} from "./GuardedClients.js"
import { Wire } from "./amqp10/Wire.js"

const commonName = "Shop, Inc."
const files = makeCertificates(commonName)
const certificate = { cert: readFileSync(files.clientCertFile), key: readFileSync(files.clientKeyFile) }
afterAll(files.remove)

/** A broker whose protocols all have these listener settings. */
const world = (more: Settings = {}) => {
  const ofEach = {
    "tcp.port": 0,
    "tls.port": 0,
    "tls.certFile": files.certFile,
    "tls.keyFile": files.keyFile,
    "tls.caFile": files.caFile,
    "tls.clientCertificate": "required",
    ...more
  }
  let broker: Broker
  let listeners: ReadonlyArray<{ name: string; port: number }> = []
  const clients: Array<GuardedClient> = []
  const api = async (method: string, path: string, body?: object) => {
    const sent = body === undefined ? {} : { body: JSON.stringify(body), headers: { "content-type": "application/json" } }
    const response = await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/${path}`, { method, ...sent })
    const text = await response.text()
    expect(response.ok, text).toBe(true)
    return text === "" ? undefined : JSON.parse(text)
  }
  const portOf = (listener: string) => listeners.find(({ name }) => name === listener)?.port ?? 0
  const keysByLogin = new Map<string, AccessKey>()
  /** A user keeps its key while it keeps its password. Where there is no such user, or the password is wrong, so is the key. */
  const keyOf: KeyOf = async ({ password, tenant = "default", user }) => {
    const login = `${tenant}/${user}/${password}`
    const made = () =>
      api("POST", `access-keys?tenant=${tenant}`, { user }).catch(() => ({ accessKey: `${tenant}.0`, secretKey: "0" }))
    const key = keysByLogin.get(login) ?? (await made())
    keysByLogin.set(login, key)
    return password === "wrong" ? { ...key, secretKey: password } : key
  }
  const logIn = async (protocol: GuardedProtocol, identity: Identity) => {
    const client = await logInBy[protocol](
      portOf(`${listenerOf(protocol)}.${identity.certificate ? "tls" : "tcp"}`),
      identity,
      keyOf
    )
    clients.push(client)
    return client
  }
  beforeAll(async () => {
    const entries = listenerProtocols.flatMap((protocol) =>
      Object.entries(ofEach).map(([key, value]) => [`${protocol}.${key}`, value])
    )
    broker = await startBroker({
      ...Object.fromEntries(entries),
      "mqtt.wss.enabled": false,
      "rocketmq.enabled": true,
      "auth.certificateUsers": true
    })
    listeners = (await api("GET", "status")).listeners
  })
  afterEach(() => Promise.all(clients.splice(0).map((client) => client.close())))
  afterAll(() => broker?.stop())
  return { api, logIn, portOf }
}

const closed = (client: GuardedClient) => until(client.isClosed, "the client is disconnected")

describe.skipIf(isStandIn || isGuest)("guards", () => {
  const { api, logIn, portOf } = world()
  const ann = { user: "ann", password: "secret" }
  const addUser = async (user: string, tenant = "default") => {
    await api("PUT", `users/${encodeURIComponent(user)}?tenant=${tenant}`, { password: "secret" })
    return { user, password: "secret" }
  }
  const denial = (rule: object) => ({ effect: "deny", action: "all", who: { user: "ann" }, ...rule })
  const amqpAsAnn = async () => (await connect(`amqp://ann:secret@127.0.0.1:${portOf("amqp.tcp")}`)).on("error", () => undefined)
  beforeAll(async () => {
    await addUser("ann")
    await addUser(commonName)
    await api("PUT", "tenants/shop", {})
  })

  describe.concurrent.each<[string, Identity]>([
    ["no credentials", {}],
    ["a wrong password", { ...ann, password: "wrong" }],
    ["a user of another tenant", { ...ann, tenant: "shop" }],
    ["a certificate in another tenant", { certificate, user: commonName, tenant: "shop" }]
  ])("%s", (_, identity) => {
    it.for(guardedProtocols)("is refused by %s", (protocol, test) => test.expect(logIn(protocol, identity)).rejects.toThrow())
  })

  /** Logs in by every protocol. After the change each client is disconnected and cannot come back. */
  const shutsOut = async (identity: Identity, change: () => Promise<unknown>) => {
    const clients = await Promise.all(guardedProtocols.map((protocol) => logIn(protocol, identity)))
    await change()
    await Promise.all(clients.map(closed))
    await Promise.all(guardedProtocols.map((protocol) => expect(logIn(protocol, identity), protocol).rejects.toThrow()))
  }

  it.each<[string, Identity]>([
    ["user/ann", ann],
    ["address/127.0.0.1", ann],
    [`user/${commonName}`, { certificate }]
  ])("a ban of %s holds for every protocol", async (ban, identity) => {
    await shutsOut(identity, () => api("PUT", `bans/${ban}`, {}))
    await api("DELETE", `bans/${ban}`)
  })

  describe.each(guardedProtocols)("%s", (protocol) => {
    it("keeps a tenant to its quota of connections", async () => {
      await api("PUT", `tenants/${protocol}`, { connectionsMax: 1 })
      const identity = { ...(await addUser(protocol, protocol)), tenant: protocol }
      await logIn(protocol, identity)
      await expect(logIn(protocol, identity)).rejects.toThrow()
    })

    it("shows whom a rule would shut out, and then obeys it", async () => {
      const topic = `of-${protocol}`
      await api("PUT", `topics/${topic}`, {})
      const client = await logIn(protocol, ann)
      expect(await client.publish(topic)).toBe(true)
      const rule = denial({ filter: topic })
      expect((await api("POST", "acl/try/rule", rule)).clients).toMatchObject([{ user: "ann", publishes: topic }])
      await api("POST", "acl/rules", rule)
      expect(await client.publish(topic)).toBe(false)
    })
  })

  it("a certificate opens another virtual host for as long as its name is a user there", async () => {
    await addUser(commonName, "shop")
    const client = await logIn("amqp", { certificate, tenant: "shop" })
    await api("DELETE", `users/${commonName}?tenant=shop`)
    await closed(client)
  })

  it("update-secret checks the secret", async () => {
    const connection = await amqpAsAnn()
    await connection.updateSecret(Buffer.from("secret"), "")
    const ended = new Promise((resolve) => connection.on("close", resolve))
    connection.updateSecret(Buffer.from("wrong"), "").catch(() => undefined)
    expect(await ended).toMatchObject({ code: 530 })
  })

  it("AMQP 1.0 renews its login, and needs the rights of 0.9.1 for links and management", async () => {
    const open = () => Wire.open(portOf("amqp.tcp"), { login: "ann:secret" })
    const wire = await open()
    const handle = await wire.receiver(await wire.queue("ruled-10"))
    await api("POST", "acl/rules", denial({ filter: "#", names: "^ruled-10" }))
    expect(await wire.ending(handle)).toBe("detach amqp:unauthorized-access")
    for (const address of ["ruled-10", "ruled-10-new"])
      await expect(wire.receiver(address)).rejects.toThrow("unauthorized-access")
    const binding = { source: "amq.fanout", destination_queue: "ruled-10" }
    for (const [method, path, body] of [
      ["GET", "/queues/ruled-10"],
      ["DELETE", "/queues/ruled-10"],
      ["DELETE", "/queues/ruled-10/messages"],
      ["PUT", "/exchanges/ruled-10", {}],
      ["POST", "/bindings", binding]
    ] as const) {
      const other = await open()
      await expect(other.manage(method, path, body), path).rejects.toThrow("end amqp:unauthorized-access")
      await other.close()
    }
    await api("POST", "acl/rules", denial({ filter: "hidden/#" }))
    await expect(wire.receiver("/topic/hidden.#")).rejects.toThrow("unauthorized-access")
    const anonymous = await wire.sender(undefined)
    expect(await wire.publish(anonymous, { to: "/exchanges/amq.topic/hidden.a", body: "x" })).toBe(
      "rejected amqp:unauthorized-access"
    )
    expect((await wire.manage("PUT", "/auth/tokens", Buffer.from("secret"))).status).toBe(204)
    await expect(wire.manage("PUT", "/auth/tokens", Buffer.from("wrong"))).rejects.toThrow("close amqp:unauthorized-access")
    await wire.close()
  })

  it("a rule that denies a stream's topic or queue closes both", async () => {
    const connection = await amqpAsAnn()
    const channel = async () => (await connection.createConfirmChannel()).on("error", () => undefined)
    const declare = async (name: string) => (await channel()).assertQueue(name, { arguments: { "x-queue-type": "stream" } })
    for (const name of ["by-topic", "by-queue"]) await declare(name)
    const producer = await logIn("kafka", ann)
    expect(await producer.publish("by-queue")).toBe(true)
    for (const rule of [{ filter: "by-topic" }, { filter: "unborn" }, { filter: "#", names: "^by-queue$" }]) {
      await api("POST", "acl/rules", denial(rule))
    }
    expect(await producer.publish("by-queue")).toBe(false)
    await expect(declare("unborn")).rejects.toThrow("403")
    await expect((await channel()).deleteQueue("by-topic")).rejects.toThrow("403")
    await expect((await channel()).bindQueue("by-topic", "amq.fanout", "")).rejects.toThrow("403")
    const user = await channel()
    user.sendToQueue("by-topic", Buffer.from("x"))
    await expect(user.waitForConfirms()).rejects.toThrow()
    await user.prefetch(1)
    await expect(user.consume("by-topic", () => undefined)).rejects.toThrow("403")
    await connection.close()
  })

  it.each([
    ["is bound to a denied filter", "ruled", "ruled.eu/#"],
    ["is bound to it while it is read", "rebound", undefined]
  ])("a stream is closed where its topic %s", async (_, name, mqttFilter) => {
    await api("PUT", `topics/${name}`, { partitions: 1, mqttFilter })
    const connection = await amqpAsAnn()
    const channel = await connection.createChannel()
    const ended = new Promise((resolve) => channel.on("error", resolve))
    await channel.assertQueue(name, { arguments: { "x-queue-type": "stream" } })
    await channel.prefetch(1)
    await channel.consume(name, () => undefined)
    // With a dot, which is a slash in routing keys.
    await api("POST", "acl/rules", denial({ filter: `${name}.eu/#` }))
    if (mqttFilter === undefined) await api("PATCH", `topics/${name}`, { mqttFilter: `${name}.eu/#` })
    expect(await ended).toMatchObject({ code: 403 })
    await connection.close()
  })
})

describe.skipIf(isStandIn || isGuest)("where the PROXY protocol is required", () => {
  const { logIn } = world({ "proxy.mode": "required", "proxy.trustedAddresses": "127.0.0.1" })
  it.each(guardedProtocols)("%s refuses a direct client", (protocol) =>
    expect(logIn(protocol, { certificate })).rejects.toThrow()
  )
})
