/**
 * Every way to log in against every way to lose a right, for every protocol and HTTP port. Each pair has a user of its own on one broker.
 */
import { generateKeyPairSync, pbkdf2Sync, sign } from "node:crypto"
import { request } from "node:http"
import { text } from "node:stream/consumers"
import { NodeState } from "@effectmq/admin/NodeState"
import { listenerProtocols } from "@effectmq/schemas/config/ListenerKeys"
import { clientFinal, clientFirst, parseServerFirst } from "@effectmq/security/sasl/core/Scram"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { type Issued, makeAuthorities } from "../../packages/network/test/support/Authority.js"
import { startAuthService } from "../support/AuthService.js"
import { LdapServer } from "../support/LdapServer.js"
import { needs } from "../support/Tool.js"
import { until } from "../support/Until.js"
import { isGuest, isStandIn, startInProcess } from "./broker.js"
import { type GuardedProtocol, guardedProtocols, type Identity, listenerOf, logInBy } from "./GuardedClients.js"

const password = "right"
const adminToken = "the-token-of-the-administrator"
const { authority, issue, remove, revocationList, write } = makeAuthorities()
const root = authority("Root")
const revoked: Array<Issued> = []
const tokenKeys = generateKeyPairSync("ec", { namedCurve: "P-256" })
/** The users whom the HTTP service admits, and those whom it denies everything. */
const [ofService, deniedByService] = [new Set<string>(), new Set<string>()]
let broker: Awaited<ReturnType<typeof startInProcess>>
const hasDirectory = needs("logins by LDAP", "slapd")
let directory: LdapServer | undefined
let service: Awaited<ReturnType<typeof startAuthService>>

const node = () => Context.get(broker.context, NodeState)
const portOf = (listener: string) => node().listeners.find(({ name }) => name === listener)?.port ?? 0

let addressCount = 0

/** Each request comes from an address of its own, because wrong passwords make an address wait. */
const send = (listener: string, method: string, path: string, authorization: string, body?: object) =>
  new Promise<{ readonly status: number; readonly body: string }>((resolve, reject) => {
    const localAddress = `127.1.${++addressCount >> 7}.${1 + (addressCount & 127)}`
    const headers = { ...(authorization !== "" && { authorization }), "content-type": "application/json" }
    request({ host: "127.0.0.1", port: portOf(listener), localAddress, method, path, headers, agent: false }, async (answer) =>
      resolve({ status: answer.statusCode ?? 0, body: await text(answer) })
    )
      .on("error", reject)
      .end(body && JSON.stringify(body))
  })

const api = async (method: string, path: string, body?: object) => {
  const answer = await send("admin.http", method, `/api/v1/${path}`, `Bearer ${adminToken}`, body)
  expect(answer.status, answer.body).toBeLessThan(300)
  return answer.body === "" ? undefined : JSON.parse(answer.body)
}

