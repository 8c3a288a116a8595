/**
 * Confluent's Schema Registry API, request by request. Its real clients are in test/peers/registry.
 */
import { once } from "node:events"
import { type AddressInfo, createServer } from "node:net"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { startInProcess } from "./broker.js"
import { clientsOf } from "./PipelineClients.js"

const quiet = { "kafka.tcp.enabled": false, "amqp.tcp.enabled": false }

let broker: Awaited<ReturnType<typeof startInProcess>>
let admin: ReturnType<typeof clientsOf>["api"]

beforeAll(async () => {
  broker = await startInProcess(quiet)
  admin = clientsOf(broker).api
})
afterAll(() => broker?.stop())

const as =
  (login?: string, more: Record<string, string> = {}) =>
  async (line: string, body?: object | string) => {
    const [method, path] = line.split(" ")
    const headers = { ...more, ...(login !== undefined && { authorization: `Basic ${btoa(login)}` }) }
    const text = typeof body === "object" ? JSON.stringify(body) : (body ?? null)
    const answer = await fetch(`http://127.0.0.1:${broker.registryPort}${path}`, { method, headers, body: text })
    return JSON.parse(await answer.text())
  }
const call = as()
const codeOf = async (line: string, body?: object | string, caller = call) => (await caller(line, body)).error_code

const avro = (name: string, ...fields: ReadonlyArray<object>) => ({ schema: JSON.stringify({ type: "record", name, fields }) })
const [a, b] = ["a", "b"].map((name) => ({ name, type: "int" }))

it("gives a schema one id, however it is written and whoever races for it", async () => {
  const { guid, id } = await call("POST /subjects/one/versions", avro("One", a))
  const rewritten = { schema: '{ "fields": [{"type": {"type": "int"}, "name": "a"}], "name": "One", "type": "record" }' }
  expect(await call("POST /subjects/one", rewritten)).toMatchObject({ subject: "one", version: 1, id })
  const racing = await Promise.all(
    Array.from({ length: 10 }, (_, at) => call(`POST /subjects/race${at}/versions`, avro(`R${at % 5}`)))
  )
  expect(new Set(racing.map((one) => one.id)).size).toBe(5)
  expect(await call("POST /subjects/a%2Fb/versions?normalize=False", rewritten)).toMatchObject({ id })
  expect(await call(`GET /schemas/ids/${id}/subjects`)).toEqual(["a/b", "one"])
  expect(await call(`GET /schemas/guids/${guid}`)).toMatchObject(avro("One", a))
  expect(await call("GET /subjects?subjectPrefix=race&offset=1&limit=2")).toEqual(["race1", "race2"])
  const normal = await call("POST /subjects/normal/versions?normalize=true", avro("N", { type: { type: "int" }, name: "a" }))
  expect(normal.schema).toBe('{"fields":[{"name":"a","type":"int"}],"name":"N","type":"record"}')
})

it.each([
  ["BACKWARD", [true, false, true]],
  ["BACKWARD_TRANSITIVE", [false, false, true]],
  ["FORWARD", [true, true, false]],
  ["FORWARD_TRANSITIVE", [true, true, false]],
  ["FULL", [true, false, false]],
  ["FULL_TRANSITIVE", [false, false, false]],
  ["NONE", [true, true, true]]
])("judges by the level %s", async (compatibility, verdicts) => {
  await call(`PUT /config/${compatibility}`, { compatibility })
  const optional = { ...b, default: 0 }
  for (const version of [avro("R", a), avro("R", a, optional)]) await call(`POST /subjects/${compatibility}/versions`, version)
  const candidates = [avro("R", a, b), avro("R", a, optional, { name: "c", type: "int" }), avro("R", optional)]
  const answers = await Promise.all(candidates.map((one) => call(`POST /compatibility/subjects/${compatibility}/versions`, one)))
  expect(answers.map((answer) => answer.is_compatible)).toEqual(verdicts)
})

