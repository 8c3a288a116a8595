/**
 * Logins, ACL rules and the quotas of tenants.
 */
import { generateKeyPairSync } from "node:crypto"
import { writeFileSync } from "node:fs"
import { SignJWT } from "jose"
import { pooled, range, sum } from "../../scale/tasks.mjs"
import type { MqttClient } from "../../size/MqttClient.mjs"
import { type Bench, type Setup, unique } from "../Bench.ts"
import { type Case, type Cases, payloadSize, type Size, type Step } from "../Case.ts"
import { amqpPair } from "../clients/amqp.ts"
import { serve } from "../clients/http.ts"
import { kafkaJs, kafkaPair } from "../clients/kafka.ts"
import { allTransports, connectMqtt, gateway, type Login, mqttPair, mqttSubscriber, subscribe } from "../clients/mqtt.ts"
import { flow, inRotation } from "../flows.ts"
import { importSupport } from "../importSupport.ts"
import { jsonReadings, type Payloads } from "../readings.ts"

const withUsers: Setup = { settings: () => ({ "auth.allowAnonymous": true }) }

const [issuer, audience] = ["https://id.example.com", "effectmq"]
const tokenKeys = generateKeyPairSync("ec", { namedCurve: "P-256" })

const withTokens: Setup = {
  settings: (resources) => {
    writeFileSync(resources.path("keys.json"), JSON.stringify({ keys: [tokenKeys.publicKey.export({ format: "jwk" })] }))
    return { "auth.token.issuer": issuer, "auth.token.audience": audience, "auth.token.jwksFile": resources.path("keys.json") }
  }
}

const withLoginService: Setup = {
  settings: async (resources) => ({
    "auth.chain": "http",
    "auth.http.userUrl": `http://127.0.0.1:${await serve(resources, () => "allow")}/user`
  })
}

/** Every login asks the directory. */
const withDirectory: Setup = {
  settings: async (resources) => {
    const directory = await (await importSupport("LdapServer")).LdapServer.start()
    resources.onClose(() => directory.remove())
    return { ...directory.settings, "auth.chain": "ldap", "auth.cacheSeconds": 0 }
  }
}

/** Cases set the quotas of the default tenant, so they need a broker that the controls do not use. */
const withQuotas: Setup = {}

const withAudit: Setup = { settings: () => ({ "audit.enabled": true }) }

const addUser = async (bench: Bench, tenant = "default", hasScram = false) => {
  const [name, password] = [unique("user"), "sesame"]
  await bench.call("PUT", `/users/${name}?tenant=${tenant}`, { password, scram: hasScram })
  return { username: tenant === "default" ? name : `${tenant}:${name}`, password }
}

/** A new user with ACL rules in this order. */
const userWithRules = async (bench: Bench, rules: ReadonlyArray<readonly [effect: "allow" | "deny", filter: string]>) => {
  const login = await addUser(bench)
  const add = ([effect, filter]: (typeof rules)[number]) =>
    bench.call("POST", "/acl/rules", { effect, who: { user: login.username }, action: "all", filter })
  // Only the place of the last rule matters.
  await pooled(rules.length - 1, 50, (index) => add(rules[index]))
  await add(rules[rules.length - 1])
  return login
}

const ruleCounts: Size = [50, "ACL rules"]

/** The last of so many rules allows all telemetry. */
const userWithManyRules = (bench: Bench, count: number) =>
  userWithRules(bench, [...range(count - 1).map((index) => ["allow", `area-${index}/%c/#`] as const), ["allow", "+/+/telemetry"]])

/** A step connects `width` clients at once, with the next logins, and disconnects them. */
const connects = (
  bench: Bench,
  logins: ReadonlyArray<Login>,
  width: number,
  then?: (client: MqttClient) => Promise<void>
): Step => {
  const nextLogin = inRotation(logins)
  const visit = async () => {
    const client = await connectMqtt(bench, nextLogin())
    await then?.(client)
    await client.close()
  }
  return async () => (await pooled(width, width, visit)).length
}

const clientsAtOnce: Size = [20, "clients at a time"]

const connect = (
  what: string,
  loginsFor: (bench: Bench, count: number) => Promise<ReadonlyArray<Login>>,
  setup?: Setup
): Case => ({
  what,
  control: "connect",
  size: clientsAtOnce,
  ...(setup && { setup }),
  prepare: async (bench, width) => connects(bench, await loginsFor(bench, width), width)
})

const addDevices = async (bench: Bench, count: number): Promise<ReadonlyArray<Login>> => {
  const answer = await bench.call("POST", "/devices", { names: range(count).map(() => unique("device")) })
  const { devices }: { devices: ReadonlyArray<{ name: string; secret: string }> } = JSON.parse(String(answer))
  return devices.map(({ name, secret }) => ({ username: name, password: secret }))
}

const signToken = async (): Promise<Login> => {
  const username = unique("device")
  const token = new SignJWT({ sub: username, iss: issuer, aud: audience }).setProtectedHeader({ alg: "ES256" })
  return { username, password: await token.setExpirationTime("1h").sign(tokenKeys.privateKey) }
}

