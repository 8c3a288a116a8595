/**
 * What the operators of RabbitMQ rely on beside queues: limits, tags, shovels, events, metrics and health checks.
 */
import { createHash } from "node:crypto"
import { type ChannelModel, type ConsumeMessage, connect } from "amqplib"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { type Certificates, makeCertificates } from "../../support/Certificates.js"
import { type ManagementClient, managementClient } from "../../support/ManagementClient.js"
import { until } from "../../support/Until.js"
import { Wire } from "../amqp10/Wire.js"
import { isGuest, isStandIn, startInProcess } from "../broker.js"

const token = "a token of the operators' tests"
const all = { configure: ".*", write: ".*", read: ".*" }
const peek = { count: 9, ackmode: "ack_requeue_true", encoding: "auto" }
const message = (key: string) => ({ routing_key: key, payload: "m", payload_encoding: "string" })

describe.skipIf(isStandIn || isGuest)("RabbitMQ's operators", () => {
  let broker: Awaited<ReturnType<typeof startInProcess>>
  let ports: Readonly<Record<string, number>>
  let certificates: Certificates
  let admin: ManagementClient

  const native = (method: string, path: string, body?: unknown) =>
    managementClient(broker.adminPort, "", { authorization: `Bearer ${token}` })(method, `v1/${path}`, body)

  /** Each request must succeed. */
  const set = async (...requests: ReadonlyArray<readonly [path: string, body?: unknown]>) => {
    for (const [path, body = {}] of requests) {
      const { body: answer, status } = await admin("PUT", path, body)
      expect(status, `${path}: ${JSON.stringify(answer)}`).toBeLessThan(300)
    }
  }

  const addUser = (name: string, vhost: string, tags = "", permission = all) =>
    set([`vhosts/${vhost}`], [`users/${name}`, { password: "secret", tags }], [`permissions/${vhost}/${name}`, permission])

  const open = async (user: string, vhost: string): Promise<ChannelModel> => {
    const connection = await connect(`amqp://${user}:secret@127.0.0.1:${broker.amqpPort}/${vhost}`)
    onTestFinished(() => connection.close().catch(() => {}))
    return connection.on("error", () => {})
  }

  beforeAll(async () => {
    certificates = makeCertificates()
    const { certFile, keyFile } = certificates
    broker = await startInProcess({
      "admin.token": token,
      "kafka.tcp.enabled": false,
      "amqp.events.enabled": true,
      "amqp.prometheus.enabled": true,
      "amqp.prometheus.perObject": "on-request",
      "amqp.tls.certFile": certFile,
      "amqp.tls.keyFile": keyFile,
      ...Object.fromEntries(["tcp", "tls", "http", "prometheus"].map((name) => [`amqp.${name}.port`, 0]))
    })
    const { listeners } = (await native("GET", "status")).body as { listeners: Array<{ name: string; port: number }> }
    ports = Object.fromEntries(listeners.map(({ name, port }) => [name, port]))
    admin = managementClient(ports["amqp.http"], `anybody:${token}`)
    expect((await native("PUT", "password-policy", { hashCost: 4 })).status).toBe(200)
  })
  afterAll(async () => {
    await broker?.stop()
    certificates?.remove()
  })

  it("NServiceBus finds the version, the flag and the delivery limit, and lifts that by a policy", async () => {
    await addUser("bus", "bus", "policymaker")
    const bus = managementClient(ports["amqp.http"], "bus:secret")
    expect((await bus("GET", "overview")).body).toMatchObject({ rabbitmq_version: "4.2.5", disable_stats: false })
    expect((await bus("GET", "feature-flags")).body).toContainEqual(
      expect.objectContaining({ name: "stream_queue", state: "enabled" })
    )
    await bus("PUT", "queues/bus/sales", { durable: true, arguments: { "x-queue-type": "quorum" } })
    expect((await bus("GET", "queues/bus/sales")).body).toMatchObject({ delivery_limit: 20, effective_policy_definition: {} })
    for (const [limit, shown] of [
      [100_000, 100_000],
      [-1, "unlimited"]
    ]) {
      const policy = { pattern: "^sales$", "apply-to": "quorum_queues", definition: { "delivery-limit": limit }, priority: 0 }
      expect((await bus("PUT", "policies/bus/nsb.sales.delivery-limit", policy)).status).toBeLessThan(300)
      expect((await bus("GET", "queues/bus/sales")).body.delivery_limit).toBe(shown)
    }
  })

  it("setting the password that a user has leaves its connections, and another one ends them", async () => {
    await addUser("steady", "steady")
    const connection = await open("steady", "steady")
    const hashes = async () =>
      (await admin("GET", "definitions")).body.users.find(({ name }: { name: string }) => name === "steady")
    const before = await hashes()
    await set(["users/steady", { password: "secret", tags: "" }], ["users/steady", before])
    await native("PUT", "users/steady?tenant=steady", { password: "secret" })
    const file = { users: [{ name: "steady", password: "secret" }], permissions: [{ user: "steady", vhost: "steady", ...all }] }
    expect((await admin("POST", "definitions", file)).status).toBe(204)
    expect(await hashes()).toEqual(before)
    await connection.createChannel()
    const closed = new Promise((resolve) => connection.on("close", resolve))
    await set(["users/steady", { password: "another", tags: "" }])
    expect(await closed).toMatchObject({ code: 530 })
  })

  it("max-queues holds against concurrent declarations, and existing queues can still be declared", async () => {
    await addUser("few", "few")
    await set(["vhost-limits/few/max-queues", { value: 3 }])
    const statuses = await Promise.all(
      Array.from({ length: 8 }, async (_, at) => (await admin("PUT", `queues/few/q${at}`, { durable: at < 6 })).status)
    )
    expect(statuses.filter((status) => status === 201)).toHaveLength(3)
    const [{ durable, name }] = (await admin("GET", "queues/few")).body
    const connection = await open("few", "few")
    const channel = (await connection.createChannel()).on("error", () => {})
    await channel.assertQueue(name, { durable })
    await expect(channel.assertQueue("", { exclusive: true })).rejects.toThrow(/406.*queue limit in vhost 'few' \(3\) is reached/)
    await admin("DELETE", `queues/few/${name}`)
    await (await connection.createChannel()).assertQueue("room")
  })

  it("a user's limits count its connections and channels of both versions", async () => {
    await addUser("limited", "limited")
    await set(["user-limits/limited/max-connections", { value: 2 }], ["user-limits/limited/max-channels", { value: 2 }])
    const options = { login: "limited:secret", open: { hostname: "vhost:limited" } }
    const [first, wire] = [await open("limited", "limited"), await Wire.open(broker.amqpPort, options)]
    await expect(open("limited", "limited")).rejects.toThrow()
    await (await first.createChannel()).close()
    await first.createChannel()
    wire.send("begin", { next_outgoing_id: 0, incoming_window: 9, outgoing_window: 9 }, undefined, 1)
    expect(await wire.ending()).toBe("close amqp:not-allowed")
    await wire.close()
    const second = await open("limited", "limited")
    await second.createChannel()
    const closed = new Promise((resolve) => second.on("close", resolve))
    void second.createChannel().catch(() => {})
    expect(String(await closed)).toMatch(/530.*maximum allowed user limit of \(2\)/)
  })

  it("limits, parameters and shovels survive an export and an import", async () => {
    await addUser("saved", "saved")
    const shovel = { "src-uri": "amqp:///saved", "src-queue": "a", "dest-uri": "amqp:///saved", "dest-queue": "b" }
    await set(
      ["vhost-limits/saved/max-queues", { value: 9 }],
      ["user-limits/saved/max-channels", { value: 8 }],
      ["global-parameters/big", '{"value":{"id":1234567890123456789}}'],
      ["parameters/shovel/saved/a.to.b", { value: shovel }]
    )
    const paths = [
      "parameters/vhost-limits/saved/limits",
      "user-limits/saved",
      "global-parameters/big",
      "parameters/shovel/saved/a.to.b"
    ]
    const read = (path: string) =>
      fetch(`http://127.0.0.1:${ports["amqp.http"]}/api/${path}`, { headers: { authorization: `Bearer ${token}` } }).then(
        (answer) => answer.text()
      )
    const [before, file] = [await Promise.all(paths.map(read)), await read("definitions")]
    expect(before[2]).toContain("1234567890123456789")
    for (const path of paths)
      expect((await admin("DELETE", path.replace("user-limits/saved", "$&/max-channels"))).status).toBe(204)
    expect((await admin("POST", "definitions", file)).status).toBe(204)
    expect(await Promise.all(paths.map(read))).toEqual(before)
    await admin("DELETE", paths[3])
  })

  it("a user with the tag management may do what its client may, in its own virtual hosts", async () => {
    await addUser("dev", "team", "management", { configure: "^dev", write: "^dev|^amq\\.default$", read: "^dev" })
    await addUser("other", "team")
    await set(["queues/team/theirs"], ["exchanges/team/theirs"], ["queues/%2F/elsewhere"])
    await admin("POST", "bindings/team/e/theirs/q/theirs", {})
    const dev = managementClient(ports["amqp.http"], "dev:secret")
    const [own, foreign] = [await open("dev", "team"), await open("other", "team")]
    await (await own.createChannel()).assertQueue("dev-exclusive", { exclusive: true })
    const foreignName = (await admin("GET", "connections/username/other")).body[0].name
    const requests: ReadonlyArray<readonly [number, string, string, unknown?]> = [
      [201, "PUT", "queues/team/dev", {}],
      [201, "PUT", "exchanges/team/dev", {}],
      [201, "POST", "bindings/team/e/dev/q/dev", {}],
      [200, "POST", "exchanges/team/dev/publish", message("")],
      [200, "POST", "queues/team/dev/get", peek],
      [200, "GET", "queues/team/theirs"],
      [401, "PUT", "queues/team/new", {}],
      [401, "PUT", "queues/team/dev2", { arguments: { "x-dead-letter-exchange": "theirs" } }],
      [401, "PUT", "exchanges/team/new", {}],
      [401, "POST", "bindings/team/e/theirs/q/dev", {}],
      [400, "POST", "exchanges/team/theirs/publish", message("")],
      [400, "POST", "queues/team/theirs/get", peek],
      [401, "DELETE", "queues/team/theirs/contents"],
      [401, "DELETE", "bindings/team/e/theirs/q/theirs/~"],
      [401, "DELETE", "queues/team/theirs"],
      [401, "DELETE", "exchanges/team/theirs"],
      [400, "DELETE", "queues/team/dev-exclusive"],
      [404, "DELETE", `connections/${encodeURIComponent(foreignName)}`],
      [401, "PUT", "policies/team/p", { pattern: "", definition: { "max-length": 0 } }],
      [401, "PUT", "vhost-limits/team/max-queues", { value: 0 }],
      [401, "PUT", "vhosts/team", {}],
      [401, "PUT", "users/dev", { tags: "administrator" }],
      [401, "PUT", "permissions/team/dev", all],
      [401, "PUT", "parameters/shovel/team/s", { value: {} }],
      [401, "PUT", "cluster-name", { name: "mine" }],
      [401, "GET", "queues/%2F/elsewhere"],
      [401, "GET", "nodes"],
      [204, "DELETE", "queues/team/dev/contents"],
      [204, "DELETE", "bindings/team/e/dev/q/dev/~"],
      [204, "DELETE", "queues/team/dev?if-empty=true"],
      [204, "DELETE", "exchanges/team/dev"]
    ]
    for (const [status, method, path, body] of requests)
      expect.soft((await dev(method, path, body)).status, `${method} ${path}`).toBe(status)
    expect((await dev("GET", "vhosts?columns=name")).body).toEqual([{ name: "team" }])
    expect((await dev("GET", "whoami")).body).toEqual({ name: "dev", tags: ["management"] })
    expect((await dev("GET", "connections?columns=user")).body).toEqual([{ user: "dev" }])
    const closed = new Promise((resolve) => own.on("close", resolve))
    expect((await dev("DELETE", "connections/username/dev")).status).toBe(204)
    await closed
    await foreign.createChannel()

    await native("DELETE", "users/dev")
    await native("PUT", "users/dev", { password: "secret" })
    expect((await dev("GET", "whoami")).status, "a later user of the name has no tag").toBe(401)
  })

  it("a policymaker cannot change the retention of a topic that was not created as a stream", async () => {
    await addUser("maker", "shop", "policymaker")
    expect((await native("PUT", "topics/orders?tenant=shop", { partitions: 1 })).status).toBe(201)
    const maker = managementClient(ports["amqp.http"], "maker:secret")
    const stream = { durable: true, arguments: { "x-queue-type": "stream" } }
    const put = async (name: string, pattern: string, definition: object, more = {}) =>
      (await maker("PUT", `policies/shop/${name}`, { pattern, definition, ...more })).status
    expect(await put("short", "^orders$", { "max-age": "1s" })).toBe(401)
    for (const name of ["orders", "own"]) expect((await maker("PUT", `queues/shop/${name}`, stream)).status).toBe(201)
    expect(await put("short", "", { "max-length-bytes": 1 })).toBe(401)
    expect(await put("own", "^own$", { "max-age": "1h" })).toBe(201)
    expect(await put("classic", "", { "max-length-bytes": 1 }, { "apply-to": "classic_queues" })).toBe(201)
    expect(await put("cover", "^orders$", { "max-length": 9 }, { priority: 9 })).toBe(201)
    await set(["policies/shop/covered", { pattern: "^orders$", definition: { "max-age": "1s" } }])
    expect((await maker("DELETE", "policies/shop/cover")).status).toBe(401)
    expect((await maker("DELETE", "policies/shop/own")).status).toBe(204)
  })

  it("a policymaker cannot discard the messages of queues that it may not read", async () => {
    await addUser("limited", "bank", "policymaker", { ...all, read: "^own\\." })
    await set(["queues/bank/pay", { durable: true }], ["queues/bank/own.a", { durable: true }])
    const maker = managementClient(ports["amqp.http"], "limited:secret")
    const put = async (name: string, pattern: string, definition: object, more = {}) =>
      (await maker("PUT", `policies/bank/${name}`, { pattern, definition, ...more })).status
    for (const definition of [{ "message-ttl": 0 }, { "max-length": 0 }, { expires: 1 }])
      for (const pattern of ["", "^pay$", "^later"]) expect(await put("drop", pattern, definition), pattern).toBe(401)
    expect(await put("own", "^own\\.", { "message-ttl": 0 })).toBe(201)
    expect(await put("idle", "", { "queue-mode": "lazy" }, { priority: -1 })).toBe(201)
    await set(["policies/bank/letters", { pattern: "^pay$", definition: { "dead-letter-exchange": "amq.fanout" } }])
    expect(await put("hide", "^pay$", { "queue-mode": "lazy" }, { priority: 9 })).toBe(401)
    expect(await put("letters", "^own\\.", { "message-ttl": 0 })).toBe(401)
    expect((await maker("DELETE", "policies/bank/letters")).status).toBe(401)
    expect((await maker("DELETE", "policies/bank/own")).status).toBe(204)
  })

  it("namesakes whose hashes have only the salt in common are different users", async () => {
    const salt = Buffer.from("salt")
    const hashOf = (password: string) => ({
      passwordHash: Buffer.concat([salt, createHash("sha256").update(salt).update(password).digest()]).toString("base64"),
      hashingAlgorithm: "rabbit_password_hashing_sha256"
    })
    await set(["vhosts/theirs"])
    const { passwordHash, hashingAlgorithm } = hashOf("theirs")
    const users = [{ name: "twin", password_hash: passwordHash, hashing_algorithm: hashingAlgorithm, tags: [] }]
    const permissions = [{ user: "twin", vhost: "theirs", ...all }]
    expect((await admin("POST", "definitions", { users, permissions })).status).toBe(204)
    await native("DELETE", "users/twin")
    const mine = { ...hashOf("mine"), role: null, tags: ["management"] }
    expect((await native("PUT", "amqp-users/twin?keepPasswords=true", mine)).status).toBeLessThan(300)
    const twin = managementClient(ports["amqp.http"], "twin:mine")
    expect((await twin("GET", "whoami")).status).toBe(200)
    expect((await twin("GET", "queues/theirs")).status).toBe(401)
  })

  it("an imported user keeps its tag's access after a login has renewed its hash", async () => {
    // RabbitMQ's hash of `p`.
    const hash = {
      password_hash: "vQT49WEcrgXx/RLz4QCGwFIGoawF/CXfKr12+4qtSQFkIz+E",
      hashing_algorithm: "rabbit_password_hashing_sha256"
    }
    const users = [
      { name: "hashed", ...hash, tags: ["management"] },
      { name: "plain", password: "p", tags: ["management"] }
    ]
    const permissions = users.map(({ name }) => ({ user: name, vhost: "moved", ...all }))
    expect((await admin("POST", "definitions", { vhosts: [{ name: "moved" }], users, permissions })).status).toBe(204)
    const statusOf = async (name: string) =>
      (await managementClient(ports["amqp.http"], `${name}:p`)("GET", "queues/moved")).status
    expect([await statusOf("hashed"), await statusOf("plain")]).toEqual([200, 200])
    const isRenewed = async () =>
      JSON.stringify((await admin("GET", "definitions")).body.users).includes(hash.password_hash) === false
    await until(isRenewed, "the hash is renewed")
    expect(await statusOf("hashed")).toBe(200)
  })

  it("a shovel moves messages until it is deleted, and shows its password only to administrators", async () => {
    await addUser("mover", "source")
    await addUser("watcher", "source", "monitoring")
    await set(["vhosts/target"], ["permissions/target/mover", all], ["queues/source/in", { durable: true }])
    const remote = `amqp://mover:secret@127.0.0.1:${broker.amqpPort}/target`
    const value = {
      "src-uri": ["amqp:///source"],
      "src-queue": "in",
      "dest-uri": remote,
      "dest-queue": "out",
      "reconnect-delay": 1
    }
    await set(["parameters/shovel/source/move", { value }])
    for (const count of [1, 2]) {
      await admin("POST", "exchanges/source/amq.default/publish", message("in"))
      await until(async () => (await admin("GET", "queues/target/out")).body.messages >= count, "the message has moved")
      await until(async () => (await admin("GET", "queues/source/in")).body.messages === 0, "the message has left")
      expect((await admin("GET", "shovels/source")).body).toMatchObject([{ name: "move", state: "running", src_queue: "in" }])
      expect((await admin("DELETE", "shovels/vhost/source/move/restart")).status).toBe(204)
    }
    expect((await admin("GET", "parameters/shovel/source/move")).body.value).toEqual(value)
    const watcher = managementClient(ports["amqp.http"], "watcher:secret")
    for (const path of ["parameters", "shovels", "definitions/source", "shovels/vhost/source/move"]) {
      const shown = JSON.stringify((await watcher("GET", path)).body)
      expect([path, shown.includes("/target"), shown.includes("secret")]).toEqual([path, true, false])
    }
    expect((await watcher("DELETE", "parameters/shovel/source/move")).status).toBe(401)
    expect((await admin("PUT", "parameters/shovel/source/bad", { value: { ...value, "src-delete-after": 5 } })).status).toBe(400)
    expect((await admin("DELETE", "parameters/shovel/source/move")).status).toBe(204)
    await until(async () => (await admin("GET", "queues/source/in")).body.consumers === 0, "the shovel has stopped")
    expect((await native("GET", "connectors?tenant=source")).body).toEqual([])
  })

  it("the event exchange tells of all virtual hosts, and only the broker publishes to it", async () => {
    await addUser("listener", "%2F")
    const channel = (await (await open("listener", "")).createChannel()).on("error", () => {})
    const { queue } = await channel.assertQueue("", { exclusive: true })
    await channel.bindQueue(queue, "amq.rabbitmq.event", "#")
    const events: Array<ConsumeMessage> = []
    await channel.consume(queue, (one) => one && events.push(one), { noAck: true })

    await addUser("noisy", "noisy", "own")
    const noisy = await open("noisy", "noisy")
    const own = await noisy.createChannel()
    await own.assertQueue("q", { arguments: { note: "x".repeat(2000) } })
    await own.assertExchange("x", "topic")
    await own.bindQueue("q", "x", "k")
    await own.consume("q", () => {}, { consumerTag: "tag" })
    await noisy.close()
    await set(["policies/noisy/p", { pattern: "q", definition: { "max-length": 9 } }])
    for (const path of ["policies/noisy/p", "exchanges/noisy/x", "queues/noisy/q", "users/noisy", "vhosts/noisy"])
      await admin("DELETE", path)

    const ofNoisy = () =>
      events.filter(({ properties: { headers } }) => [headers?.["vhost"], headers?.["name"]].includes("noisy"))
    const keys = () => ofNoisy().map(({ fields }) => fields.routingKey)
    await until(() => keys().includes("vhost.deleted"), "the last event")
    expect(keys().join(" ")).toBe(
      "vhost.created user.created user.tags.set permission.created user.authentication.success connection.created channel.created " +
        "queue.created exchange.created binding.created consumer.created consumer.deleted channel.closed connection.closed " +
        "policy.set policy.cleared binding.deleted exchange.deleted queue.deleted user.deleted user.tags.set vhost.deleted"
    )
    const created = ofNoisy().find(({ fields }) => fields.routingKey === "queue.created")
    expect(created?.properties.headers).toMatchObject({ name: "q", durable: true, type: "rabbit_classic_queue" })
    const refusal = new Promise((resolve) => channel.on("error", resolve))
    channel.publish("amq.rabbitmq.event", "user.deleted", Buffer.from(""))
    expect(await refusal).toMatchObject({ code: 403 })
  })

  it("metrics have the names of RabbitMQ's plugin", async () => {
    await set(["vhosts/measured"], ["queues/measured/a%22%5C%0Ab"], ["cluster-name", { name: "shop" }])
    await admin("POST", "exchanges/measured/amq.default/publish", message('a"\\\nb'))
    const scrape = async (path: string) => (await fetch(`http://127.0.0.1:${ports["amqp.prometheus"]}${path}`)).text()
    const labels = '{vhost="measured",queue="a\\"\\\\\\nb"}'
    const aggregated = await scrape("/metrics")
    expect(aggregated).toMatch(/^rabbitmq_identity_info\{.*rabbitmq_cluster="shop".*\} 1$/m)
    for (const name of [
      "queue_messages_ready",
      "queues",
      "global_messages_received_total",
      "resident_memory_limit_bytes",
      "disk_space_available_bytes"
    ])
      expect(aggregated).toMatch(new RegExp(`^rabbitmq_${name} [1-9]`, "m"))
    expect(aggregated).not.toContain("measured")
    expect(await scrape("/metrics/per-object")).toContain(`\nrabbitmq_queue_messages_ready${labels} 1\n`)
    const detailed = await scrape("/metrics/detailed?vhost=measured&family=queue_consumer_count")
    expect(detailed.split("\n").filter((line) => /^rabbitmq_detailed_queue_(?!info)/.test(line))).toEqual([
      `rabbitmq_detailed_queue_consumers${labels} 0`
    ])
    expect(await scrape("/api/v1/users")).toContain("the paths are")
  })

  it("the check of certificates fails once one expires within the time asked for", async () => {
    const check = (within: string) => admin("GET", `health/checks/certificate-expiration/${within}`)
    expect((await check("0/days")).status).toBe(200)
    expect(await check("900/years")).toMatchObject({ status: 503, body: { expired: [{ setting: "amqp.tls.certFile" }] } })
  })

  it("a regular expression that backtracks without end is refused", async () => {
    await set(["vhosts/names"], [`queues/names/${"a".repeat(60)}`])
    const find = (name: string) => admin("GET", `queues/names?page=1&use_regex=true&name=${encodeURIComponent(name)}`)
    expect((await find("^(a+)+b")).body.item_count).toBe(0)
    expect(await find("^(?=(a+)+b)")).toMatchObject({ status: 400, body: { reason: expect.stringContaining("too many steps") } })
  })
})
