/**
 * `apply` and `export` against the admin API of a whole server.
 */
import { pbkdf2Sync } from "node:crypto"
import { AdminServer } from "@effectmq/admin/AdminServer"
import { adminPortOverHttp, unlessMissing } from "@effectmq/schemas/apply/AdminPort"
import { decodeClusterFile } from "@effectmq/schemas/apply/ClusterFile"
import { exportFile } from "@effectmq/schemas/apply/exportFile"
import { applyDocument, planFile, stepText } from "@effectmq/schemas/apply/Plan"
import { TenantQuota } from "@effectmq/schemas/metadata/Tenant"
import * as Effect from "effect/Effect"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { afterAll, expect, it } from "vitest"
import { wholeServer } from "./adminHarness.js"

const runtime = ManagedRuntime.make(wholeServer())
afterAll(() => runtime.dispose())

const changes: Array<string> = []
const adminWith = (login: Readonly<Record<string, string>>) =>
  adminPortOverHttp(({ path, ...request }) =>
    Effect.promise(async () => {
      if (request.method !== "GET" && !/\/(compare|find|check)\?/.test(path)) changes.push(`${request.method} ${path}`)
      const { port } = await runtime.runPromise(AdminServer)
      const response = await fetch(`http://127.0.0.1:${port}${path}`, {
        ...request,
        headers: { ...request.headers, ...login },
        body: request.body ?? null
      })
      return { status: response.status, text: await response.text() }
    })
  )
const admin = adminWith({})

const run = Effect.runPromise
type Options = Parameters<typeof applyDocument>[2]
const apply = async (tenants: object, options?: Options) =>
  (await run(applyDocument(admin, { tenants }, options))).steps.map(stepText)
const exported = async (tenant: string) => (await run(exportFile(admin, tenant))).tenants[tenant]
const consenting = { askConsent: () => Effect.void }

/** Expects that the action sends no request that could change anything. */
const withoutChanges = async (action: () => Promise<unknown>) => {
  changes.length = 0
  await action()
  expect(changes).toEqual([])
}

const record = (...fields: ReadonlyArray<object>) => ({ type: "AVRO", schema: { type: "record", name: "Order", fields } })
const hook = {
  type: "webhook",
  url: "http://127.0.0.1:1/secret-path",
  headers: { authorization: "secret-header" },
  isPaused: true
}

const customer = {
  quotas: Object.fromEntries(Object.keys(TenantQuota.fields).map((name) => [name, 100_000_000])),
  defaultQueueType: "quorum",
  roles: { readers: { grants: [{ kind: "user", name: "bob" }] } },
  acl: [
    { effect: "deny", action: "all", filter: "private/#" },
    { id: "read", effect: "allow", who: { role: "readers" }, action: "subscribe", filter: "#" }
  ],
  aclDefault: "deny",
  users: { alice: { password: "secret-password", role: "operator" }, bob: null },
  topics: { orders: { partitions: 2, retentionMs: 86_400_000, mqttFilter: "orders/#", settings: { "segment.ms": 600_000 } } },
  exchanges: { events: { type: "topic" } },
  queues: { work: null, history: { arguments: { "x-queue-type": "stream" } } },
  bindings: [{ source: "events", destination: "work", routingKey: "order.*" }],
  policies: { short: { pattern: "^work$", definition: { "max-length": 5 } } },
  schemas: { order: { compatibility: "FULL", versions: [record({ name: "id", type: "long" })] } },
  schemaBindings: [{ target: "topic", name: "orders", subject: "order", onInvalid: "dead-letter", deadLetterTopic: "invalid" }],
  connectors: { billing: hook },
  rules: {
    copy: {
      sql: 'SELECT * FROM "$topics/orders"',
      start: "earliest",
      actions: [
        { to: "connector", connector: "billing" },
        { to: "topic", topic: "copies" }
      ]
    }
  }
}

it("creates every kind of object, and changes nothing on a second run or with its own export", async () => {
  expect(await apply({ acme: customer })).toHaveLength(18)
  await withoutChanges(() => apply({ acme: customer }, { prune: true }))
  const entry = await exported("acme")
  expect(Object.keys(entry)).toEqual(Object.keys(customer))
  expect(Object.keys(entry.topics ?? {}).sort()).toEqual(["copies", "invalid", "orders"])
  expect(JSON.stringify(entry)).not.toContain("secret")
  await withoutChanges(() => apply({ acme: entry }, { prune: true }))

  await withoutChanges(() =>
    expect(apply({ twin: entry })).rejects.toThrow("connector billing: it is new, so it needs its secrets")
  )
  await apply({ twin: { ...entry, connectors: customer.connectors } })
  expect(await exported("twin")).toEqual(entry)
})

