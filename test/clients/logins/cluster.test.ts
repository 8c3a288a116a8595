/**
 * Tokens, LDAP, roles and device secrets through every node of a cluster: two of three relay a client's connection.
 */
import { once } from "node:events"
import { Partitioners } from "kafkajs"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { LdapServer } from "../../support/LdapServer.js"
import { OidcProvider } from "../../support/OidcProvider.js"
import { needs } from "../../support/Tool.js"
import { until } from "../../support/Until.js"
import { adminToken, byBearer, disconnected, loginClients, oauthBearer, reauthenticate } from "./LoginClients.js"

describe.runIf(needs("logins in a cluster", "slapd", "openssl"))("in a cluster", () => {
  let cluster: ClusterProcesses
  let provider: OidcProvider
  let ldap: LdapServer
  const first = loginClients(() => cluster.node(1))
  const nodes = [first, loginClients(() => cluster.node(2)), loginClients(() => cluster.node(3))]
  const claims = { groups: ["staff"], org: "default" }

  /** Its session is on node 1, so the others relay it. */
  const kept = async (clientId: string, token: string) => {
    const options = { clientId, clean: false, properties: { ...byBearer(token).properties, sessionExpiryInterval: 600 } }
    await (await first.mqtt(options)).endAsync()
    return options
  }
  const everywhere = () => Promise.all(nodes.map((node) => node.api("GET", "roles")))

  beforeAll(async () => {
    provider = await OidcProvider.start()
    ldap = await LdapServer.start()
    const settings = {
      ...provider.settings,
      ...ldap.settings,
      "auth.token.tenantClaim": "org",
      "auth.defaultAcl": "deny",
      "admin.token": adminToken
    }
    cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true, settings })
    await first.role("line", { adminRole: "viewer" })
    await first.set("PUT", "roles/line/grants/group/staff")
    await first.set("PUT", "topics/line", { partitions: 3 })
    await everywhere()
  })

  afterAll(async () => {
    await cluster?.remove()
    await provider?.stop()
    await ldap?.remove()
  })

  it("every node accepts every kind of login in every protocol", async () => {
    const [device] = (await first.set("POST", "devices", { names: ["meter"] })).devices
    await everywhere()
    const [jwt, opaque] = [await provider.token("sensor", { claims }), await provider.token("sensor", { claims, isOpaque: true })]
    for (const node of nodes) {
      const logins = [
        node.accepted("x", jwt),
        node.accepted("oauth2", opaque),
        node.accepted("alice", "alice-secret"),
        node.accepted("meter", device.secret)
      ]
      expect((await Promise.all(logins)).flat()).not.toContain(false)
      expect((await node.api("GET", "amqp/queues", undefined, jwt)).status).toBe(200)
      const producer = node
        .kafka(
          oauthBearer(() => jwt),
          { retry: { retries: 5 } }
        )
        .producer({ createPartitioner: Partitioners.DefaultPartitioner })
      onTestFinished(() => producer.disconnect())
      await producer.connect()
      await producer.send({ topic: "line", messages: [0, 1, 2].map((partition) => ({ partition, value: "x" })) })
    }
  })

  it("a token is for the tenant of its claim, and has no rights by the groups of another", async () => {
    await first.set("PUT", "tenants/shop")
    await everywhere()
    const [shop, nowhere] = [
      await provider.token("sensor", { claims: { ...claims, org: "shop" } }),
      await provider.token("sensor", { claims: { org: "nowhere" } })
    ]
    for (const node of nodes) {
      await node.amqp("", shop, "shop")
      await expect(node.amqp("", shop)).rejects.toThrow(/ConnectionClose/)
      await expect((await node.mqtt(byBearer(shop))).subscribeAsync("line/#")).rejects.toThrow(/Not authorized/)
      await expect(node.mqtt({ username: "default:x", password: shop })).rejects.toMatchObject({ code: 0x87 })
      await expect(node.mqtt(byBearer(nowhere))).rejects.toMatchObject({ code: 0x87 })
      expect((await node.api("GET", "users", undefined, shop)).status).toBe(403)
    }
  })

  it("relayed connections end with their token, unless they have renewed it", async () => {
    const long = await provider.token("sensor", { claims, isOpaque: true })
    const short = await provider.token("sensor", { claims, seconds: 8 })
    const through = nodes.map(async (node, at) => {
      const [stays, ends] = [await node.mqtt(await kept(`stays-${at}`, short)), await node.mqtt(await kept(`ends-${at}`, short))]
      const [amqpStays, amqpEnds] = [await node.amqp("", short), await node.amqp("", short)]
      const [stays10, ends10] = [await node.amqp10("any", short), await node.amqp10("any", short)]
      expect((await stays10.manage("PUT", "/auth/tokens", Buffer.from(long))).status).toBe(204)
      const ended = Promise.all([disconnected(ends), once(amqpEnds, "error")])
      await Promise.all([reauthenticate(stays, long), amqpStays.updateSecret(Buffer.from(long), "renewal")])
      expect(await ended).toMatchObject([0x87, [{ code: 530 }]])
      await stays.publishAsync("line/1", "x", { qos: 1 })
      await (await amqpStays.createChannel()).assertQueue("line")
      expect(await ends10.ending()).toBe("close amqp:unauthorized-access")
      expect((await stays10.manage("GET", "/queues/line")).status).toBe(200)
    })
    await Promise.all(through)
  })

  it("relayed consumers lose a role at its end", async () => {
    const token = await provider.token("sensor", { claims })
    const ends: Array<Promise<unknown>> = []
    for (const [at, node] of nodes.entries()) {
      const client = await node.mqtt(await kept(`reads-${at}`, token))
      await client.subscribeAsync("line/#", { qos: 1 })
      const channel = await (await node.amqp("alice", "alice-secret")).createChannel()
      await channel.assertQueue("line")
      await channel.consume("line", () => {})
      ends.push(
        disconnected(client),
        once(channel, "error").then(([{ code }]) => code)
      )
    }
    await first.set("PUT", "roles/line", { validity: { untilMs: Date.now() + 1500 } })
    expect(await Promise.all(ends)).toEqual([0x87, 403, 0x87, 403, 0x87, 403])
  })

  it("the will of a lost node's client is published by its token's groups", async () => {
    await first.set("PUT", "roles/line")
    await everywhere()
    const token = await provider.token("sensor", { claims })
    const watcher = await first.mqtt(byBearer(token))
    const seen: Array<string> = []
    await watcher.on("message", (topic) => seen.push(topic)).subscribeAsync("line/#")
    const doomed = await loginClients(() => cluster.node(3)).mqtt({
      ...byBearer(token),
      will: { topic: "line/will", payload: Buffer.from("x") }
    })
    // Its will has travelled before this.
    await doomed.publishAsync("line/alive", "x", { qos: 1 })
    await until(() => seen.includes("line/alive"), "the message has arrived")
    await cluster.node(3).kill9()
    await until(() => seen.includes("line/will"), "the will is published", 40_000)
  })
})