/** The broker counts against these quotas, but no case reaches them. */
const quotas = {
  connectionsMax: 100_000,
  subscriptionsMax: 100_000,
  publishMessagesPerSecondMax: 1e9,
  publishBytesPerSecondMax: 1e9,
  storedBytesMax: 1e12,
  messageBytesMax: 65_536
}

const underQuotas = (control: string, pairOf: (bench: Bench, content: { payloads: Payloads }) => Promise<Step>): Case => ({
  what: `as ${control}, in a tenant that has all quotas`,
  control,
  size: payloadSize,
  setup: withQuotas,
  prepare: async (bench, bytes) => {
    await bench.call("PUT", "/tenants/default", quotas)
    return pairOf(bench, { payloads: jsonReadings(bytes) })
  }
})

export const accessCases: Cases = {
  connect: {
    what: "an anonymous MQTT client connects and leaves",
    size: clientsAtOnce,
    prepare: async (bench, width) => connects(bench, [{}], width)
  },
  "connect-tls": connect("the same with a full TLS handshake", async () => [{ transport: "tls" }], allTransports),
  "connect-websocket": connect("the same over WebSocket", async () => [{ transport: "ws" }], allTransports),
  "connect-password": connect("the same with a known password", async (bench) => [await addUser(bench)], withUsers),
  "connect-secret": connect("the same with a device secret", addDevices, withUsers),
  "connect-token": connect("the same with a JWT", (_, count) => pooled(count, 1, signToken), withTokens),
  "connect-http": connect(
    "the same with a login that an HTTP service checks",
    async (_, count) => range(count).map(() => ({ username: unique("device"), password: "sesame" })),
    withLoginService
  ),
  "connect-ldap": connect(
    "the same with a login that an LDAP directory checks, with nested groups",
    async () => [{ username: "alice", password: "alice-secret" }],
    withDirectory
  ),
  "connect-audit": connect("the same with the audit log", async () => [{}], withAudit),
  "connect-device": {
    what: "a persistent session with a will returns, subscribes again and leaves",
    control: "connect",
    size: clientsAtOnce,
    prepare: async (bench, width) => {
      const ids = range(width).map(() => unique("device"))
      const logins = ids.map((clientId) => ({ clientId, isPersistent: true, willTopic: `states/${clientId}` }))
      return connects(bench, logins, width, (client) => subscribe(client, "commands/all"))
    }
  },
  "connect-scram": {
    what: "a Kafka client connects with SCRAM, and leaves",
    control: "connect",
    size: [2, "clients at a time"],
    setup: withUsers,
    prepare: async (bench, width) => {
      const kafka = kafkaJs(bench, { sasl: { mechanism: "scram-sha-256", ...(await addUser(bench, "default", true)) } })
      const visit = async () => {
        const admin = kafka.admin()
        await admin.connect()
        await admin.disconnect()
      }
      return async () => (await pooled(width, width, visit)).length
    }
  },
  "acl-connect": {
    what: "a client with ACL rules connects, subscribes and leaves",
    control: "connect-password",
    size: ruleCounts,
    setup: withUsers,
    prepare: async (bench, count) =>
      connects(bench, [await userWithManyRules(bench, count)], 20, (client) => subscribe(client, "site/device/telemetry"))
  },
  "acl-publish": {
    what: "a message to one of many topics, which the last ACL rule allows",
    control: "mqtt-topics",
    size: ruleCounts,
    setup: withUsers,
    prepare: async (bench, count) => mqttPair(bench, { ...(await userWithManyRules(bench, count)), topicCount: 10_000 }, {})
  },
  "acl-wide-subscription": {
    what: "a message to one of many topics, for a subscription that ACL rules allow only in part",
    control: "mqtt-topics",
    size: ruleCounts,
    setup: withUsers,
    prepare: async (bench, count) => {
      const site = unique("site")
      const denied = range(count - 1).map((index) => ["deny", `${site}/+/secret-${index}`] as const)
      const subscriber = await mqttSubscriber(bench, `${site}/#`, await userWithRules(bench, [...denied, ["allow", `${site}/#`]]))
      return flow(await gateway(bench, site, { topicCount: 10_000 }), subscriber)
    }
  },
  "quota-mqtt": underQuotas("mqtt", mqttPair),
  "quota-kafka": underQuotas("kafka-consumed", kafkaPair),
  "quota-amqp": underQuotas("amqp", amqpPair),
  "quota-tenants": {
    what: "an MQTT message in one of many tenants with quotas",
    control: "mqtt",
    size: [3, "tenants"],
    setup: withUsers,
    prepare: async (bench, count) => {
      const pairs = await pooled(count, 10, async () => {
        const tenant = unique("tenant")
        await bench.put(`/tenants/${tenant}`, quotas)
        return mqttPair(bench, await addUser(bench, tenant))
      })
      return async () => sum(await Promise.all(pairs.map((step) => step())))
    }
  }
}
