/**
 * Two sites with the same schemas, rules and connectors. Each test continues with the sites as the test before it has left them.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { createServer } from "node:http"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { parquetReadObjects } from "hyparquet"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { freePort } from "../../support/BrokerProcess.js"
import { Broker, caughtUp } from "../../support/MirrorSites.js"
import { type Fields, RawKafkaClient } from "../RawKafkaClient.js"

const range = (from: number, until: number) => Array.from({ length: until - from }, (_, at) => `plant/${from + at}`)
const eventually = <A>(read: () => A) => expect.poll(read, { timeout: 30_000, interval: 200 })

describe("a second site", { timeout: 90_000 }, () => {
  const lake = mkdtempSync(join(tmpdir(), "effectmq-lake-"))
  const received: Record<string, Array<string>> = { "/shared": [], "/own": [], "/only-a": [], "/only-b": [] }
  const server = createServer(async (request, response) => {
    received[request.url ?? ""].push(String(Buffer.concat(await request.toArray())))
    response.end()
  })
  let a: Broker
  let b: Broker
  let ports: ReadonlyArray<number>

  beforeAll(async () => {
    ports = [await freePort(), await freePort(), await freePort()]
    await new Promise<void>((resolve) => server.listen(ports[2], "127.0.0.1", resolve))
    ;[a, b] = await Promise.all(
      [0, 1].map((at) => Broker.start({ "registry.http.port": ports[at], "auth.allowAnonymous": true }))
    )
    await a.admin("PUT", "users/only-at-a", { password: "secret" })
    for (const site of [a, b]) await site.admin("PUT", "users/copier", { password: "secret", superuser: true })
  }, 60_000)
  afterAll(async () => {
    await Promise.all([a.remove(), b.remove()])
    server.close()
    rmSync(lake, { recursive: true })
  })

  const follow = (site: Broker, source: Broker) =>
    site.admin("PUT", "mirrors/other", {
      brokers: [source.address],
      topics: ["*"],
      sasl: { mechanism: "PLAIN", username: "copier", password: "secret" }
    })
  const registry = async (site: Broker, path: string, name?: string): Promise<Fields> => {
    const body = JSON.stringify({ schema: JSON.stringify({ type: "record", name, fields: [] }) })
    const request = name === undefined ? {} : { method: "POST", headers: { "content-type": "application/json" }, body }
    return (await fetch(`http://127.0.0.1:${ports[site === a ? 0 : 1]}${path}`, request)).json()
  }
  const define = async (site: Broker) => {
    const hook = (path: string) => ({ type: "webhook", url: `http://127.0.0.1:${ports[2]}${path}`, body: "${key}" })
    const whole = { topic: "orders", start: "earliest" }
    await site.admin("PUT", "connectors/lake", { type: "parquet", folder: lake, flushSeconds: 1, ...whole })
    await site.admin("PUT", "connectors/shared", { ...hook("/shared"), topic: "orders" })
    await site.admin("PUT", "connectors/export", { ...hook(site === a ? "/only-a" : "/only-b"), ...whole })
    await site.admin("PUT", "connectors/own", hook("/own"))
    await site.admin("PUT", "rules/stored", {
      sql: 'SELECT offset FROM "$topics/orders"',
      actions: [{ to: "topic", topic: "copies" }]
    })
    await site.admin("PUT", "connectors/rows", { type: "parquet", folder: join(lake, "rows"), isPaused: true })
    await site.admin("PUT", "rules/rows", {
      sql: 'SELECT offset FROM "$topics/orders"',
      actions: [{ to: "connector", connector: "rows" }],
      isPaused: true
    })
    await site.admin("PUT", "rules/live", {
      sql: 'SELECT topic FROM "plant/#"',
      actions: [{ to: "connector", connector: "own" }]
    })
  }
  const offsetsInLake = async () => {
    const names = readdirSync(lake, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".parquet"))
    const rows = await Promise.all(
      names.map((name) => parquetReadObjects({ file: new Uint8Array(readFileSync(join(lake, name))).buffer }))
    )
    return rows
      .flat()
      .map((row) => Number(row["_offset"]))
      .sort((left, right) => left - right)
  }
  const expectEachOnce = async (site: Broker, count: number) => {
    await eventually(offsetsInLake).toEqual([...Array(count).keys()])
    for (const path of ["/shared", "/own"]) await eventually(() => received[path]).toEqual(range(0, count))
    await eventually(() => site.offset("copies", 0, -1)).toBe(count)
  }
  /** Asks the first site without a login. */
  const ask = async (path: string) => {
    const client = await RawKafkaClient.open(a.port)
    const resources = [{ resourceType: 2, resourceName: "__effectmq_site", configurationKeys: [path] }]
    const { results } = await client.call("DescribeConfigs", 4, { resources }).finally(() => client.socket.destroy())
    return JSON.parse(atob(results[0].configs[0].value))
  }

  it("keeps no sent records for a client that may not read the connector's own topic", async () => {
    await a.createTopic("orders", 1, { "effectmq.mqtt.filter": "plant/#" })
    await registry(a, "/subjects/orders%2F%C3%A4+x/versions", "Order")
    await define(a)
    await a.produce("orders", 0, range(0, 5))
    await eventually(() => received["/own"]).toEqual(range(0, 5))
    expect(new Set((await ask("/jobs")).map(({ topic }: Fields) => topic))).toEqual(new Set(["", "orders"]))
    await a.produce("orders", 0, range(5, 10))
    await expectEachOnce(a, 10)
    await eventually(() => a.admin("GET", "topics/connector.own/partitions")).toMatchObject([{ startOffset: 10 }])
  })

  it("has the schemas, and runs only the connectors whose target is its own", async () => {
    await follow(b, a)
    for (const topic of ["orders", "copies"]) await caughtUp(a, b, topic)
    await b.shows("other", /"name":"connector.own"/)
    await expect(b.offset("connector.own", 0, -1)).rejects.toThrow("error 29")
    await b.shows("other", /connector lake, which reads orders, is not defined here/)
    await define(b)
    await a.produce("orders", 0, range(10, 20))
    await eventually(() => received["/only-b"]).toEqual(range(0, 20))
    await expectEachOnce(b, 20)
    expect((await b.admin("GET", "connectors/lake")).status).toMatchObject({ waitsForMirror: "other", sent: 0 })
    await eventually(() => registry(b, "/schemas/ids/1")).toEqual(await registry(a, "/schemas/ids/1"))
    expect((await registry(b, "/subjects/early/versions", "Early")).id).toBe(10_002)
  })

  it("tells a client nothing about the subjects and topics that it may not read", async () => {
    expect(await ask("/sources/copies/0/0/20")).not.toEqual([])
    expect(await ask("/sources/copies/0/x")).toEqual([])
    await a.admin("PUT", "acl/rules/closed", { effect: "deny", who: {}, action: "subscribe", filter: "#" })
    expect(await ask("/sources/copies/0/0/20")).toEqual([])
    expect(await ask("/registry/subjects?deleted=true")).toEqual([])
    expect(await ask("/registry/subjects/orders%2F%C3%A4%2Bx/versions/1")).toBeNull()
    expect(await ask("/jobs")).toEqual([{ id: expect.any(String), topic: "", positions: [], outputs: [], mayRepeat: true }])
  })

  it("is not promoted or deleted by a script while that would open rights", async () => {
    const refusal = await b.api("POST", "mirrors/other/promote")
    expect(refusal).toMatchObject({ status: 409, body: { message: expect.stringContaining("denials that only the source has") } })
    await a.admin("DELETE", "acl/rules/closed")
    await a.admin("PUT", "acl/default", { effect: "deny" })
    // New options make the mirror read the source's rights again.
    const { options } = await b.admin("GET", "mirrors/other")
    await b.admin("PUT", "mirrors/other", { ...options, sasl: { ...options.sasl, password: "secret" }, copiesAcls: true })
    await b.shows("other", /acl default deny","opensRights":true/)
    expect((await b.api("POST", "mirrors/other/promote")).body.message).toContain("acl default deny")
    expect(await b.process.command("mirror", "delete", "other")).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/--yes.*will be missing.*OPEN RIGHTS/s)
    })
    await a.admin("PUT", "acl/default", { effect: null })
  })

  it("continues after a promotion where the source's jobs are, even if those resume later", async () => {
    for (const job of ["connectors/lake", "connectors/shared", "rules/stored"]) await a.admin("POST", `${job}/pause`)
    await a.produce("orders", 0, range(20, 30))
    await eventually(() => received["/own"].length).toBe(30)
    const { differences } = await b.admin("POST", "mirrors/other/promote")
    expect(differences).toContainEqual({ area: "users", text: expect.stringContaining("only-at-a") })
    expect(JSON.stringify(differences).match(/rule \w+(?= can give .{30,40} twice)/g)).toEqual(["rule rows"])
    await b.admin("DELETE", "mirrors/other")
    await b.produce("orders", 0, range(30, 40))
    await expectEachOnce(b, 40)
    await a.admin("POST", "connectors/lake/resume")
    await eventually(async () => (await a.admin("GET", "connectors/lake")).status.lag).toBe(0)
    await expectEachOnce(b, 40)
  })

  it("hands the jobs back at a failover, and gives out no schema id that the lost site may have used", async () => {
    await follow(a, b)
    await b.produce("orders", 0, range(40, 50))
    await expectEachOnce(a, 50)
    for (const job of ["connectors/shared", "rules/stored"]) await a.admin("POST", `${job}/resume`)
    await eventually(async () => (await b.admin("GET", "rules/stored")).status.lag).toBe(0)
    const ownEndAt = async (site: Broker) => (await site.admin("GET", "topics/connector.own/partitions"))[0].endOffset
    await eventually(() => ownEndAt(a)).toBe(await ownEndAt(b))
    // The status names a new connector once the positions have been copied again. Rules on MQTT filters need two such rounds.
    for (const name of ["late", "last"]) {
      await b.admin("PUT", `connectors/${name}`, { type: "parquet", folder: join(lake, name), topic: "orders", isPaused: true })
      await a.shows("other", new RegExp(`connector ${name}`))
    }
    await caughtUp(b, a, "orders")
    await b.process.kill9()
    await a.admin("POST", "mirrors/other/failover")
    await a.produce("orders", 0, range(50, 60))
    await expectEachOnce(a, 60)
    expect((await registry(a, "/subjects/late/versions", "Late")).id).toBeGreaterThan(20_002)
  })
})