it("refuses with Confluent's codes, and says which field is incompatible", async () => {
  await call("POST /subjects/strict/versions", avro("R", a))
  expect(await call("POST /subjects/strict/versions", avro("R", a, b))).toEqual({
    error_code: 40901,
    message: expect.stringContaining("/b: the writer lacks this field, and it has no default")
  })
  const refusals: ReadonlyArray<readonly [number, string, (object | string)?]> = [
    [40401, "GET /subjects/none/versions"],
    [40402, "GET /subjects/strict/versions/9"],
    [42202, "GET /subjects/strict/versions/0"],
    [40403, "GET /schemas/ids/999"],
    [40403, "POST /subjects/strict", avro("Other")],
    [40408, "GET /config/strict"],
    [42203, "PUT /config/strict", { compatibility: "SIDEWAYS" }],
    [42204, "PUT /mode", { mode: "LOUD" }],
    [42201, "POST /subjects/x/versions", { schema: "{" }],
    [42201, "POST /subjects/x/versions", { schemaType: "PROTOBUF", schema: "message {" }],
    [42201, "POST /subjects/x/versions", { schemaType: "JSON", schema: `${'{"not":'.repeat(200)}{}${"}".repeat(200)}` }],
    [42209, "POST /subjects/x/versions", { schema: " ".repeat(300_000) }],
    [42208, "POST /subjects/%0A/versions", avro("R")],
    [400, "POST /subjects/x/versions", "["],
    [400, "GET /subjects/%zz/versions"],
    [404, "GET /tenants/none/subjects"],
    [404, "GET /associations/resources/-/topic"]
  ]
  for (const [code, line, body] of refusals) expect(await codeOf(line, body), line).toBe(code)
})

it("deletes softly, then for good, but nothing that is referred to", async () => {
  const { id } = await call("POST /subjects/part/versions", avro("Part", a))
  const references = [{ name: "Part", subject: "part", version: 1 }]
  const whole = await call("POST /subjects/whole/versions", { ...avro("Whole", { name: "part", type: "Part" }), references })
  expect(await call("GET /subjects/part/versions/1/referencedby")).toEqual([whole.id])
  expect(await codeOf("DELETE /subjects/part")).toBe(42206)
  expect(await codeOf("DELETE /subjects/whole?permanent=true")).toBe(40405)
  expect(await call("DELETE /subjects/whole")).toEqual([1])
  expect(await call("DELETE /subjects/part/versions/latest")).toBe(1)
  expect(await codeOf("DELETE /subjects/part/versions/1")).toBe(40406)
  expect(await call("GET /subjects?deletedOnly=true")).toEqual(["part", "whole"])
  expect(await call(`GET /schemas/ids/${whole.id}`)).toMatchObject({ references })
  expect(await codeOf("DELETE /subjects/part?permanent=true")).toBe(42206)
  for (const subject of ["whole", "part"]) await call(`DELETE /subjects/${subject}?permanent=true`)
  expect(await codeOf(`GET /schemas/ids/${id}`)).toBe(40403)
  expect((await call("POST /subjects/part/versions", avro("Part", a))).id).toBe(whole.id + 1)
})

it("imports with ids and versions, in a tenant of its own", async () => {
  await admin("PUT", "tenants/acme", {})
  const old = { ...avro("Old", a), id: 100_007, version: 3 }
  expect(await codeOf("POST /tenants/acme/subjects/old/versions", old)).toBe(42205)
  await call("PUT /tenants/acme/mode", { mode: "IMPORT" })
  expect(await call("POST /tenants/acme/subjects/old/versions", old)).toMatchObject({ id: 100_007, version: 3 })
  expect(await codeOf("POST /tenants/acme/subjects/other/versions", { ...avro("Other"), id: 100_007 })).toBe(42205)
  await call("PUT /tenants/acme/mode", { mode: "READONLY" })
  expect(await codeOf("POST /tenants/acme/subjects/new/versions", avro("New"))).toBe(42205)
  await call("PUT /tenants/acme/mode", { mode: "READWRITE" })
  expect(await call("POST /tenants/acme/subjects/new/versions", avro("New"))).toMatchObject({ id: 100_008 })
  expect(await codeOf("GET /schemas/ids/100007")).toBe(40403)
})

