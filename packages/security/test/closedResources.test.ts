/** What an operator has closed stays closed under a default of allow. */
import { nameKey } from "@effectmq/metadata/core/image/Image"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { nameOfSubject } from "@effectmq/schemas/metadata/DistinguishedName"
import { streamSetting, type Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as Context from "effect/Context"
import { exportJWK, generateKeyPair, SignJWT } from "jose"
import { describe, expect, it, onTestFinished } from "vitest"
import * as AclAuthorizer from "../src/AclAuthorizer.js"
import * as AuditLog from "../src/AuditLog.js"
import { Authorizer, mayUseName, type Subject } from "../src/Authorizer.js"
import { readMosquittoAcl } from "../src/acl/core/mosquittoAcl.js"
import type { RightsChange } from "../src/core/RightsChange.js"
import * as TokenAuthorizer from "../src/providers/token/TokenAuthorizer.js"
import * as TokenProvider from "../src/TokenProvider.js"
import { rule, TestMetadata } from "./support/TestMetadata.js"

const world = async (rules: ReadonlyArray<AclRule>, defaultEffect: "allow" | "deny" = "allow") => {
  const metadata = new TestMetadata()
  metadata.setRules(rules)
  const scope = Scope.makeUnsafe()
  onTestFinished(() => Effect.runPromise(Scope.close(scope, Exit.void)))
  const layer = TokenAuthorizer.layer.pipe(
    Layer.provide(AclAuthorizer.layer({ defaultEffect })),
    Layer.provide([metadata.layer, AuditLog.layerMemory([]), PrometheusMeters.layerMemory])
  )
  const authorizer = Context.get(await Effect.runPromise(Layer.buildWithScope(layer, scope)), Authorizer)
  const as = (user: string | undefined, more: Partial<Subject> = {}) =>
    authorizer.permissions({ principal: { tenant: "default", user, superuser: false }, clientId: "c", address: "::1", ...more })
  const putTopic = (name: string, fields: Partial<Topic>) =>
    metadata.change(({ topicsByName }) => ({
      topicsByName: topicsByName.set(nameKey("default", name), { tenant: "default", name, ...fields } as Topic)
    }))
  return { as, authorizer, metadata, putTopic }
}

const read = (user: string, filter: string, more: Partial<AclRule> = {}): AclRule => ({
  ...rule("allow", "subscribe", filter, { who: { user } }),
  operation: "read",
  ...more
})

describe("a Kafka ACL", () => {
  it.each([
    [read("alice", "payroll"), "payroll", "payroll2"],
    [read("alice", "pay", { prefix: true }), "payroll", "pay/day"],
    [read("alice", "+"), "payroll", "$groups/g"],
    [read("alice", "$groups/g"), "$groups/g", "$groups/h"],
    [read("alice", "$groups/#"), "$groups/a/b", "$transactions/g"],
    [read("alice", "$groups/a", { prefix: true }), "$groups/ab", "ab"]
  ])("closes its resource and no other: %#", async (acl, closed, open) => {
    const { as, metadata } = await world([acl])
    const [alice, bob] = [as("alice"), as("bob")]
    expect([alice.subscribe(closed), alice.publish(closed, false), alice.grantsByAction?.("subscribe", closed)]).toEqual([
      true,
      false,
      false
    ])
    expect([bob.subscribe(closed), bob.publish(closed, false), bob.publish(`$delayed/1/${closed}`, false)]).toEqual([
      false,
      false,
      false
    ])
    expect([bob.subscribe(open), bob.subscribe("#")]).toEqual([true, true])
    metadata.setRules([])
    expect(bob.subscribe(closed)).toBe(true)
  })

  it("has everybody's rights reviewed when it closes a resource, and only its user's after that", async () => {
    const { authorizer, metadata } = await world([])
    const changes: Array<RightsChange> = []
    authorizer.onChange?.((change) => changes.push(change))
    const first = read("alice", "payroll")
    metadata.setRules([first])
    metadata.setRules([first, read("bob", "payroll")])
    expect(changes).toEqual([{ tenant: "default" }, { tenant: "default", user: "bob" }])
  })

  it("closes the topic's MQTT filter, its stream and the topics with copies, except to a client with a rule", async () => {
    const others = rule("allow", "all", "pay/#", { who: { user: "device" } })
    const { as, putTopic } = await world([read("alice", "payroll"), read("alice", "events"), others])
    const [alice, bob] = [as("alice"), as("bob")]
    expect([bob.subscribe("pay/1"), mayUseName(bob, "subscribe", "events")]).toEqual([true, true])
    putTopic("payroll", { mqttFilter: "pay/#" })
    putTopic("events", { settings: [{ key: streamSetting, value: "events" }] })
    expect([bob.subscribe("pay/1"), bob.publish("pay/1", false), mayUseName(bob, "subscribe", "events")]).toEqual([
      false,
      false,
      false
    ])
    expect([bob.subscribe(".DLQ.g"), bob.subscribesInPart?.("#"), bob.receives?.("pay/1")]).toEqual([false, true, false])
    expect([alice.subscribe("pay/#"), mayUseName(alice, "subscribe", "events")]).toEqual([true, true])
    expect(as("device").publish("pay/1", false)).toBe(true)
  })

  it("names a certificate by its whole subject", async () => {
    const denial = read("CN=intern", "open", { effect: "deny" })
    const { as } = await world([denial, read("CN=ledger,O=Shop\\, Inc.", "books"), rule("allow", "all", "open")])
    const by = (user: string, subject: string) => as(user, { certificate: nameOfSubject(subject) })
    expect(by("ledger", "O=Shop\\, Inc.,CN=ledger").subscribe("books")).toBe(true)
    expect([by("ledger", "O=Other,CN=ledger").subscribe("books"), as("ledger").subscribe("books")]).toEqual([false, false])
    expect([by("intern", "CN=intern").subscribe("open"), as("intern").subscribe("open")]).toEqual([false, false])
  })
})

describe("a denial of all topics", () => {
  const reserved = ["$groups/g", "$transactions/t", "$SYS/#", "$schemas/s"]

  it.each(["#", "+/#"])("by %s also closes the names that begin with $", async (filter) => {
    const { as } = await world([rule("deny", "all", filter, { who: { user: "bob" } })])
    expect(reserved.filter((name) => as("bob").subscribe(name) || as("bob").publish(name, false))).toEqual([])
    expect([as("bob").subscribesInPart?.("#"), as("bob").grantsByAction?.("publish"), as("bob").forbids?.("a")]).toEqual([
      false,
      false,
      true
    ])
    expect(reserved.filter((name) => as("alice").subscribe(name))).toEqual(reserved)
  })

  it("yields to a later rule for such a name, unless only the denial names the client", async () => {
    const { as } = await world([
      rule("deny", "all", "#", { who: { user: "bob" } }),
      rule("deny", "publish", "#", { who: { user: "reader" } }),
      rule("deny", "all", "#"),
      rule("allow", "subscribe", "$groups/#"),
      rule("allow", "subscribe", "$groups/own", { who: { user: "bob" } })
    ])
    expect(["alice", "reader", "bob"].map((user) => as(user).subscribe("$groups/g"))).toEqual([true, true, false])
    expect([as("bob").subscribe("$groups/own"), as("alice").forbids?.("a")]).toEqual([true, false])
  })
})

describe("a token", async () => {
  const { privateKey, publicKey } = await generateKeyPair("ES256")
  const keys = async () => ({ keys: [await exportJWK(publicKey)] })
  const subjectOf = async (claims: object, rolesClaim?: string): Promise<Partial<Subject>> => {
    const token = new SignJWT({ iss: "issuer", aud: "broker", sub: "ann", ...claims }).setExpirationTime("1h")
    const password = Buffer.from(await token.setProtectedHeader({ alg: "ES256" }).sign(privateKey))
    const provider = TokenProvider.make({ issuer: "issuer", audience: ["broker"], keys, rolesClaim })
    const others = { tenant: "default", clientId: "c", address: "", username: undefined, certificateCommonName: undefined }
    const { grant, roles = [] } = (await Effect.runPromise(provider.identify({ ...others, password }))) ?? {}
    return {
      principal: { tenant: "default", user: "ann", superuser: false, grant, external: { provider: "token", groups: [], roles } }
    }
  }

  it.each([
    [{ acl: [{ permission: "allow", action: "publish", topic: "a/${username}" }] }],
    [{ acl: { pub: ["a/${username}"] } }],
    [{ scope: "openid broker.write:%2F/amq.topic/a.an*" }]
  ])("that lists its rights has no others: %j", async (claims) => {
    const subject = await subjectOf(claims)
    const ann = (await world([])).as("ann", subject)
    expect([ann.publish("a/ann", false), ann.learn]).toEqual([true, undefined])
    const others = [
      ann.publish("a/bob", false),
      ann.subscribe("a/ann"),
      ann.subscribe("$groups/g"),
      mayUseName(ann, "subscribe", "q")
    ]
    expect(others).toEqual([false, false, false, false])
    expect((await world([], "deny")).as("ann", subject).publish("a/ann", false)).toBe(false)
  })

  it("gets nothing by the default if tokens name roles, and everything if it says nothing about rights", async () => {
    const { as } = await world([])
    expect(as("ann", await subjectOf({}, "scope")).publish("a", false)).toBe(false)
    expect(as("ann", await subjectOf({ scope: "openid other.read:*/*" })).publish("a", false)).toBe(true)
  })

  it("is refused if its rights cannot be read", () => expect(subjectOf({ acl: "all" })).rejects.toThrow("claim acl"))
})

describe("Mosquitto's ACL file", () => {
  it("keeps the lines before the first user for anonymous clients, and opens no queue", async () => {
    const lines = [...readMosquittoAcl("\ufeff# all\r\ntopic read public/#\r\nuser a b\r\ntopic #\r\ntopic deny my secret\r\n")]
    const { as } = await world(
      lines.flatMap((line) => ("rule" in line ? [{ tenant: "default", ...line.rule }] : [])),
      "deny"
    )
    expect([as(undefined).subscribe("public/1"), as("bob").subscribe("public/1")]).toEqual([true, false])
    const user = as("a b")
    expect([user.publish("x", false), user.publish("my secret", false), mayUseName(user, "subscribe", "q")]).toEqual([
      true,
      false,
      false
    ])
  })

  it.each(["topic dney a", "topic", "user", "topics a", "topic deny a/%u"])("names the line of %s", (line) => {
    expect([...readMosquittoAcl(`\n${line}`)]).toEqual([{ number: 2, problem: expect.any(String) }])
  })
})
