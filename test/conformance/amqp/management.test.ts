/**
 * RabbitMQ's management HTTP API: its codes, logins and rights, and the listener.
 */
import { createServer } from "node:net"
import { connect } from "amqplib"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { isFull } from "../../support/Full.js"
import { type ManagementClient, managementClient, managementPort } from "../../support/ManagementClient.js"
import { until } from "../../support/Until.js"
import { managementRequests } from "./ManagementRequests.js"

const token = "a token of the management tests"
const all = { configure: ".*", write: ".*", read: ".*" }
const message = (key: string, more = {}) => ({ routing_key: key, payload: "m", payload_encoding: "string", ...more })
const peek = { count: 9, ackmode: "ack_requeue_true", encoding: "auto" }

const obeyAll = async (clients: ReadonlyArray<ManagementClient>) => {
  const wrong: Array<string> = []
  for (const [at, [status, method, path, body]] of managementRequests.entries()) {
    const answer = await (clients[at % clients.length] as ManagementClient)(method, path, body)
    if (answer.status !== status) wrong.push(`${method} ${path}: ${answer.status} ${JSON.stringify(answer.body)}`)
  }
  expect(wrong).toEqual([])
}

describe("the management API", () => {
  let broker: BrokerProcess
  let port: number
  let admin: ManagementClient
  beforeAll(async () => {
    broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "admin.token": token } })
    port = await managementPort(broker, token)
    admin = managementClient(port, `anybody:${token}`)
    const cheapHashes = { method: "PUT", headers: { authorization: `Bearer ${token}` }, body: JSON.stringify({ hashCost: 4 }) }
    expect((await fetch(`${broker.adminUrl}/api/v1/password-policy`, cheapHashes)).status).toBe(200)
  })
  afterAll(() => broker?.remove())

  const userWith = async (name: string, tags: string, permission?: object) => {
    expect((await admin("PUT", `users/${name}`, { password: "secret", tags })).status).toBe(201)
    if (permission !== undefined) expect((await admin("PUT", `permissions/%2F/${name}`, permission)).status).toBe(201)
    return managementClient(port, `${name}:secret`)
  }

  it("answers with RabbitMQ's codes", () => obeyAll([admin]))

  it("reports the memory of a node by part", async () => {
    const [{ name }] = (await admin("GET", "nodes")).body
    const { memory } = (await admin("GET", `nodes/${name}/memory`)).body
    expect(Math.min(memory.total.rss, memory.metadata_store, memory.binary, memory.other_system)).toBeGreaterThan(0)
    expect((await admin("GET", "nodes/unknown/memory")).status).toBe(404)
  })

  it("holds logins and roles, and audits who changed something", async () => {
    const [viewer, roleless, boss] = [
      await userWith("v", "monitoring"),
      await userWith("m", "impersonator"),
      await userWith("b", "administrator")
    ]
    expect((await managementClient(port)("GET", "overview")).status).toBe(401)
    expect((await managementClient(port, "v:wrong")("GET", "overview")).status).toBe(401)
    await admin("PUT", "users/open", { tags: "administrator" })
    expect((await managementClient(port, "open:")("GET", "overview")).status).toBeGreaterThanOrEqual(400)
    expect((await roleless("GET", "overview")).status).toBe(401)
    expect((await viewer("GET", "whoami")).body).toEqual({ name: "v", tags: ["monitoring"] })
    for (const [method, path, body] of [
      ["PUT", "queues/%2F/q", {}],
      ["PUT", "users/v", { tags: "administrator" }],
      ["GET", "definitions", undefined],
      ["DELETE", "vhosts/a%2Fb", undefined],
      ["POST", "exchanges/%2F/amq.default/publish", message("q")]
    ] as const) {
      expect((await viewer(method, path, body)).status, path).toBe(401)
    }
    expect((await managementClient(port, "b:secret", { origin: "http://example.test" })("PUT", "queues/%2F/q", {})).status).toBe(
      401
    )
    expect((await boss("PUT", "queues/%2F/audited", {})).status).toBe(201)
    const changes = await fetch(`${broker.adminUrl}/api/v1/changes`, { headers: { authorization: `Bearer ${token}` } })
    expect(await changes.json()).toContainEqual(expect.objectContaining({ by: "admin API, user b", target: "audited" }))
    await admin("PUT", "users/v", { password: "another", tags: "monitoring" })
    expect((await viewer("GET", "whoami")).status).toBe(401)
  })

  it("publishes and gets only with the rights to the exchange, the topic and the queue", async () => {
    const user = await userWith("o", "administrator", { configure: "", write: "^amq\\.topic$", read: "^open" })
    await admin("PUT", "topic-permissions/%2F/o", { exchange: "amq.topic", write: "^a\\.", read: ".*" })
    for (const name of ["open", "shut"]) await admin("PUT", `queues/%2F/${name}`, {})
    await admin("POST", "bindings/%2F/e/amq.topic/q/open", { routing_key: "#" })
    const publish = async (exchange: string, body: object) => (await user("POST", `exchanges/${exchange}/publish`, body)).status
    expect(await publish("%2F/amq.topic", message("a.b"))).toBe(200)
    expect(await publish("%2F/amq.topic", message("b.b"))).toBe(400)
    expect(await publish("%2F/amq.topic", message("a.b", { properties: { headers: { CC: ["b.b"] } } }))).toBe(400)
    expect(await publish("%2F/amq.topic", message("a.b", { properties: { user_id: "b" } }))).toBe(400)
    expect(await publish("%2F/amq.default", message("shut"))).toBe(400)
    await admin("PUT", "vhosts/other")
    expect(await publish("other/amq.topic", message("a.b"))).toBe(400)
    expect((await user("POST", "queues/%2F/open/get", peek)).body).toMatchObject([{ routing_key: "a.b" }])
    expect((await user("POST", "queues/%2F/shut/get", peek)).body.reason).toMatch(/read access .* refused/)
  })

  it("publishes a text that would exceed the limit in Base64", async () => {
    const payload = "ä".repeat(5 * 1024 * 1024)
    await admin("PUT", "queues/%2F/long", {})
    expect((await admin("POST", "exchanges/%2F/amq.default/publish", message("long", { payload }))).body).toEqual({
      routed: true
    })
    const { body } = await admin("POST", "queues/%2F/long/get", { ...peek, truncate: 4 })
    expect(body).toMatchObject([{ payload: "ää", payload_bytes: 2 * payload.length }])
    await admin("DELETE", "queues/%2F/long")
  })

  it("lets an operator route only what it may read, to where it may write", async () => {
    const user = await userWith("r", "effectmq-operator", { configure: "", write: "^mine", read: "^mine" })
    for (const name of ["mine", "theirs"])
      for (const kind of ["queues", "exchanges"]) await admin("PUT", `${kind}/%2F/${name}`, {})
    const toMine = { "dead-letter-exchange": "mine" }
    for (const [status, method, path, body] of [
      [401, "POST", "bindings/%2F/e/theirs/q/mine", {}],
      [401, "POST", "bindings/%2F/e/theirs/e/mine", {}],
      [401, "POST", "bindings/%2F/e/mine/q/theirs", {}],
      [201, "POST", "bindings/%2F/e/mine/q/mine", {}],
      [401, "PUT", "queues/%2F/theirs2", { arguments: { "x-dead-letter-exchange": "mine" } }],
      [201, "PUT", "queues/%2F/mine2", { arguments: { "x-dead-letter-exchange": "mine" } }],
      [401, "PUT", "exchanges/%2F/theirs2", { arguments: { "alternate-exchange": "mine" } }],
      [401, "PUT", "policies/%2F/r", { pattern: "^theirs", definition: toMine }],
      [401, "PUT", "policies/%2F/r", { pattern: "^theirs", definition: { "max-length": 9 } }],
      [201, "PUT", "policies/%2F/r", { pattern: "^mine2$", definition: { "max-length": 9 } }]
    ] as const) {
      expect((await user(method, path, body)).status, path).toBe(status)
    }
  })

  it("suspends an operator's binding of amq.topic while it lacks the right, also after an import of the export", async () => {
    // An earlier test has bound it with `#`.
    await admin("DELETE", "queues/%2F/open")
    const user = await userWith("binder", "effectmq-operator", all)
    await admin("PUT", "queues/%2F/wages", { durable: true })
    expect((await user("POST", "bindings/%2F/e/amq.topic/q/wages", { routing_key: "wages.#" })).status).toBe(201)
    const isRouted = async () => (await admin("POST", "exchanges/%2F/amq.topic/publish", message("wages.a"))).body.routed
    expect(await isRouted()).toBe(true)
    const denial = await fetch(`${broker.adminUrl}/api/v1/acl/rules`, {
      method: "POST",
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
      body: JSON.stringify({ effect: "deny", action: "subscribe", filter: "wages/#", who: { user: "binder" }, position: 0 })
    })
    expect([denial.status, await isRouted()]).toEqual([201, false])
    const { bindings } = (await admin("GET", "definitions/%2F")).body
    expect((await user("POST", "definitions/%2F", { bindings })).status).toBe(401)
    expect((await admin("POST", "definitions/%2F", { bindings })).status).toBe(204)
    expect(await isRouted()).toBe(false)
    await admin("POST", "bindings/%2F/e/amq.topic/q/wages", { routing_key: "wages.#" })
    expect(await isRouted()).toBe(true)
  })

  it("deletes a virtual host's own users with it", async () => {
    await admin("PUT", "vhosts/plant")
    await fetch(`${broker.adminUrl}/api/v1/users/device?tenant=plant`, {
      method: "PUT",
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
      body: JSON.stringify({ password: "a secret of the device" })
    })
    expect((await admin("GET", "users/device")).status).toBe(200)
    expect((await admin("DELETE", "vhosts/plant")).status).toBe(204)
    expect((await admin("GET", "users/device")).status).toBe(404)
  })

  it("deletes a virtual host with the messages of its queues", async () => {
    for (let round = 0; round < 2; round++) {
      await admin("PUT", "vhosts/yard")
      for (const type of ["classic", "quorum", "stream"]) {
        await admin("PUT", `queues/yard/${type}`, { durable: true, arguments: { "x-queue-type": type } })
        await admin("POST", "exchanges/yard/amq.default/publish", message(type, { properties: { delivery_mode: 2 } }))
        expect((await admin("GET", `queues/yard/${type}`)).body.messages).toBe(1)
      }
      expect((await admin("DELETE", "vhosts/yard")).status).toBe(204)
    }
  })

  it("deletes nothing of a virtual host in which a stream reads a topic that is not its own", async () => {
    await admin("PUT", "vhosts/mill")
    const topic = (method: string) =>
      fetch(`${broker.adminUrl}/api/v1/topics/orders?tenant=mill`, {
        method,
        headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
        body: "{}"
      })
    expect((await topic("PUT")).status).toBe(201)
    for (const name of ["orders", "own"])
      expect((await admin("PUT", `queues/mill/${name}`, { durable: true, arguments: { "x-queue-type": "stream" } })).status).toBe(
        201
      )
    expect((await admin("DELETE", "vhosts/mill")).status).toBe(400)
    expect((await admin("GET", "queues/mill")).body).toHaveLength(2)
    await topic("DELETE")
    expect((await admin("DELETE", "vhosts/mill")).status).toBe(204)
  })

  it("keeps the order when it gets, and shows rates, channels and consumers", async () => {
    await userWith("c", "", all)
    const connection = await connect(`amqp://c:secret@127.0.0.1:${broker.amqpPort}`)
    const closed = new Promise((resolve) => connection.on("close", resolve).on("error", () => {}))
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue("order")
    await admin("GET", "queues/%2F/order")
    for (const payload of "abc") channel.sendToQueue("order", Buffer.from(payload))
    await channel.waitForConfirms()
    expect((await admin("POST", "queues/%2F/order/get", { ...peek, count: 2 })).body).toHaveLength(2)
    let got = ""
    await channel.prefetch(5)
    await channel.consume(
      "order",
      (one) => {
        got += one?.content
      },
      { consumerTag: "t" }
    )
    await until(() => got.length === 3, "all are delivered")
    expect(got).toBe("abc")
    const queue = (await admin("GET", "queues/%2F/order")).body
    expect(queue).toMatchObject({
      messages_unacknowledged: 3,
      message_stats: { publish: 3, deliver_get: 5 },
      consumer_details: [{ consumer_tag: "t", prefetch_count: 5 }]
    })
    expect(queue.message_stats.publish_details.rate).toBeGreaterThan(0)
    expect((await admin("GET", "channels")).body).toMatchObject([{ confirm: true, messages_unacknowledged: 3, user: "c" }])
    const [{ name }] = (await admin("GET", "connections")).body
    expect((await admin("DELETE", `connections/${encodeURIComponent(name)}`)).status).toBe(204)
    await closed
  })

  it("cuts a page of queues as it would cut the whole list", async () => {
    for (const [vhost, names] of Object.entries({ p1: ["c", "Ab", "b", "ab"], p2: [], p3: ["zb", "a", "bb"] })) {
      await admin("PUT", `vhosts/${vhost}`, {})
      for (const name of names) await admin("PUT", `queues/${vhost}/${name}`, {})
    }
    for (const path of ["queues", "queues/p1"]) {
      for (const order of ["", "&sort_reverse=true", "&sort=name&sort_reverse=true"]) {
        const list = `${path}?columns=name,vhost,messages${order}`
        const whole: Array<{ name: string }> = (await admin("GET", list)).body
        for (const [filter, pattern] of [
          ["", /./],
          ["&name=B", /b/i],
          ["&name=%5Ea&use_regex=true", /^a/i]
        ] as const) {
          const found = whole.filter(({ name }) => pattern.test(name))
          for (let at = 0; at < found.length; at += 3) {
            const { body } = await admin("GET", `${list}${filter}&page_size=3&page=${at / 3 + 1}`)
            const expected = { items: found.slice(at, at + 3), filtered_count: found.length, total_count: whole.length }
            expect(body, list + filter).toMatchObject(expected)
          }
        }
      }
    }
    for (const vhost of ["p1", "p2", "p3"]) expect((await admin("DELETE", `vhosts/${vhost}`)).status).toBe(204)
  })

  it("imports its own export, with passwords and tags", async () => {
    const user = await userWith("e", "monitoring", { ...all, read: "^e" })
    await admin("PUT", "queues/%2F/exported", {})
    const before = (await admin("GET", "definitions")).body
    for (const path of ["users/e", "queues/%2F/exported"]) expect((await admin("DELETE", path)).status).toBe(204)
    expect(await admin("POST", "definitions", before)).toMatchObject({ status: 204 })
    expect((await user("GET", "permissions/%2F/e")).body).toMatchObject({ read: "^e" })
    expect((await admin("GET", "definitions")).body.queues).toEqual(before.queues)
  })

  it("pages through more queues than one call of the admin API lists", async () => {
    await admin("PUT", "vhosts/many")
    const queues = Array.from({ length: 1001 }, (_, at) => ({ name: `q&${at}`, durable: false }))
    expect((await admin("POST", "definitions/many", { queues })).status).toBe(204)
    expect((await admin("GET", "queues/many")).body.map(({ name }: { name: string }) => name)).toEqual(
      queues.map(({ name }) => name).sort()
    )
    for (const query of [`columns=${"a,".repeat(100)}`, `sort=${"a.".repeat(3000)}`])
      expect((await admin("GET", `queues/many?${query}`)).status).toBe(400)
  })

  // The last one: it shuts this address out.
  it("counts guesses at the admin token that the sign-in does not look at", async () => {
    // As JSON, this name is more than a sign-in may have.
    const guess = async (password: string) =>
      (await managementClient(port, `${"\x01".repeat(180_000)}:${password}`)("GET", "whoami")).status
    for (const password of "12345") await guess(password)
    expect([await guess("6"), await guess(token)]).toEqual([429, 429])
  })
})