it("notices a changed secret, and shows none", async () => {
  const withSecrets = (secret: string) => ({
    secrets: { users: { alice: { password: `\${env:${secret}}` } }, connectors: { hook: { ...hook, headers: { key: secret } } } }
  })
  const environment = { ONE: "first", TWO: "second" }
  await apply(withSecrets("ONE"), { environment })
  expect(await apply(withSecrets("TWO"), { environment })).toEqual([
    "secrets: change user alice (password)",
    "secrets: change connector hook (headers)"
  ])
  expect(await apply({ secrets: { users: { alice: { password: "second" } } } })).toEqual([])
  await expect(apply(withSecrets("THREE"), { environment })).rejects.toThrow("THREE is not set")
})

it("changes objects, and leaves a paused rule paused", async () => {
  await apply({ changed: customer })
  await run(admin("POST /rules/:name/pause", { params: { name: "copy" }, query: { tenant: "changed" } }))
  const changed = {
    ...customer,
    quotas: { connectionsMax: 5 },
    users: { alice: null, bob: { superuser: true } },
    topics: { orders: { partitions: 3 } },
    schemas: { order: { versions: [record({ name: "id", type: "long" }, { name: "note", type: "string", default: "" })] } },
    rules: { copy: { ...customer.rules.copy, sql: 'SELECT payload FROM "$topics/orders"' } }
  }
  expect(await apply({ changed })).toHaveLength(6)
  await withoutChanges(() => apply({ changed }))
  const entry = await exported("changed")
  expect(entry).toMatchObject({
    users: { alice: { role: undefined }, bob: { superuser: true } },
    rules: { copy: { isPaused: true } }
  })
  expect(entry.quotas).toEqual({ connectionsMax: 5 })
  expect(entry.topics?.["orders"]).toMatchObject({ partitions: 3, retentionMs: undefined, mqttFilter: undefined })
  expect(entry.schemas?.["order"].versions).toHaveLength(2)
})

it.each([
  [{ topics: { orders: { partitions: 1 } } }, "can only grow"],
  [{ topics: { orders: { retentionMs: 1000 } } }, "deletes the records that are older"],
  [{ queues: { work: { arguments: { "x-max-length": 1 } } } }, "queue work: it cannot be changed"],
  [{ schemas: { order: { versions: [record({ name: "id", type: "string" })] } } }, "incompatible"],
  [{ connectors: { billing: { ...hook, url: "http://127.0.0.1:2/***" } } }, "needs its secrets"],
  [{ bindings: [...customer.bindings, ...customer.bindings] }, "twice"],
  [{ topics: ["orders"] }, /topics: Expected a map of names and values$/],
  [{ acl: {} }, /acl: Expected a list$/],
  [{ connectors: { billing: { type: "hook" } } }, 'billing: Expected a map whose "type" is "webhook" | "mqtt" |'],
  [{ topics: { "..": null } }, "a name must not be"],
  [{ topics: { orders: { partitons: 3 } } }, "tenants.refusing.topics.orders.partitons: is unexpected"],
  [{ users: { alice: { password: 123_456 } } }, /password: expected a string of 1 to 1024 characters$/]
])("changes nothing if the file has %j", async (entry, message) => {
  await apply({ refusing: customer })
  await withoutChanges(() => expect(apply({ first: null, refusing: entry })).rejects.toThrow(message))
})

it("keeps ACL rules in the order of the file, and adds no copies", async () => {
  const query = { tenant: "ordered" }
  const rule = (filter: string) => ({ effect: "allow", action: "all", filter }) as const
  await apply({ ordered: null })
  for (const [position, filter] of [..."abcc"].entries())
    await run(admin("POST /acl/rules", { query, body: { ...rule(filter), position: Math.min(position, 2) } }))
  await run(admin("POST /acl/rules", { query, body: rule("a") }))
  for (const order of ["abc", "axybc", "caxyb", "byxac", "zbyxacw"]) {
    const file = { ordered: { acl: [...order].map(rule) } }
    await apply(file)
    expect((await exported("ordered")).acl?.map(({ filter }) => filter).join("")).toBe(order)
    await withoutChanges(() => apply(file))
  }
})

const forRole = (role: string, effect: string, filter: string) => ({ effect, action: "all", filter, who: { role } })
const heldBy = (name: string) => ({ roles: { team: { grants: [{ kind: "user", name }] } } })
const allowAll = { effect: "allow", action: "all", filter: "#" }

