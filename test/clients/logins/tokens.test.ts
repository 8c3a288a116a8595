/**
 * Tokens of oidc-provider, with real clients of every protocol.
 */
import { once } from "node:events"
import { Partitioners } from "kafkajs"
import { chromium } from "playwright-core"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { isFull } from "../../support/Full.js"
import { managementClient, managementPort } from "../../support/ManagementClient.js"
import { OidcProvider } from "../../support/OidcProvider.js"
import { needs, Tool } from "../../support/Tool.js"
import { until } from "../../support/Until.js"
import { adminToken, byBearer, disconnected, loginClients, oauthBearer, reauthenticate } from "./LoginClients.js"

let broker: BrokerProcess
let provider: OidcProvider
let registryPort: number
let settings: Record<string, string | number>
const { accepted, amqp, api, command, kafka, mqtt, role, set } = loginClients(() => broker)

const member = { groups: ["plant"] }
const [all, none] = [
  [true, true, true],
  [false, false, false]
]

beforeAll(async () => {
  broker = await BrokerProcess.prepare({ hasAllProtocols: true })
  provider = await OidcProvider.start([`${broker.adminUrl}/`])
  settings = {
    ...provider.settings,
    "auth.token.rolesClaim": "realm_access.roles",
    "auth.cacheSeconds": 0,
    "auth.defaultAcl": "deny",
    "auth.listeners": JSON.stringify([{ listener: "mqtt.ws", chain: ["users"] }]),
    "admin.token": adminToken
  }
  registryPort = await freePort()
  await broker.start({ ...settings, "registry.http.port": registryPort })
  await role("line")
  await set("PUT", "roles/line/grants/group/plant")
  await set("PUT", "topics/line")
  await set("PUT", "roles/watch", { adminRole: "viewer" })
  await set("PUT", "roles/watch/grants/group/watchers")
})

afterAll(async () => {
  await broker?.remove()
  await provider?.stop()
})