it("gives way on its usual port, and not on one that is set", async () => {
  const port = await freePort()
  // Where another program has the usual port, that does as well.
  const holders = [15_672, port].map((one) =>
    createServer()
      .on("error", () => {})
      .listen(one, "127.0.0.1")
  )
  const broker = await BrokerProcess.prepare({ settings: { "amqp.tcp.port": 0, "kafka.tcp.enabled": false } })
  try {
    // The broker of another suite may have had the port, and let go of it meanwhile.
    const warns = async () => {
      if (!holders[0].listening) holders[0].listen(15_672, "127.0.0.1")
      await broker.start()
      await broker.stop()
      return /RabbitMQ's HTTP API cannot listen.*starts without it/.test(broker.output)
    }
    await until(warns, "the warning")
    await expect(broker.start({ "amqp.http.port": port })).rejects.toThrow(/amqp\.http\.port/)
  } finally {
    for (const holder of holders) holder.close()
    await broker.remove()
  }
})

describe("long lists of the management API", () => {
  it("are sent in chunks, whole and in order, from whichever node has their virtual host", { timeout: 120_000 }, async () => {
    const cluster = await ClusterProcesses.start({ nodes: isFull ? 3 : 1, hasAllProtocols: true })
    try {
      const ports = await Promise.all(cluster.nodeIds.map((id) => managementPort(cluster.node(id))))
      const queues = Array.from({ length: 150 }, (_, at) => ({ name: `q-${1000 + at}`, durable: true }))
      const keys = Array.from({ length: 6000 }, (_, at) => `key.${at}`)
      const bindings = keys.map((key) => ({
        source: "events",
        destination: "q-1149",
        destination_type: "queue",
        routing_key: key
      }))
      const file = { queues, exchanges: [{ name: "events", type: "topic", durable: true }], bindings }
      expect((await managementClient(ports[0] as number)("POST", "definitions/%2F", file)).status).toBe(204)
      const names = queues.map(({ name }) => name)
      const keysOf = (listed: typeof bindings) => listed.map((one) => one.routing_key)
      for (const port of ports) {
        const read = async (path: string) => (await managementClient(port)("GET", path)).body
        const response = await fetch(`http://127.0.0.1:${port}/api/bindings`)
        expect(response.headers.get("transfer-encoding")).toBe("chunked")
        expect(keysOf((await response.json()) as typeof bindings)).toEqual([...names, ...keys])
        expect(keysOf(await read("bindings?sort_reverse=true"))).toEqual([...names, ...keys].reverse())
        expect(await read("queues?columns=name")).toEqual(names.map((name) => ({ name })))
        expect(await read("definitions")).toMatchObject(file)
        expect(keysOf((await read("definitions?columns=bindings.routing_key")).bindings)).toEqual(keys)
      }
    } finally {
      await cluster.remove()
    }
  })
})