it("gives users their rights per subject, and a bound subject only to those who may alter it", async () => {
  await admin("PUT", "tenants/shop", {})
  await admin("PUT", "users/ann?tenant=shop", { password: "a password" })
  const rule = (body: object) => admin("POST", "acl/rules?tenant=shop", body)
  await rule({ effect: "allow", action: "all", filter: "$schemas/own-", prefix: true })
  await rule({ effect: "allow", action: "subscribe", filter: "$schemas/shared" })
  await rule({ effect: "deny", action: "all", filter: "$schemas/#" })
  const versions = (subject: string) => `POST /tenants/shop/subjects/${subject}/versions`
  const secret = await call(versions("secret"), avro("Secret"))
  await call(versions("shared"), avro("Shared"))
  const ann = as("ann:a password")
  expect(await ann(versions("own-1"), avro("Own"))).toMatchObject({ version: 1 })
  expect(await ann(versions("shared"), avro("Shared"))).toMatchObject({ version: 1 })
  expect(await ann("GET /tenants/shop/subjects")).toEqual(["own-1", "shared"])
  await admin("PUT", "schema-bindings/filter/own?tenant=shop", { subject: "own-1", onInvalid: "refuse" })
  const next = avro("Own", { ...a, default: 0 })
  const forbidden: ReadonlyArray<readonly [string, object?]> = [
    [versions("shared"), avro("Shared", { ...a, default: 0 })],
    [versions("secret"), avro("Secret")],
    [versions("own-1"), next],
    [versions("own-2"), { ...avro("R"), references: [{ name: "Secret", subject: "secret", version: 1 }] }],
    [`GET /tenants/shop/schemas/ids/${secret.id}`],
    ["PUT /tenants/shop/config/own-1", { compatibility: "NONE" }],
    ["PUT /tenants/shop/config", { compatibility: "NONE" }],
    ["DELETE /tenants/shop/subjects/own-1"]
  ]
  for (const [line, body] of forbidden) expect(await codeOf(line, body, ann), line).toBe(40301)
  await rule({ effect: "allow", action: "configure", operation: "alter", filter: "$schemas/own-1", position: 0 })
  expect(await ann(versions("own-1"), next)).toMatchObject({ version: 2 })

  expect(await codeOf("GET /subjects", undefined, ann)).toBe(40101)
  expect(await codeOf("GET /subjects", undefined, as(undefined, { origin: "http://example.org" }))).toBe(40301)
  await admin("PUT", "users/ann?tenant=shop", { password: "another password" })
  expect(await codeOf("GET /tenants/shop/subjects", undefined, ann)).toBe(40101)
})

it("needs the admin token where there is one, and a port that a setting names", async () => {
  const token = "a token that is long enough"
  const guarded = await startInProcess({ ...quiet, "admin.token": token })
  const taken = createServer().listen(0, "127.0.0.1")
  onTestFinished(() => guarded.stop().then(() => void taken.close()))
  await once(taken, "listening")
  const statusOf = async (headers = {}) => (await fetch(`http://127.0.0.1:${guarded.registryPort}/subjects`, { headers })).status
  expect([await statusOf(), await statusOf({ authorization: `Basic ${btoa("any:thing")}` })]).toEqual([401, 401])
  expect(await statusOf({ authorization: `Bearer ${token}` })).toBe(200)
  const port = (taken.address() as AddressInfo).port
  await expect(startInProcess({ ...quiet, "registry.http.port": port })).rejects.toThrow("registry.http.port")
})

it("serves other requests while it compiles a large schema, or compares it with many versions", async () => {
  const properties = (count: number, of: (at: number) => object) => ({
    properties: Object.fromEntries(Array.from({ length: count }, (_, at) => [`p${at}`, of(at)]))
  })
  const json = (schema: object) => ({ schemaType: "JSON", schema: JSON.stringify(schema) })
  /** On the event loop, the work would leave it idle only while requests travel. */
  const isMostlyIdle = async (line: string, body: object, answer: object) => {
    const before = performance.eventLoopUtilization()
    expect(await call(line, body)).toMatchObject(answer)
    expect(performance.eventLoopUtilization(before).utilization).toBeLessThan(0.5)
  }
  const wide = properties(6, () => properties(1000, () => ({ type: "string", maxLength: 5 })))
  await isMostlyIdle("POST /subjects/wide/versions", json(wide), { version: 1 })

  const union = (size: number) => ({
    schema: JSON.stringify(Array.from({ length: size }, (_, at) => ({ type: "fixed", name: `F${at}`, size: 1 })))
  })
  for (let size = 1000; size < 1015; size++) await call("POST /subjects/long/versions", union(size))
  await call("PUT /config/long", { compatibility: "BACKWARD_TRANSITIVE" })
  await isMostlyIdle("POST /subjects/long/versions", union(1015), { version: 16 })
})
