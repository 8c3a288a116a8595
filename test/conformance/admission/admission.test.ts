/**
 * Crosses every way into the broker with every way of losing a right.
 */
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { managementRouteNames } from "../../../packages/amqp/src/admin/management/managementApp.js"
import { restRoutes } from "../../../packages/registry/src/rest/restRoutes.js"
import { until } from "../../support/Until.js"
import { isGuest, isStandIn } from "../broker.js"
import type { Fields } from "../RawKafkaClient.js"
import {
  callerRoutes,
  clusterRoutes,
  managementRoutes,
  openRoutes,
  registryRoutes,
  taggedRoutes,
  tenantRoutes
} from "./routeTable.js"
import { basic, openScene, password, type Scene } from "./Scene.js"
import { adminWays, backgroundWays, laterWays, managementWays, protocolWays, type Way } from "./waysIn.js"

const ofOneTenant = [...tenantRoutes, ...Object.keys(adminWays)]
const allManagementRoutes = [...managementRoutes, ...Object.keys(managementWays)]

const isAborted = (download: Response): Promise<boolean> =>
  download.arrayBuffer().then(
    () => false,
    () => true
  )

describe.skipIf(isStandIn || isGuest)("admission", () => {
  let scene: Scene
  let userCount = 0

  beforeAll(async () => {
    scene = await openScene()
    await scene.admin("PUT", "/password-policy", { hashCost: 4 })
    await scene.admin("PUT", "/users/witness", { password })
    await scene.admin("PUT", "/roles/staff", {})
    await scene.admin("POST", "/acl/rules", { effect: "allow", action: "all", filter: "#", who: { role: "staff" }, position: 10 })
    for (const tenant of ["acme", "other"]) {
      await scene.admin("PUT", `/tenants/${tenant}`, {})
      await scene.admin("PUT", `/password-policy?tenant=${tenant}`, { hashCost: 4 })
    }
  })
  afterAll(() => scene?.stop())

  const deny = async (user: string, position: number) => {
    for (const target of [
      { filter: user, prefix: true },
      { filter: "#", names: `^${user}` }
    ]) {
      await scene.admin("POST", "/acl/rules", { effect: "deny", action: "all", who: { user }, position, ...target })
    }
  }

  /** An operator who may use the names that begin with its own as long as it has the role `staff`. */
  const newOperator = async () => {
    const user = `user${++userCount}-`
    const token = await scene.addUser(user, "operator")
    await scene.admin("PUT", `/roles/staff/grants/user/${user}`, {})
    await deny(user, 20)
    return { user, token }
  }

  const lossesOfLogin: Readonly<Record<string, (user: string) => Promise<unknown>>> = {
    "it is banned": (user) => scene.admin("PUT", `/bans/user/${user}`, {}),
    "it is deleted": (user) => scene.admin("DELETE", `/users/${user}?loss=accept`)
  }

  const lossesOfRights: typeof lossesOfLogin = {
    "a rule denies it": (user) => deny(user, 0),
    "its role is revoked": (user) => scene.admin("DELETE", `/roles/staff/grants/user/${user}`),
    ...lossesOfLogin
  }

  const prepared = async (
    ways: Readonly<Record<string, Way>>,
    operator: { readonly user: string; readonly token: string },
    tag = ""
  ) => {
    const entries = Object.entries(ways).map(async ([way, prepare], at) => ({
      way,
      attempt: await prepare({ scene, ...operator, name: `${operator.user}${tag}${String(at).padStart(2, "0")}` })
    }))
    const all = await Promise.all(entries)
    /** The ways whose outcome is not the expected one. */
    return async (expected: boolean) => {
      const outcomes = await Promise.all(all.map(({ attempt }) => attempt()))
      return all.filter((_, at) => outcomes[at] !== expected).map(({ way }) => way)
    }
  }

  /** The routes whose status is not an expected one, with that status. */
  const sweep = async (
    listener: string,
    prefix: string,
    routes: ReadonlyArray<string>,
    token: string,
    isExpected: (status: number) => boolean,
    query = ""
  ) => {
    const others: Array<string> = []
    for (const route of routes) {
      const [method, pattern] = route.split(" ")
      const { status } = await scene.http(
        scene.portOf(listener),
        method,
        prefix + pattern.replace(/:\w+|\*/g, "x") + query,
        token
      )
      if (!isExpected(status)) others.push(`${route}: ${status}`)
    }
    return others
  }

  it("every route is in the table", async () => {
    const { paths } = await scene.admin("GET", "/openapi.json")
    const served = Object.entries(paths).flatMap(([path, methods]) =>
      Object.keys(methods as object).map((method) => `${method.toUpperCase()} ${path.replace(/\{(\w+)\}/g, ":$1")}`)
    )
    expect([...openRoutes, ...callerRoutes, ...clusterRoutes, ...ofOneTenant].sort()).toEqual(served.sort())
    expect([...allManagementRoutes].sort()).toEqual([...managementRouteNames].sort())
    expect([...registryRoutes].sort()).toEqual(Object.keys(restRoutes).sort())
  })

  /** These depend on the ACL alone, and outlive the login of their user. */
  const isLasting = (way: string) => way.includes("binding") || way.includes("delayed")
  const waysWhere = (ways: Readonly<Record<string, Way>>, lasts: boolean) =>
    Object.fromEntries(Object.entries(ways).filter(([way]) => isLasting(way) === lasts))
  const waysEndedBy = (loss: string, ways: Readonly<Record<string, Way>>) =>
    loss in lossesOfLogin ? waysWhere(ways, false) : ways

  it.each(Object.entries(lossesOfRights))("a user reaches no message once %s", async (loss, lose) => {
    const operator = await newOperator()
    const differing = await prepared({ ...adminWays, ...managementWays, ...waysEndedBy(loss, backgroundWays) }, operator)
    const differingClients = await prepared(protocolWays, operator, "client")
    expect([...(await differing(true)), ...(await differingClients(true))]).toEqual([])
    await lose(operator.user)
    expect(await differing(false)).toEqual([])
    // Connected clients are reviewed within a second.
    await until(async () => (await differingClients(false)).length === 0, "every protocol refuses the user")
  })

  it("what a user has left for later is not published if it has lost its rights, and only then", async () => {
    const outcomes: Array<readonly [string, Promise<ReadonlyArray<string>>]> = []
    for (const [loss, lose] of [...Object.entries(lossesOfRights), ["no loss", undefined] as const]) {
      const operator = await newOperator()
      const differing = await prepared(waysEndedBy(loss, laterWays), operator)
      await lose?.(operator.user)
      outcomes.push([loss, differing(lose === undefined)])
    }
    for (const [loss, outcome] of outcomes) expect(await outcome, loss).toEqual([])
    const { messages } = await scene.admin("GET", "/delayed")
    expect(messages.filter(({ blockedBy }: Fields) => blockedBy === "the ACL forbids it to its publisher")).toHaveLength(4)
  })

  it.each(Object.entries(lossesOfLogin))("the bindings and delayed messages of a user continue once %s", async (_, lose) => {
    const user = `user${++userCount}-`
    const operator = { user, token: await scene.addUser(user, "operator") }
    const differing = await prepared(waysWhere({ ...backgroundWays, ...laterWays }, true), operator)
    await lose(user)
    expect(await differing(true)).toEqual([])
  })

  it("a delayed Kafka record is judged by its rewritten topic, as it was on arrival", async () => {
    await scene.admin("PUT", "/users/mover", { password })
    await scene.admin("PUT", "/topics/moved", { mqttFilter: "old/#", partitions: 1 })
    const deny = (filter: string) =>
      scene.admin("POST", "/acl/rules", { effect: "deny", action: "publish", filter, who: { user: "mover" } })
    await deny("old/kept")
    const sasl = { mechanism: "plain", username: "mover", password } as const
    const kafka = new Kafka({ brokers: [`127.0.0.1:${scene.portOf("kafka.tcp")}`], sasl, logLevel: logLevel.NOTHING })
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
    onTestFinished(() => producer.disconnect())
    await producer.connect()
    const delayed = (key: string, delayMs: number) => ({ key, value: key, headers: { "effectmq-delay-ms": String(delayMs) } })
    await producer.send({ topic: "moved", messages: [delayed("old/revoked", 3000), delayed("old/kept", 3200)] })
    await deny("new/revoked")
    const values = async () =>
      (await scene.admin("GET", "/records/moved")).records.map(({ valueBase64 }: Fields) => atob(valueBase64))
    await until(async () => (await values()).length > 0, "a record is due")
    expect(await values()).toEqual(["old/kept"])
    const metrics = await fetch(`http://127.0.0.1:${scene.adminPort}/metrics`, {
      headers: { authorization: `Bearer ${scene.adminToken}` }
    })
    expect(await metrics.text()).toMatch(/^effectmq_kafka_delayed_blocked [1-9]/m)
  })

  const lossesOfSignIn: Readonly<Record<string, (user: string) => Promise<unknown>>> = {
    "it is banned": (user) => scene.admin("PUT", `/bans/user/${user}`, {}),
    "it is deleted": (user) => scene.admin("DELETE", `/users/${user}`),
    "it has another password": (user) => scene.admin("PUT", `/users/${user}`, { password: "another" }),
    "it has no role in the admin API": (user) => scene.admin("PUT", `/users/${user}`, { role: null })
  }

  it.each(Object.entries(lossesOfSignIn))(
    "every route refuses an administrator, and its download ends, once %s",
    async (_, lose) => {
      const user = `user${++userCount}-`
      const token = await scene.addUser(user, "administrator")
      const headers = { authorization: `Bearer ${token}` }
      const download = await fetch(`http://127.0.0.1:${scene.adminPort}/api/v1/backup?bytesPerSecond=20000`, { headers })
      expect(download.status).toBe(200)
      await lose(user)
      expect(await isAborted(download)).toBe(true)
      const isRefusal = (status: number) => status === 401 || status === 403
      expect([
        ...(await sweep("admin.http", "/api/v1", [...callerRoutes, ...clusterRoutes, ...ofOneTenant], token, isRefusal)),
        ...(await sweep("amqp.http", "/api", allManagementRoutes, token, isRefusal)),
        ...(await sweep("registry.http", "", registryRoutes, token, isRefusal))
      ]).toEqual([])
    }
  )

  it("a tag opens no virtual host without permissions, nothing of the cluster, and no other API", async () => {
    await scene.admin("PUT", "/tenants/x", {})
    await scene.admin("PUT", "/amqp/queues/x?tenant=x", {})
    await scene.admin("PUT", "/amqp-users/tagged", { password, role: null, tags: ["policymaker"] })
    const login = basic("tagged")
    // The sweep sends no body, which some routes notice before they ask for anything.
    const isClosed = (status: number) => status === 401 || status === 400 || status === 404
    const closed = allManagementRoutes.filter((route) => !taggedRoutes.includes(route))
    expect(await sweep("amqp.http", "/api", closed, login, isClosed)).toEqual([])
    const ofHost = closed.filter((route) => /^GET .*:vhost/.test(route) && !route.includes(":kind"))
    expect(await sweep("amqp.http", "/api", ofHost, login, (status) => status === 401)).toEqual([])
    expect(await sweep("amqp.http", "/api", taggedRoutes, login, (status) => status < 300)).toEqual([])
    expect((await scene.http(scene.portOf("amqp.http"), "GET", "/api/queues", login)).json).toEqual([])
    expect((await scene.call("", "POST", "/sign-in", { user: "tagged", password })).status).toBe(403)
    await scene.admin("PUT", "/bans/user/tagged", {})
    expect(await sweep("amqp.http", "/api", taggedRoutes, login, (status) => status === 401)).toEqual([])
    await scene.admin("DELETE", "/amqp/queues/x?tenant=x")
    await scene.admin("DELETE", "/tenants/x")
  })

  it("an export ends when its user loses a right", async () => {
    await scene.admin("PUT", "/topics/large", {})
    // More than the sockets' buffers hold.
    for (let count = 0; count < 14; count++) await scene.admin("POST", "/records/large", { payload: "x".repeat(900_000) })
    const denyTopic = (user: string) =>
      scene.admin("POST", "/acl/rules", { effect: "deny", action: "all", filter: "large", who: { user } })
    for (const lose of [denyTopic, lossesOfSignIn["it is banned"], lossesOfSignIn["it is deleted"]]) {
      const user = `user${++userCount}-`
      const headers = { authorization: `Bearer ${await scene.addUser(user, "viewer")}` }
      const download = await fetch(`http://127.0.0.1:${scene.adminPort}/api/v1/topics/large/export?format=jsonl`, { headers })
      expect(download.status).toBe(200)
      await lose(user)
      expect(await isAborted(download)).toBe(true)
    }
  })

  it("a rule keeps the messages that it fails on or may not read in a topic that is closed to clients", async () => {
    await scene.admin("PUT", "/users/ruler", { password })
    const rule = { sql: 'SELECT payload.n AS n FROM "counted"', actions: [{ to: "mqtt", topic: "open" }], user: "ruler" }
    await scene.admin("PUT", "/rules/counter", rule)
    const client = await connectAsync(`mqtt://127.0.0.1:${scene.portOf("mqtt.tcp")}`, { username: "witness", password })
    onTestFinished(() => client.endAsync())
    for (const payload of ['{"n":1}', "no JSON"]) await client.publishAsync("counted", payload, { qos: 1 })
    await scene.admin("DELETE", "/users/ruler?loss=accept")
    await client.publishAsync("counted", '{"n":2}', { qos: 1 })
    const { records } = await scene.admin("GET", "/records/rule.counter.dead")
    expect(records.map(({ valueBase64 }: Fields) => atob(valueBase64)).sort()).toEqual(["no JSON", '{"n":2}'])
    const viewer = await scene.addUser("onlooker", "viewer")
    expect((await scene.call(viewer, "GET", "/records/rule.counter.dead")).status).toBe(403)
    const addRule = (effect: string, filter: string, position: number) =>
      scene.admin("POST", "/acl/rules", { effect, action: "subscribe", filter, who: { user: "onlooker" }, position })
    const statuses: Array<number> = []
    for (const [effect, filter] of [
      ["allow", "#"],
      ["deny", "counted"],
      ["allow", "rule.counter.dead"]
    ]) {
      await addRule(effect, filter, 0)
      statuses.push((await scene.call(viewer, "GET", "/records/rule.counter.dead")).status)
    }
    expect(statuses).toEqual([200, 403, 200])
    await scene.admin("PUT", "/topics/rule.taken.dead", {})
    expect((await scene.call(scene.adminToken, "PUT", "/rules/taken", { ...rule, user: undefined })).status).toBe(409)
  })

  it("an operator cannot shut out an administrator", async () => {
    const [operator, administrator] = [await scene.addUser("olga", "operator"), await scene.addUser("ada", "administrator")]
    expect((await scene.call(operator, "PUT", "/bans/user/ada", {})).status).toBe(403)
    expect((await scene.call(operator, "PUT", "/bans/address/127.0.0.1", {})).status).toBe(200)
    expect((await scene.call(operator, "GET", "/topics")).status).toBe(403)
    expect((await scene.call(administrator, "DELETE", "/bans/address/127.0.0.1")).status).toBe(204)
    expect((await scene.call(operator, "GET", "/topics")).status).toBe(200)
  })

  describe("the administrator of a tenant", () => {
    let token: string
    const isForbidden = (status: number) => status === 403
    beforeAll(async () => {
      token = await scene.addUser("boss", "administrator", "acme")
    })

    it("reaches no other tenant, and nothing of the cluster", async () => {
      for (const query of ["", "?tenant=other", "?tenant=acme&tenant=other", "?tenant=other&tenant=acme"]) {
        expect(await sweep("admin.http", "/api/v1", ofOneTenant, token, isForbidden, query)).toEqual([])
      }
      expect(await sweep("admin.http", "/api/v1", clusterRoutes, token, isForbidden, "?tenant=acme")).toEqual([])
      expect(await sweep("registry.http", "/tenants/other", registryRoutes, token, isForbidden)).toEqual([])
      expect((await scene.call(token, "GET", "/tenants")).json.map(({ name }: Fields) => name)).toEqual(["acme"])
      expect((await scene.call(token, "GET", "/tenants/other")).status).toBe(403)
      expect((await scene.call(token, "GET", "/usage")).json).toMatchObject([{ tenant: "acme", limits: {} }])
      expect((await scene.call(token, "GET", "/tenants/acme/usage")).json).toMatchObject({ tenant: "acme" })
      expect((await scene.call(token, "GET", "/tenants/other/usage")).status).toBe(403)
    })

    it("watches nothing of another tenant", async () => {
      const headers = { authorization: `Bearer ${token}` }
      const events = await fetch(`http://127.0.0.1:${scene.adminPort}/api/v1/events?watch=/users`, { headers })
      const reader = (events.body as ReadableStream<Uint8Array>).getReader()
      expect(Buffer.from((await reader.read()).value ?? []).toString()).toContain('"status":403')
      await reader.cancel()
    })

    it("manages its own", async () => {
      expect(await sweep("admin.http", "/api/v1", ofOneTenant, token, (status) => status !== 403, "?tenant=acme")).toEqual([])
      expect((await scene.call(token, "PUT", "/users/clerk?tenant=acme", { password, role: "viewer" })).status).toBe(201)
      expect((await scene.call(await scene.signIn("acme:clerk"), "GET", "/sign-in")).json).toMatchObject({
        role: "viewer",
        tenant: "acme"
      })
      const management = (method: string, path: string) =>
        scene.http(scene.portOf("amqp.http"), method, path, basic("acme:boss"), {})
      expect((await management("PUT", "/api/queues/acme/jobs")).status).toBe(201)
      const queues = await scene.http(scene.portOf("amqp.http"), "GET", "/api/queues", basic("acme:boss"))
      expect(queues.json).toContainEqual(expect.objectContaining({ vhost: "acme", name: "jobs" }))
      expect(queues.json.filter(({ vhost }: Fields) => vhost !== "acme")).toEqual([])
      expect((await management("PUT", "/api/queues/other/jobs")).status).toBe(401)
      expect((await scene.http(scene.portOf("registry.http"), "GET", "/tenants/acme/subjects", basic("boss"))).status).toBe(200)
    })

    it("is no administrator in an export of RabbitMQ's users", async () => {
      expect(await scene.admin("GET", "/amqp-users/boss")).toMatchObject({ role: null })
    })

    describe("chooses no password outside its tenant", () => {
      const all = { configure: ".*", write: ".*", read: ".*" }
      const management = (method: string, path: string, body?: unknown) =>
        scene.http(scene.portOf("amqp.http"), method, `/api/${path}`, scene.adminToken, body)
      const plant = async (name: string) =>
        expect((await scene.call(token, "PUT", `/users/${name}?tenant=acme`, { password, role: "viewer" })).status).toBe(201)
      const signIn = async (user: string, given: string) =>
        (await scene.call("", "POST", "/sign-in", { user, password: given })).status

      it("when a user of the same name is given tags or permissions", async () => {
        await plant("ops")
        expect((await management("PUT", "users/ops", { tags: "administrator" })).status).toBe(400)
        for (const vhost of ["%2F", "other"]) expect((await management("PUT", `permissions/${vhost}/ops`, all)).status).toBe(400)
        expect((await scene.admin("GET", "/amqp-users/ops")).tenants).toMatchObject([{ tenant: "acme" }])
        expect((await management("PUT", "permissions/acme/ops", all)).status).toBeLessThan(300)
        expect((await management("PUT", "users/ops", { password: "another", tags: "administrator" })).status).toBe(204)
        expect((await management("PUT", "permissions/other/ops", all)).status).toBe(201)
        expect([await signIn("ops", password), await signIn("ops", "another")]).toEqual([401, 200])
      })

      it("when definitions are imported", async () => {
        await plant("imported")
        const users = [{ name: "imported", password: "of the file", tags: ["administrator"] }]
        const permissions = [{ user: "imported", vhost: "other", ...all }]
        expect((await management("POST", "definitions", { users, permissions })).status).toBe(204)
        expect([await signIn("imported", password), await signIn("imported", "of the file")]).toEqual([401, 200])
        expect(await signIn("acme:imported", password)).toBe(200)
      })

      it("when definitions are exported", async () => {
        await management("PUT", "users/alone", { password: "another", tags: "management" })
        await scene.admin("DELETE", "/users/alone")
        for (const name of ["alone", "twin"]) await plant(name)
        await scene.admin("PUT", "/users/twin?tenant=other", { password: "another" })
        const { users } = (await management("GET", "definitions")).json
        expect(users.filter(({ name }: Fields) => ["alone", "twin"].includes(name))).toMatchObject([
          { name: "alone", password_hash: expect.stringMatching(/./), tags: [] },
          { name: "twin", password_hash: "" }
        ])
      })
    })
  })

  it("rules see the logins, CONNACKs and checks of rights of their own tenant", async () => {
    const events = ["client_connack", "auth/check_authn_complete", "client_check_authz_complete"].map(
      (name) => `"$events/${name}"`
    )
    const fields =
      "event, username, reason_code, proto_ver, is_anonymous, action, topic, result, conn_props.'User-Property'.site AS site"
    const sql = `SELECT ${fields} FROM ${events} WHERE clientid = 'watched'`
    await scene.admin("PUT", "/users/watched?tenant=acme", { password })
    await scene.admin("POST", "/acl/rules?tenant=acme", {
      effect: "deny",
      action: "all",
      filter: "closed",
      who: { user: "watched" }
    })
    for (const tenant of ["acme", "other"])
      await scene.admin("PUT", `/rules/access?tenant=${tenant}`, { sql, actions: [{ to: "topic", topic: "access" }] })
    const url = `mqtt://127.0.0.1:${scene.portOf("mqtt.tcp")}`
    const login = { clientId: "watched", username: "acme:watched", reconnectPeriod: 0 }
    await expect(connectAsync(url, { ...login, password: "wrong", protocolVersion: 4 })).rejects.toThrow()
    const client = await connectAsync(url, {
      ...login,
      password,
      protocolVersion: 5,
      properties: { userProperties: { site: "north" } }
    })
    await expect(client.subscribeAsync("closed")).rejects.toThrow()
    await client.publishAsync("free", "x", { qos: 1 })
    await client.endAsync()
    const outputs = async () =>
      (await scene.admin("GET", "/records/access?tenant=acme")).records.map(({ valueBase64 }: Fields) =>
        JSON.parse(atob(valueBase64))
      )
    await until(async () => (await outputs()).length === 6, "the events arrive")
    const [authn, authz] = ["authn", "authz"].map((check) => `client.check_${check}_complete`)
    expect(await outputs()).toEqual(
      expect.arrayContaining([
        { event: authn, username: "acme:watched", reason_code: "bad_username_or_password", is_anonymous: false },
        { event: "client.connack", username: "acme:watched", reason_code: "malformed_username_or_password", proto_ver: 4 },
        { event: authn, username: "watched", reason_code: "success", is_anonymous: false },
        { event: "client.connack", username: "watched", reason_code: "success", proto_ver: 5, site: "north" },
        { event: authz, username: "watched", action: "subscribe", topic: "closed", result: "deny" },
        { event: authz, username: "watched", action: "publish", topic: "free", result: "allow" }
      ])
    )
    expect((await scene.admin("GET", "/rules/access?tenant=other")).status.received).toBe(0)
  })

  it("a client that is refused before or after its login is reported to its own tenant", async () => {
    const sql = `SELECT reason_code FROM "$events/client/connack" WHERE username = 'acme:willing' OR username = 'willing'`
    await scene.admin("PUT", "/users/willing?tenant=acme", { password })
    await scene.admin("POST", "/acl/rules?tenant=acme", { effect: "deny", action: "all", filter: "#", who: { user: "willing" } })
    await scene.admin("PUT", "/rules/refused?tenant=acme", { sql, actions: [{ to: "topic", topic: "refused" }] })
    const login = { username: "acme:willing", password, reconnectPeriod: 0, protocolVersion: 5 } as const
    for (const more of [{ will: { topic: "gone", payload: Buffer.from("x") } }, { clientId: "c".repeat(65_000) }])
      await expect(connectAsync(`mqtt://127.0.0.1:${scene.portOf("mqtt.tcp")}`, { ...login, ...more })).rejects.toThrow()
    const outputs = async () =>
      (await scene.admin("GET", "/records/refused?tenant=acme")).records.map(({ valueBase64 }: Fields) => atob(valueBase64))
    await until(async () => (await outputs()).length === 2, "the events arrive")
    expect((await outputs()).sort()).toEqual([
      '{"reason_code":"client_identifier_not_valid"}',
      '{"reason_code":"not_authorized"}'
    ])
  })

  it("the record of changes has no SQL of a rule", async () => {
    await scene.admin("PUT", "/rules/audited", { sql: `SELECT 'a-secret' AS s FROM "a"`, actions: [{ to: "mqtt", topic: "b" }] })
    const changes = JSON.stringify(await scene.admin("GET", "/changes"))
    expect(changes).toContain("audited")
    expect(changes).not.toContain("a-secret")
  })

  it("an operator cannot discard the records of a denied topic by changing how they are kept", async () => {
    const token = await scene.addUser("trimmer", "operator")
    const statusOf = async (method: string, path: string, body?: object) => (await scene.call(token, method, path, body)).status
    for (const name of ["ledger", "scratch"]) await scene.admin("PUT", `/topics/${name}`, {})
    await scene.admin("POST", "/acl/rules", {
      effect: "deny",
      action: "all",
      filter: "ledger",
      who: { user: "trimmer" },
      position: 0
    })
    const settings = [{ key: "segment.ms", value: "1000" }]
    for (const change of [{ retentionMs: 1000 }, { retentionBytes: 1 }, { cleanup: "compact" }, { engine: "x" }, { settings }])
      expect(await statusOf("PATCH", "/topics/ledger", change), JSON.stringify(change)).toBe(403)
    expect(await statusOf("PATCH", "/topics/ledger", { retentionMs: null, cleanup: "delete", settings: [] })).toBe(200)
    expect(await statusOf("PATCH", "/topics/scratch", { retentionMs: 1000 })).toBe(200)

    const policyOf = (name: string) => ({ pattern: `^${name}$`, definition: { "max-age": "1s" } })
    expect(await statusOf("PUT", "/amqp/policies/trim", policyOf("ledger"))).toBe(403)
    await scene.admin("PUT", "/amqp/queues/ledger", { durable: true, arguments: { "x-queue-type": "stream" } })
    expect(await statusOf("PUT", "/amqp/policies/trim", policyOf("ledger"))).toBe(403)
    await scene.admin("PUT", "/amqp/policies/cover", { pattern: "^ledger$", priority: 9, definition: { "max-length": 9 } })
    await scene.admin("PUT", "/amqp/policies/covered", policyOf("ledger"))
    expect(await statusOf("DELETE", "/amqp/policies/cover")).toBe(403)
    expect(await statusOf("PUT", "/amqp/policies/trim", policyOf("scratch"))).toBe(201)
    expect((await scene.admin("GET", "/topics/ledger")).retentionMs).toBeUndefined()
  })

  it("an operator cannot create a denied topic or queue that discards its records", async () => {
    const token = await scene.addUser("early", "operator")
    const statusOf = async (method: string, path: string, body: object) => (await scene.call(token, method, path, body)).status
    for (const target of [{ filter: "vault" }, { filter: "sensors/#" }, { filter: "#", names: "^payroll$" }])
      await scene.admin("POST", "/acl/rules", { effect: "deny", action: "all", who: { user: "early" }, position: 0, ...target })
    for (const body of [{ retentionMs: 1 }, { retentionBytes: 1 }, { cleanup: "compact" }, { engine: "x" }])
      expect(await statusOf("PUT", "/topics/vault", body), JSON.stringify(body)).toBe(403)
    const stream = { durable: true, arguments: { "x-queue-type": "stream", "x-max-age": "1s" } }
    expect(await statusOf("PUT", "/amqp/queues/vault", stream)).toBe(403)
    expect(await statusOf("PUT", "/topics/vault", { partitions: 2, cleanup: "delete" })).toBe(201)

    expect(await statusOf("PUT", "/topics/brief", { retentionMs: 1, mqttFilter: "sensors/#" })).toBe(403)
    expect(await statusOf("PUT", "/topics/brief", { retentionMs: 1 })).toBe(201)
    expect(await statusOf("PATCH", "/topics/brief", { mqttFilter: "sensors/#" })).toBe(403)
    expect(await statusOf("PATCH", "/topics/brief", { mqttFilter: "weather/#" })).toBe(200)

    const expiring = { durable: true, arguments: { "x-message-ttl": 0 } }
    for (const body of [expiring, { autoDelete: true }, { durable: false }])
      expect(await statusOf("PUT", "/amqp/queues/payroll", body), JSON.stringify(body)).toBe(403)
    expect(await statusOf("PUT", "/amqp/queues/payroll", { durable: true })).toBe(201)
    expect(await statusOf("PUT", "/amqp/queues/errands", expiring)).toBe(201)
  })

  it("an operator keeps its denials and bans in another tenant, whatever becomes of its account there", async () => {
    const token = await scene.addUser("roamer", "operator")
    const permissions = { configure: ".*", write: ".*", read: ".*" }
    const deleted = async (topic: string) => (await scene.call(token, "DELETE", `/topics/${topic}?tenant=bank`)).status
    await scene.admin("PUT", "/tenants/bank", {})
    for (const topic of ["books", "notes", "drafts"]) await scene.admin("PUT", `/topics/${topic}?tenant=bank`, {})
    const copied = await scene.http(
      scene.portOf("amqp.http"),
      "PUT",
      "/api/permissions/bank/roamer",
      scene.adminToken,
      permissions
    )
    expect(copied.status).toBe(201)
    const rule = { effect: "deny", action: "all", filter: "books", who: { user: "roamer" }, position: 0 }
    await scene.admin("POST", "/acl/rules?tenant=bank", rule)
    expect(await deleted("books")).toBe(403)
    await scene.admin("PUT", "/users/roamer?tenant=bank", { password: "another", superuser: true })
    expect(await deleted("books")).toBe(403)
    await scene.admin("DELETE", "/users/roamer?tenant=bank")
    expect([await deleted("books"), await deleted("notes")]).toEqual([403, 204])
    await scene.admin("PUT", "/bans/user/roamer?tenant=bank", {})
    expect(await deleted("drafts")).toBe(403)
  })
})