describe("a token", () => {
  it("closes a broker that has no users", async () => {
    await expect(mqtt({})).rejects.toMatchObject({ code: 0x87 })
    await expect(mqtt({ username: "guest", password: "guest" })).rejects.toMatchObject({ code: 0x86 })
  })

  it("is a password in every protocol: a JWT with any name, an opaque one as oauth2", async () => {
    const groups = Array.from({ length: 150 }, (_, at) => `${at}`.padEnd(60, "g"))
    const [jwt, opaque] = [
      await provider.token("sensor", { claims: { groups } }),
      await provider.token("sensor", { isOpaque: true })
    ]
    expect(jwt.length).toBeGreaterThan(12_000)
    expect(await Promise.all([accepted("whoever", jwt), accepted("oauth2", opaque), accepted("whoever", opaque)])).toEqual([
      all,
      all,
      none
    ])
    await provider.revoke("sensor", opaque)
    expect(await accepted("oauth2", opaque)).toEqual(none)
    for (const secret of [jwt, opaque]) expect(broker.output).not.toContain(secret)
  })

  it("is refused by the schema registry once it is revoked", async () => {
    const token = await provider.token("sensor", { isOpaque: true })
    const headers = { authorization: `Basic ${btoa(`oauth2:${token}`)}` }
    const status = async () => (await fetch(`http://127.0.0.1:${registryPort}/subjects`, { headers })).status
    expect(await status()).toBe(200)
    await provider.revoke("sensor", token)
    expect(await status()).toBe(401)
  })

  it("is refused for another audience, with the name of a user of the broker, and on a listener without tokens", async () => {
    await set("PUT", "users/root", { password: "root's own", superuser: true })
    const tokens = [
      provider.token("root"),
      ...[true, false].map((isOpaque) => provider.token("sensor", { audience: "else", isOpaque }))
    ]
    expect(await Promise.all(tokens.map(async (token) => accepted("oauth2", await token)))).toEqual([none, none, none])
    expect(broker.output).toMatch(/login-failed.*the name belongs to a user of the broker/)
    const webSocket = `ws://127.0.0.1:${broker.wsPort}/mqtt`
    await expect(mqtt(byBearer(await provider.token("sensor")), webSocket)).rejects.toMatchObject({ code: 0x8c })
    await mqtt({ username: "root", password: "root's own" }, webSocket)
  })

  it("is refused beside the name of another tenant, as a password and by OAUTHBEARER", async () => {
    await set("PUT", "tenants/shop")
    const token = await provider.token("sensor")
    for (const login of [{ password: token }, byBearer(token)]) {
      await mqtt({ ...login, username: "default:x" })
      await expect(mqtt({ ...login, username: "shop:x" })).rejects.toMatchObject({ code: 0x87 })
    }
    await mqtt(byBearer(`n,a=default:sensor,\x01auth=Bearer ${token}\x01\x01`))
    await expect(mqtt(byBearer(`n,a=shop:sensor,\x01auth=Bearer ${token}\x01\x01`))).rejects.toMatchObject({ code: 0x87 })
    await until(() => /login-failed.*the login is for another tenant/.test(broker.output), "the refusal is audited")
  })

  it("gives rights by its groups and by its roles", async () => {
    const mayPublish = async (claims: object) => {
      const client = await mqtt(byBearer(await provider.token("sensor", { claims })))
      return client.publishAsync("line/1", "x", { qos: 1 }).then(
        () => true,
        () => false
      )
    }
    expect(await Promise.all([member, { realm_access: { roles: ["line"] } }, { groups: ["line"] }].map(mayPublish))).toEqual([
      true,
      true,
      false
    ])
  })

  it("is the user_id of AMQP, whatever name came with it", async () => {
    const channel = await (await amqp("root", await provider.token("sensor", { claims: member }))).createConfirmChannel()
    channel.publish("amq.topic", "line.1", Buffer.from("x"), { userId: "sensor" })
    await channel.waitForConfirms()
    channel.publish("amq.topic", "line.1", Buffer.from("x"), { userId: "root" })
    expect(await once(channel, "error")).toMatchObject([{ code: 406 }])
  })

  it("ends connections when it expires, unless they have renewed it", async () => {
    const short = await provider.token("sensor", { claims: member, seconds: 4 })
    const [long, opaque] = [
      await provider.token("sensor", { claims: member }),
      await provider.token("sensor", { claims: member, isOpaque: true })
    ]
    let kafkaTokens = 0
    const producerOf = (token: () => string, clientId: string, reauthenticationThreshold: number) =>
      kafka(oauthBearer(token), { clientId, reauthenticationThreshold }).producer({
        createPartitioner: Partitioners.DefaultPartitioner
      })
    const kafkaStays = producerOf(() => (kafkaTokens++ === 0 ? short : long), "stays", 10_000)
    const kafkaEnds = producerOf(() => short, "ends", 0)
    onTestFinished(async () => void (await Promise.all([kafkaStays.disconnect(), kafkaEnds.disconnect()])))
    const [mqttStays, mqttEnds, amqpStays, amqpEnds] = await Promise.all([
      mqtt(byBearer(short)),
      mqtt({ username: "x", password: short }),
      amqp("", short),
      amqp("", short),
      kafkaStays.connect(),
      kafkaEnds.connect()
    ])
    const connectionsOf = async (clientId: string) =>
      (await api("GET", "connections")).body.connections
        .filter((each: { clientId: string }) => each.clientId === clientId)
        .map(({ id }: { id: unknown }) => id)
    const [first] = await connectionsOf("stays")
    expect(await connectionsOf("ends")).toHaveLength(1)
    const ended = Promise.all([disconnected(mqttEnds), once(amqpEnds, "error")])
    const send = () => kafkaStays.send({ topic: "line", messages: [{ value: "x" }] })
    await Promise.all([reauthenticate(mqttStays, long), amqpStays.updateSecret(Buffer.from(opaque), "renewal"), send()])

    expect(await ended).toMatchObject([0x87, [{ code: 530 }]])
    await until(async () => (await connectionsOf("ends")).length === 0, "the Kafka connection has ended")
    await Promise.all([mqttStays.publishAsync("line/1", "x", { qos: 1 }), amqpStays.createChannel(), send()])
    expect(await connectionsOf("stays")).toContainEqual(first)
  })

  it("cannot be renewed by another user's, and a renewal with fewer groups ends consumers", async () => {
    const [full, poor, other] = await Promise.all([
      provider.token("sensor", { claims: member }),
      provider.token("sensor"),
      provider.token("other")
    ])
    for (const token of [other, poor]) {
      const client = await mqtt(byBearer(full))
      await client.subscribeAsync("line/#")
      void reauthenticate(client, token)
      expect(await disconnected(client)).toBe(0x87)
    }
    const connection = await amqp("", full)
    const channel = await connection.createChannel()
    await channel.assertQueue("line")
    await channel.consume("line", () => {})
    const closed = once(channel, "error")
    await connection.updateSecret(Buffer.from(poor), "renewal")
    expect(await closed).toMatchObject([{ code: 403 }])
    const failed = once(connection, "error")
    connection.updateSecret(Buffer.from(other), "renewal").catch(() => undefined)
    expect(await failed).toMatchObject([{ code: 530 }])
  })

  it("is a bearer token of the admin API, with the role that its groups have", async () => {
    for (const isOpaque of [false, true]) {
      const token = await provider.token("other", { claims: { groups: ["watchers"] }, isOpaque })
      expect((await api("GET", "sign-in", undefined, token)).body).toMatchObject({
        role: "viewer",
        user: "other",
        endsAtMs: expect.any(Number)
      })
      expect((await api("PUT", "roles/mine", {}, token)).status).toBe(403)
      expect((await api("GET", "users", undefined, await provider.token("other", { isOpaque }))).body.error).toBe("NoRole")
      expect((await api("GET", "users", undefined, `${token.slice(0, -4)}AAAA`)).status).toBe(401)
    }
  })

  it("does not get the rights of a superuser of its name through the admin API", async () => {
    await set("PUT", "roles/run", { adminRole: "administrator" })
    await set("PUT", "roles/run/grants/group/runners")
    await set("PUT", "tenants/depot")
    await set("PUT", "users/other?tenant=depot", { password: "other's own", superuser: true })
    for (const tenant of ["default", "depot"]) await set("PUT", `amqp/queues/vault?tenant=${tenant}`)
    const token = await provider.token("other", { claims: { groups: ["runners"] } })
    const message = { exchange: "", routingKey: "vault", payload: "" }
    const statuses = async (tenant: string, bearer = token) => [
      (await api("POST", `amqp/publish?tenant=${tenant}`, message, bearer)).status,
      (await api("POST", `amqp/queues/vault/get?tenant=${tenant}`, {}, bearer)).status
    ]
    expect(await statuses("depot", adminToken)).toEqual([200, 200])
    expect(await statuses("depot")).toEqual([403, 403])
    await set("PUT", "users/other", { password: "other's own", superuser: true })
    onTestFinished(async () => void (await set("DELETE", "users/other")))
    expect(await statuses("default")).toEqual([401, 401])
  })

  it("is refused by RabbitMQ's HTTP API once it is revoked", async () => {
    const token = await provider.token("other", { claims: { groups: ["watchers"] }, isOpaque: true })
    const rabbit = managementClient(await managementPort(broker, adminToken), `oauth2:${token}`)
    const status = async () => (await rabbit("GET", "overview")).status
    expect([await status(), await status()]).toEqual([200, 200])
    await provider.revoke("other", token)
    expect(await status()).toBe(401)
  })

  it("is explained by auth try", async () => {
    const good = await command("auth", "try", "--password", await provider.token("sensor", { claims: member }))
    expect(good.stdout).toMatch(/signature, algorithm, issuer and audience are valid[\s\S]*roles +line[\s\S]*accepted/)
    const { body } = await api("POST", "auth/try", { password: await provider.token("sensor", { audience: "else" }) })
    expect(body).toMatchObject({ refusal: "the token's claim aud is not what the broker expects", principal: null })
  })

  it.runIf(needs("librdkafka with a token", "python3"))("is sent by librdkafka", async () => {
    const script = `
import sys, time
from confluent_kafka import Producer
producer = Producer({"bootstrap.servers": sys.argv[1], "security.protocol": "SASL_PLAINTEXT", "sasl.mechanisms": "OAUTHBEARER",
  "oauth_cb": lambda _: (sys.argv[2], time.time() + 60)})
producer.poll(0)
producer.produce("line", b"x", on_delivery=lambda error, _: print("error", error))
producer.flush(20)`
    const token = await provider.token("sensor", { claims: member })
    expect(await Tool.run("/usr/bin/python3", ["-c", script, `127.0.0.1:${broker.kafkaPort}`, token])).toContain("error None")
  })

  it.runIf(isFull && needs("single sign-on in a browser", "chromium"))(
    "signs people in to the dashboard, with PKCE",
    async () => {
      const browser = await chromium.launch({ executablePath: "/usr/bin/chromium" })
      onTestFinished(() => browser.close())
      const signOn = async (name: string) => {
        const page = await browser.newPage()
        await page.goto(`${broker.adminUrl}/#/access`)
        await page.getByRole("button", { name: "Use single sign-on" }).click()
        await page.getByLabel("Name", { exact: true }).fill(name)
        await page.getByRole("button", { name: "Continue" }).click()
        return page
      }
      const page = await signOn("watcher")
      await page.getByText("watcher, viewer").waitFor()
      await page.getByText("group plant").waitFor()
      expect(page.url()).toBe(`${broker.adminUrl}/#/access`)
      await (await signOn("stranger")).getByText("this user has no role").waitFor()
      await page.goto(`${broker.adminUrl}/?code=of-another&state=tab`)
      await page.getByText("this sign-in was not begun here").waitFor()
      expect((await api("POST", "sign-in/oidc", { redirectUri: "https://example.com/" }, "")).status).toBe(400)
    }
  )

  it("leaves its groups with sessions, wills, delayed messages and bindings, over kill -9", async () => {
    const token = await provider.token("sensor", { claims: member })
    const channel = await (await amqp("", token)).createChannel()
    await channel.assertQueue("line")
    await channel.bindQueue("line", "amq.topic", "line.kept.*")
    const will = { topic: "line/kept/will", payload: Buffer.from("will"), qos: 1 } as const
    const session = { clientId: "kept", clean: false, password: token, username: "x", properties: { sessionExpiryInterval: 600 } }
    await (await mqtt({ ...session, will })).publishAsync("$delayed/1/line/kept/late", "late", { qos: 1 })
    await broker.kill9()
    await broker.start(settings)
    const seen = new Set<string>()
    await (await (await amqp("", token)).createChannel()).consume("line", (message) => seen.add(String(message?.content)))
    await until(
      () => seen.has("will") && seen.has("late"),
      () => `the will and the delayed message; there are ${[...seen]}`
    )
    expect((await api("GET", "sessions/kept")).body).toMatchObject({ user: "sensor" })
  })

  it("needs its provider only if it is opaque, or the keys are not known yet", async () => {
    const [jwt, opaque] = [await provider.token("sensor"), await provider.token("sensor", { isOpaque: true })]
    await provider.stop()
    await expect(mqtt(byBearer(opaque))).rejects.toMatchObject({ code: 0x88 })
    expect((await api("GET", "users", undefined, opaque)).status).toBe(503)
    await Promise.all([mqtt(byBearer(jwt)), mqtt({ username: "root", password: "root's own" })])
  })
})