it.each([
  [
    "swapped",
    { ...heldBy("ann"), acl: [forRole("team", "allow", "a")], aclDefault: "deny" },
    { ...heldBy("bob"), acl: [forRole("team", "allow", "b")], aclDefault: "deny" },
    ["ann b", "bob a"]
  ],
  [
    "restricted",
    { aclDefault: "deny" },
    { ...heldBy("ann"), acl: [forRole("team", "deny", "a")], aclDefault: "allow" },
    ["ann a"]
  ],
  [
    "closed",
    { ...heldBy("ann"), acl: [forRole("team", "deny", "a"), allowAll], aclDefault: "deny" },
    { aclDefault: "deny" },
    ["ann a"]
  ]
])(
  "gives nobody a right that both files withhold, while the roles of the tenant %s change",
  async (tenant, before, after, withheld) => {
    await apply({ [tenant]: before })
    const file = await run(decodeClusterFile({ tenants: { [tenant]: after } }))
    for (const step of (await run(planFile(admin, file, { prune: true }))).steps) {
      await run(step.action === "remove" ? unlessMissing(step.run({})) : step.run({}))
      for (const [user, target] of withheld.map((words) => words.split(" "))) {
        const { allowed } = await run(admin("POST /acl/try", { query: { tenant }, body: { action: "publish", user, target } }))
        expect(allowed, `${user} ${target} after ${stepText(step)}`).toBe(false)
      }
    }
    await withoutChanges(() => apply({ [tenant]: after }, { prune: true }))
  }
)

it("does not let a tenant's administrator try a password that also opens another tenant", async () => {
  const query = { tenant: "guessing" }
  await apply({ guessing: { users: { owner: { password: "own-password", role: "administrator" } } }, sharing: null })
  const salt = Buffer.alloc(12, 1)
  const key = pbkdf2Sync("shared", salt, 101, 64, "sha512")
  const body = { mosquitto: `root:$7$101$${salt.toString("base64")}$${key.toString("base64")}` }
  for (const tenant of ["guessing", "sharing"]) await run(admin("POST /users/import", { query: { tenant }, body }))
  const { token } = await run(admin("POST /sign-in", { body: { user: "guessing:owner", password: "own-password" } }))
  const asOwner = adminWith({ authorization: `Bearer ${token}` })
  const differences = async (caller: typeof admin, name: string, password: string) =>
    (await run(caller("POST /users/:name/compare", { params: { name }, query, body: { password } }))).differences
  expect(await differences(admin, "root", "shared")).toEqual([])
  expect(await differences(asOwner, "root", "shared")).toEqual(["password"])
  expect(await differences(asOwner, "owner", "own-password")).toEqual([])
})

it("removes a user together with its ACL rules, unless the file still has them", async () => {
  const ruleOf = (user: string) => ({ effect: "allow", action: "all", filter: "#", who: { user } })
  await apply({ pruned: { users: { ann: null, bob: null }, acl: [ruleOf("ann"), ruleOf("bob")] } })
  const pruned = { acl: [ruleOf("bob")] }
  await apply({ pruned }, { prune: true, ...consenting })
  expect(await exported("pruned")).toEqual(pruned)
})

it("removes objects only if asked, and only with consent", async () => {
  await apply({ leaving: customer, staying: { topics: { kept: null } } })
  await withoutChanges(() => apply({ leaving: { users: {}, topics: {} } }))
  await withoutChanges(() =>
    expect(apply({ leaving: null }, { prune: true })).rejects.toMatchObject({ error: "ConsentRequired" })
  )

  const losses: Array<string> = []
  const askConsent = (loss: string) => Effect.sync(() => void losses.push(loss))
  await apply({ leaving: { ...customer, topics: {}, schemaBindings: [] } }, { prune: true, askConsent })
  expect(losses).toEqual([expect.stringContaining("topic: 2"), expect.stringContaining("is read by the rule copy")])

  await apply({ leaving: null }, { prune: true, ...consenting })
  expect(await exported("leaving")).toEqual({ defaultQueueType: "quorum" })
  await withoutChanges(() =>
    expect(run(applyDocument(admin, null, { pruneTenants: true, ...consenting }))).rejects.toThrow("tenants")
  )
  const steps = await apply({ staying: null }, { pruneTenants: true, ...consenting })
  expect(steps).toContain("leaving: remove tenant leaving (with all that it has)")
  expect(steps.filter((step) => step.startsWith("leaving:"))).toHaveLength(1)
  expect((await run(admin("GET /tenants", {}))).map(({ name }) => name)).toEqual(["default", "staying"])
  expect((await exported("staying")).topics).toHaveProperty("kept")
})