describe.runIf(isFull)("the management API of several processes", { timeout: 200_000 }, () => {
  it("answers the same on each node of a cluster, and finds the connections of all", async () => {
    const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
    try {
      const clients = await Promise.all(
        cluster.nodeIds.map(async (id) => managementClient(await managementPort(cluster.node(id))))
      )
      await obeyAll(clients)
      await clients[0]?.("PUT", "users/c", { password: "secret" })
      for (const client of clients) expect((await client("GET", "users/c")).status).toBe(200)
      // All nodes change the permissions of one user, and the labels of one virtual host, at the same time.
      const exchanges = ["a", "b", "c", "d", "e", "f"]
      await Promise.all([
        ...exchanges.map((exchange, at) =>
          clients[at % clients.length]?.("PUT", "topic-permissions/%2F/c", { exchange, write: exchange, read: "" })
        ),
        clients[0]?.("PUT", "permissions/%2F/c", all),
        clients[1]?.("PUT", "vhosts/%2F", { description: "described" }),
        clients[2]?.("PUT", "vhosts/%2F", { tags: "tagged" })
      ])
      const topics: Array<{ exchange: string; write: string }> = (await clients[0]?.("GET", "topic-permissions/%2F/c"))?.body
      expect(topics.map(({ exchange, write }) => exchange + write).sort()).toEqual(exchanges.map((name) => name + name))
      expect((await clients[0]?.("GET", "permissions/%2F/c"))?.body).toMatchObject(all)
      expect((await clients[0]?.("GET", "vhosts/%2F"))?.body).toMatchObject({ description: "described", tags: ["tagged"] })
      const connections = await Promise.all(
        cluster.nodeIds.map((id) => connect(`amqp://c:secret@127.0.0.1:${cluster.node(id).amqpPort}`))
      )
      const reasons: Array<string> = []
      for (const connection of connections) connection.on("error", () => {}).on("close", (error) => reasons.push(String(error)))
      for (const [at, client] of clients.entries()) {
        expect((await client("GET", "nodes")).body).toMatchObject(clients.map(() => ({ running: true, mem_alarm: false })))
        await until(async () => (await client("GET", "connections")).body.length === 3 - at, "the connections that are left")
        const [{ name }] = (await client("GET", "connections")).body
        // One node closes the connections of all nodes. The reason is UTF-8, and longer than a reply text can be.
        const reason = Buffer.from(`Wartung für ${"ü".repeat(200)}`).toString("latin1")
        const closer = managementClient(await managementPort(cluster.node(1)), undefined, { "x-reason": reason })
        expect((await closer("DELETE", `connections/${encodeURIComponent(name)}`)).status).toBe(204)
      }
      await until(() => reasons.length === 3, "all connections are closed")
      for (const reason of reasons) expect(reason).toContain("CONNECTION_FORCED - Wartung für üü")
    } finally {
      await cluster.remove()
    }
  })

  it("is served by the first process of a node", async () => {
    const port = await freePort()
    const broker = await BrokerProcess.start({
      hasAllProtocols: true,
      settings: { "amqp.http.port": port },
      startArguments: ["--processes", "2"]
    })
    try {
      expect((await managementClient(port)("PUT", "queues/%2F/q", {})).status).toBe(201)
      expect((await managementClient(port)("GET", "queues")).body).toMatchObject([{ name: "q" }])
    } finally {
      await broker.stop()
      await broker.remove()
    }
  })
})