const tokenOf = (sub: string, seconds: number): string => {
  const claims = { iss: "https://issuer.example", aud: "effectmq", sub, exp: Math.ceil(Date.now() / 1000) + seconds }
  const signed = [{ alg: "ES256" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".")
  const signature = sign("sha256", Buffer.from(signed), { key: tokenKeys.privateKey, dsaEncoding: "ieee-p1363" })
  return `${signed}.${signature.toString("base64url")}`
}

const scramOf = (user: string): Identity["scram"] => {
  const first = clientFirst(user, "the-nonce-of-the-client")
  const answer = (challenge: string) => {
    const parsed = parseServerFirst("the-nonce-of-the-client", challenge)
    if ("failed" in parsed) throw new Error(parsed.failed)
    return clientFinal("sha256", first, challenge, pbkdf2Sync(password, parsed.salt, parsed.iterations, 32, "sha256")).message
  }
  return { first, answer }
}

type Trait = "stored" | "secret" | "certificate" | "token"

interface Way {
  readonly traits: ReadonlyArray<Trait>
  readonly protocols: ReadonlyArray<GuardedProtocol>
  readonly usesHttp?: boolean
  enrol(user: string, tokenSeconds: number): Promise<Identity & { readonly issued?: Issued }>
}

const addUser = (user: string) => api("PUT", `users/${user}`, { password })
const certified = (user: string) => {
  const issued = issue(`/CN=${user}`, root)
  return { issued, certificate: { cert: issued.cert, key: issued.key } }
}
const withPasswords = guardedProtocols.filter((protocol) => protocol !== "rocketmq")

const ways: Record<string, Way> = {
  // RocketMQ's client has an access key of the user.
  password: {
    traits: ["stored", "secret"],
    protocols: guardedProtocols,
    usesHttp: true,
    enrol: (user) => addUser(user).then(() => ({ user, password }))
  },
  SCRAM: {
    traits: ["stored", "secret"],
    protocols: ["mqtt", "kafka"],
    enrol: (user) => addUser(user).then(() => ({ scram: scramOf(user) }))
  },
  "device secret": {
    traits: ["stored", "secret"],
    protocols: withPasswords,
    usesHttp: true,
    enrol: async (user) => ({ user, password: (await api("POST", "devices", { names: [user] })).devices[0].secret })
  },
  certificate: {
    traits: ["stored", "certificate"],
    protocols: guardedProtocols,
    enrol: (user) => addUser(user).then(() => certified(user))
  },
  "certificate of the service": {
    traits: ["certificate"],
    protocols: guardedProtocols,
    enrol: async (user) => {
      ofService.add(user)
      return certified(user)
    }
  },
  "password of the service": {
    traits: [],
    protocols: withPasswords,
    usesHttp: true,
    enrol: async (user) => {
      ofService.add(user)
      return { user, password }
    }
  },
  ...(hasDirectory && {
    "password of the directory": {
      traits: [],
      protocols: withPasswords,
      usesHttp: true,
      enrol: async (user: string) => ({ user, password: `${user}-secret` })
    }
  }),
  token: {
    traits: ["token"],
    protocols: withPasswords,
    usesHttp: true,
    enrol: async (user, seconds) => ({ user, password: tokenOf(user, seconds) })
  }
}

interface Loss {
  readonly needs?: Trait
  /** `login`: open connections end, and new ones are refused. `right`: they can no longer publish. */
  readonly ends: "login" | "right"
  /** The loss concerns topics, and leaves the admin role. */
  readonly sparesHttp?: boolean
  inflict(user: string, issued: Issued | undefined): Promise<unknown>
}

const shortTokenSeconds = 15

const losses: Record<string, Loss> = {
  "a ban": { ends: "login", inflict: (user) => api("PUT", `bans/user/${user}`, {}) },
  "the user's deletion": { needs: "stored", ends: "login", inflict: (user) => api("DELETE", `users/${user}`) },
  "a namesake with the same password": {
    needs: "stored",
    ends: "right",
    inflict: (user) => api("DELETE", `users/${user}`).then(() => addUser(user))
  },
  "a new password": { needs: "secret", ends: "login", inflict: (user) => api("PUT", `users/${user}`, { password: "other" }) },
  "a revocation": {
    needs: "certificate",
    ends: "login",
    inflict: (_, issued) => {
      if (issued !== undefined) revoked.push(issued)
      write("lists.pem", revocationList(root, revoked))
      return Effect.runPromise(Effect.all(node().certificates ?? []))
    }
  },
  "the token's expiry": { needs: "token", ends: "login", inflict: async () => undefined },
  "a withdrawn grant": { needs: "stored", ends: "right", inflict: (user) => api("DELETE", `roles/member/grants/user/${user}`) },
  "a deny rule": {
    ends: "right",
    sparesHttp: true,
    inflict: (user) =>
      api("PUT", `acl/rules/${user}`, { position: -1, effect: "deny", action: "all", who: { user }, filter: "line" })
  },
  "status 403 of the service": { ends: "right", sparesHttp: true, inflict: async (user) => deniedByService.add(user) }
}

const pairs = Object.entries(ways)
  .flatMap(([wayName, way]) => Object.entries(losses).map(([lossName, loss]) => ({ wayName, way, lossName, loss })))
  .filter(({ loss, way }) => loss.needs === undefined || way.traits.includes(loss.needs))
  .map((pair, at) => ({ ...pair, user: `user-${at}` }))

/** Returns, by HTTP port, a function that says whether the port serves the user. The admin API is used with a sign-in that stays open. */
const httpPortsOf = async (way: Way, { password: secret = "", user = "" }: Identity) => {
  const isToken = way.traits.includes("token")
  const direct = isToken ? `Bearer ${secret}` : `Basic ${btoa(`${user}:${secret}`)}`
  const signIn = async () =>
    JSON.parse((await send("admin.http", "POST", "/api/v1/sign-in", "", { user, password: secret })).body)
  const serves = (listener: string, path: string, authorization: string) => async () => {
    const { status } = await send(listener, "GET", path, authorization)
    expect([200, 404, 401, 403], `${listener} answers ${status}`).toContain(status)
    return status === 200 || status === 404
  }
  return Object.entries({
    admin: serves("admin.http", "/api/v1/topics", isToken ? direct : `Bearer ${(await signIn()).token}`),
    management: serves("amqp.http", "/api/queues", direct),
    registry: serves("registry.http", "/subjects/line-value/versions", direct)
  })
}

describe.skipIf(isStandIn || isGuest)("an identity ends everywhere", () => {
  beforeAll(async () => {
    service = await startAuthService((path, { password: given = password, username = "" }) => {
      if (deniedByService.has(username) && path !== "/user" && path !== "/vhost") return 403
      return path !== "/user" || (ofService.has(username) && given === password) ? "allow" : 401
    })
    const people = pairs.filter(({ wayName }) => wayName === "password of the directory").map(({ user }) => user)
    if (hasDirectory) directory = await LdapServer.start(people)
    const server = issue("/CN=localhost", root)
    const ofEach = {
      "tcp.port": 0,
      "tls.port": 0,
      "tls.certFile": server.certFile,
      "tls.keyFile": server.keyFile,
      "tls.caFile": root.certFile,
      "tls.crlFile": write("lists.pem", revocationList(root)),
      "tls.clientCertificate": "required"
    }
    const entries = listenerProtocols.flatMap((protocol) =>
      Object.entries(ofEach).map(([key, value]) => [`${protocol}.${key}`, value])
    )
    broker = await startInProcess({
      ...Object.fromEntries(entries),
      ...service.rabbitSettings,
      ...directory?.settings,
      "mqtt.wss.enabled": false,
      "rocketmq.enabled": true,
      "amqp.http.enabled": true,
      "amqp.http.port": 0,
      "registry.http.enabled": true,
      "registry.http.port": 0,
      "admin.token": adminToken,
      "auth.certificateUsers": true,
      "auth.chain": hasDirectory ? "token,users,ldap,http" : "token,users,http",
      "auth.cacheSeconds": 1,
      "auth.defaultAcl": "deny",
      "auth.scramIterations": 4096,
      "auth.token.issuer": "https://issuer.example",
      "auth.token.audience": "effectmq",
      "auth.token.jwksFile": write("keys.json", JSON.stringify({ keys: [tokenKeys.publicKey.export({ format: "jwk" })] }))
    })
    await api("PUT", "password-policy", { hashCost: 4 })
    await api("PUT", "topics/line", { partitions: 2 })
    await api("PUT", "roles/member", { adminRole: "viewer" })
    for (const filter of ["#", "$groups/#", "$schemas/#"])
      await api("POST", "acl/rules", { effect: "allow", action: "all", who: { role: "member" }, filter })
  })
  afterAll(async () => {
    await broker?.stop()
    service?.stop()
    await directory?.remove()
    remove()
  })

  it.concurrent.for(pairs)(
    "$wayName, and $lossName",
    { timeout: 60_000 },
    async ({ loss, user, way }, { expect, onTestFinished }) => {
      await api("PUT", `roles/member/grants/user/${user}`, {})
      const identity = await way.enrol(user, loss.needs === "token" ? shortTokenSeconds : 600)
      const key =
        identity.user !== undefined && way.protocols.includes("rocketmq") && (await api("POST", "access-keys", { user }))
      const logIn = async (protocol: GuardedProtocol) => {
        const port = portOf(`${listenerOf(protocol)}.${identity.certificate ? "tls" : "tcp"}`)
        const client = await logInBy[protocol](port, identity, async () => key)
        onTestFinished(() => void client.close())
        return client
      }
      const clients = await Promise.all(way.protocols.map(async (protocol) => ({ protocol, client: await logIn(protocol) })))
      const ports = way.usesHttp === true ? await httpPortsOf(way, identity) : []
      for (const { client, protocol } of clients) expect(await client.publish("line"), protocol).toBe(true)
      for (const [name, serves] of ports) expect(await serves(), name).toBe(true)

      await loss.inflict(user, identity.issued)

      const endsIn = async ({ client, protocol }: (typeof clients)[number]) => {
        if (loss.ends === "login") {
          await until(client.isClosed, `the connection of ${protocol} ends`)
          return expect(logIn(protocol), protocol).rejects.toThrow()
        }
        // Some clients never answer a publish whose connection ends.
        const publishes = async (one: typeof client) => {
          let result: boolean | undefined
          void one
            .publish("line")
            .catch(() => false)
            .then((isAccepted) => (result = isAccepted))
          await until(() => result !== undefined || one.isClosed(), `${protocol} answers`)
          return result === true
        }
        await until(async () => client.isClosed() || !(await publishes(client)), `${protocol} refuses to publish`)
        expect(await logIn(protocol).then(publishes, () => false), protocol).toBe(false)
      }
      await Promise.all(clients.map(endsIn))
      for (const [name, serves] of ports) expect(await serves(), name).toBe(loss.sparesHttp === true)
    }
  )
})
