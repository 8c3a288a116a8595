/**
 * Rules and connectors in the real process, between stock clients of all protocols.
 */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { isFull } from "../support/Full.js"
import { adminOf, amqpAt, mqttAt, producerAt, reaches, webhookServer } from "../support/Pipelines.js"
import { needs, Tool } from "../support/Tool.js"
import { until } from "../support/Until.js"

let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>

beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "auth.allowAnonymous": true } })
  admin = adminOf(broker)
})
afterAll(() => broker?.remove())

describe("a rule", () => {
  it("takes messages of every protocol, once, to every protocol's destination", async () => {
    const { channel, consume } = await amqpAt(broker.amqpPort)
    const queued = await consume("hot")
    const { got, send } = await mqttAt(broker.port, { clientId: "device" }, "hot/#")
    await admin.put("topics/bound", { mqttFilter: "in/#" })
    const sql = 'SELECT payload.t AS t, clientid FROM "in/#", "in/+" WHERE t > 30'
    const added = await broker.command("rule", "add", "hot", sql, "--mqtt", "hot/${t}", "--topic", "hot", "--queue", "hot")
    expect(added).toMatchObject({ code: 0, stdout: "The rule hot sends to mqtt hot/${t}, topic hot, queue hot.\n" })
    await send("in/a", { t: 20 })
    await send("in/a", "no JSON")
    await send("in/a", { t: 31 })
    // The publisher was acknowledged only now.
    expect(await admin.records("hot")).toEqual(['{"t":31,"clientid":"device"}'])
    channel.publish("amq.topic", "in.b", Buffer.from('{"t":32}'), { persistent: true })
    await channel.waitForConfirms()
    await (await producerAt(broker.kafkaPort)).send({ topic: "bound", messages: [{ key: "c", value: '{"t":33}' }] })
    const status = await admin.status("rules/hot", ({ sent }) => sent === 9)
    expect(status).toMatchObject({ received: 5, filtered: 1, failed: 1, errors: [{ message: "the payload is not JSON" }] })
    await Promise.all([reaches(got, 3), reaches(queued, 3)])
    expect(got).toEqual(['hot/31 {"t":31,"clientid":"device"}', 'hot/32 {"t":32}', 'hot/33 {"t":33}'])
    expect(queued[0].properties).toMatchObject({ deliveryMode: 2, contentType: "application/json" })
    const tried = await broker.command("rule", "try", "hot", '{"t":5}')
    expect([tried.code, tried.stderr]).toEqual([1, expect.stringContaining("WHERE t > 30 does not hold: t is 5")])
  })

  it("reads a topic from an offset or a time, and only what is committed", async () => {
    await admin.put("topics/log")
    const producer = await producerAt(broker.kafkaPort, { transactionalId: "t", idempotent: true })
    // Later than the markers, which have the time of the broker.
    const baseMs = Date.now() + 600_000
    const begin = async (value: string, afterMs: number) => {
      const transaction = await producer.transaction()
      await transaction.send({ topic: "log", messages: [{ value, timestamp: String(baseMs + afterMs) }] })
      return transaction
    }
    await (await begin("first", 1000)).commit()
    await (await begin("second", 2000)).commit()
    await (await begin("aborted", 3000)).abort()
    const open = await begin("open", 4000)
    const starts = { earliest: "earliest", offset: { offset: 1 }, time: { timeMs: baseMs + 3500 } }
    for (const [name, start] of Object.entries(starts)) {
      await admin.put(`rules/${name}`, {
        sql: 'SELECT * FROM "$topics/log"',
        actions: [{ to: "topic", topic: name, payload: "${payload}" }],
        start
      })
    }
    await admin.status("rules/earliest", ({ lag, sent }) => sent === 2 && lag === 1)
    expect(await admin.records("earliest")).toEqual(["first", "second"])
    await open.commit()
    for (const [name, payloads] of Object.entries({
      earliest: ["first", "second", "open"],
      offset: ["second", "open"],
      time: ["open"]
    })) {
      await admin.status(`rules/${name}`, ({ lag, sent }) => sent === payloads.length && lag === 0)
      expect(await admin.records(name)).toEqual(payloads)
    }
  })

  it("consumes a queue, waits for a destination, and keeps what it gives up", async () => {
    const { channel, consume } = await amqpAt(broker.amqpPort)
    await channel.assertQueue("jobs")
    await admin.put("rules/jobs", {
      sql: 'SELECT payload.n * 2 AS n, headers.by AS by FROM "$queues/jobs"',
      actions: [{ to: "queue", queue: "later" }],
      deadLetterTopic: "jobs-dead"
    })
    for (const body of ['{"n":2}', "poison"]) channel.sendToQueue("jobs", Buffer.from(body), { headers: { by: "me" } })
    await admin.status("rules/jobs", ({ deadLetters, problem }) => deadLetters === 1 && /no queue 'later'/.test(problem ?? ""))
    const got = await consume("later")
    await reaches(got, 1)
    expect([String(got[0].content), await admin.records("jobs-dead")]).toEqual(['{"n":4,"by":"me"}', ["poison"]])
  })

  it("stores a dead letter that no record can hold in parts, and goes on", async () => {
    const { channel } = await amqpAt(broker.amqpPort)
    await channel.assertQueue("large")
    const actions = [{ to: "topic", topic: "small" }]
    await admin.put("rules/large", { sql: 'SELECT payload.n AS n FROM "$queues/large"', actions })
    for (const body of [Buffer.alloc(16 * 1024 * 1024, "x"), Buffer.from('{"n":1}')]) channel.sendToQueue("large", body)
    await admin.countersReach("rules/large", { deadLetters: 1, sent: 1 })
    const [{ endOffset, sizeBytes }] = await admin.call("GET", "topics/rule.large.dead/partitions")
    expect([endOffset, sizeBytes > 16 * 1024 * 1024]).toEqual([2, true])
  })

  it("keeps a message of a queue whose output reaches no queue", async () => {
    const { channel } = await amqpAt(broker.amqpPort)
    await channel.assertQueue("astray")
    const actions = [{ to: "exchange", exchange: "amq.direct", routingKey: "unbound" }]
    await admin.put("rules/astray", { sql: 'SELECT * FROM "$queues/astray"', actions })
    channel.sendToQueue("astray", Buffer.from("order"))
    await admin.countersReach("rules/astray", { deadLetters: 1, sent: 0 })
    expect(await admin.records("rule.astray.dead")).toEqual(["order"])
  })

  it("sees events, and stops loops through topics and queues", async () => {
    const { got, send } = await mqttAt(broker.port, {}, "seen", "ring/#")
    const sql = "SELECT clientid FROM \"$events/client_connected\" WHERE clientid = 'new'"
    await admin.put("rules/seen", { sql, actions: [{ to: "mqtt", topic: "seen" }] })
    await admin.put("rules/ring1", { sql: 'SELECT 1 AS n FROM "ring/#"', actions: [{ to: "topic", topic: "ring" }] })
    const back = { to: "exchange", exchange: "amq.topic", routingKey: "ring.again" }
    await admin.put("rules/ring2", { sql: 'SELECT 2 AS n FROM "$topics/ring"', actions: [back] })
    await send("ring/start", "")
    const { errors } = await admin.status("rules/ring1", ({ failed }) => failed === 1)
    expect(errors[0].message).toContain("loop detected")
    await mqttAt(broker.port, { clientId: "new" })
    await reaches(got, 3)
    expect(got).toEqual(["ring/start ", 'ring/again {"n":2}', 'seen {"clientid":"new"}'])
  })
})

describe("a webhook", () => {
  it("loses nothing in an outage, sets poison aside, and keeps text as text", async () => {
    let answer = 307
    const { host, taken } = await webhookServer(({ body }) => (body.includes("poison") ? 422 : answer))
    const options = {
      type: "webhook",
      url: `http://u:SECRET@${host}/d/\${payload.id}?k=SECRET`,
      headers: { "x-id": "${payload.id}" },
      filter: "hook/#"
    }
    await admin.put("connectors/hook", options)
    const { send } = await mqttAt(broker.port)
    for (const id of ["a/../b?c#d\r\nx: y", "poison", "..", "last"]) await send("hook/1", { id })
    await admin.status("connectors/hook", ({ lag, problem }) => lag === 4 && problem === "the server answered 307")
    answer = 200
    expect(await admin.status("connectors/hook", ({ lag }) => lag === 0)).toMatchObject({ sent: 2, deadLetters: 2 })
    expect(taken.map(({ headers, url }) => [url, headers["x-id"], headers.authorization])).toEqual([
      ["/d/a%2F..%2Fb%3Fc%23d%0D%0Ax%3A%20y?k=SECRET", "a/../b?c#d%0D%0Ax: y", `Basic ${btoa("u:SECRET")}`],
      ["/d/last?k=SECRET", "last", `Basic ${btoa("u:SECRET")}`]
    ])
    expect(await admin.records("connector.hook.dead")).toEqual(['{"id":"poison"}', '{"id":".."}'])
    const shown = [
      await admin.ask("GET", "connectors"),
      await admin.ask("GET", "changes"),
      await admin.ask("PUT", "connectors/x", { ...options, type: 1 })
    ]
    expect(shown.map(({ text }) => text).join() + broker.output).not.toContain("SECRET")
  })

  it("is fed by rules, and is not deleted under them", async () => {
    const { host, taken } = await webhookServer()
    await admin.put("connectors/fed", { type: "webhook", url: `http://${host}` })
    await admin.put("rules/feeds", { sql: 'SELECT topic FROM "fed/#"', actions: [{ to: "connector", connector: "fed" }] })
    await admin.call("POST", "connectors/fed/pause")
    await (await mqttAt(broker.port)).send("fed/1", "")
    expect(await admin.status("connectors/fed", ({ lag }) => lag === 1)).toMatchObject({ sent: 0 })
    await admin.call("POST", "connectors/fed/resume")
    await reaches(taken, 1)
    expect(taken[0]).toMatchObject({ body: '{"topic":"fed/1"}', headers: { "content-type": "application/json" } })
    expect((await admin.ask("DELETE", "connectors/fed")).status).toBe(409)
    for (const path of ["rules/feeds", "connectors/fed"]) await admin.call("DELETE", path)
    expect((await admin.ask("GET", "topics/connector.fed")).status).toBe(404)
  })
})

it("rules and connectors are applied from files, and applying them again keeps their position and pause", async () => {
  const [rules, connectors] = ["rules.yaml", "connectors.json"].map((name) => join(broker.dataDir, name))
  await admin.put("topics/applied")
  await admin.call("POST", "records/applied", { payloadBase64: Buffer.from('{"id":1795292668348461057}').toString("base64") })
  const rule = [
    "copy:",
    '  sql: SELECT payload.id AS id FROM "$topics/applied"',
    "  start: earliest",
    "  actions: [{ to: topic, topic: copies }]"
  ]
  writeFileSync(rules, rule.join("\n"))
  writeFileSync(connectors, JSON.stringify({ kept: { type: "parquet", topic: "applied", folder: join(broker.dataDir, "kept") } }))
  expect(await broker.command("rule", "apply", rules)).toMatchObject({ code: 0, stdout: "Applied copy.\n" })
  await admin.status("rules/copy", ({ lag, sent }) => sent === 1 && lag === 0)
  await admin.call("POST", "rules/copy/pause")
  expect((await broker.command("rule", "apply", rules)).code).toBe(0)
  expect(await admin.call("GET", "rules/copy")).toMatchObject({ isPaused: true })
  await admin.call("POST", "rules/copy/resume")
  await admin.call("POST", "records/applied", { payloadBase64: Buffer.from('{"id":2}').toString("base64") })
  await admin.status("rules/copy", ({ lag, sent }) => sent >= 2 && lag === 0)
  expect(await admin.records("copies")).toEqual(['{"id":1795292668348461057}', '{"id":2}'])
  expect((await broker.command("connector", "apply", connectors)).code).toBe(0)
  await admin.call("DELETE", "connectors/kept")
})

it("a Parquet sink keeps the column types of a target that release 0.6.0 has written to", async () => {
  const folder = join(broker.dataDir, "earlier")
  mkdirSync(join(folder, "_ranges", "earlier-1-0"), { recursive: true })
  await admin.put("topics/earlier")
  await admin.put("connectors/earlier", { type: "parquet", topic: "earlier", folder })
  await until(() => existsSync(join(folder, "_format")), "the format is recorded")
  expect(readFileSync(join(folder, "_format"), "utf8")).toBe("1")
  await admin.call("DELETE", "connectors/earlier")
})

it("a Parquet sink writes a file for each hour, and does not repeat them when it is created again", async () => {
  const folder = join(broker.dataDir, "history")
  await admin.put("topics/history")
  const producer = await producerAt(broker.kafkaPort)
  const files = () =>
    readdirSync(folder, { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".parquet"))
      .sort()
  for (const hours of [[0, 1, 0], [1]]) {
    await producer.send({
      topic: "history",
      messages: hours.map((hour) => ({ value: "x", timestamp: String(1 + hour * 3_600_000) }))
    })
    await admin.put("connectors/history", { type: "parquet", topic: "history", folder, flushSeconds: 1 })
    expect(await admin.status("connectors/history", ({ lag, sent }) => lag === 0 && sent > 0)).toMatchObject({
      sent: hours.length
    })
    await admin.call("DELETE", "connectors/history")
  }
  expect(files().map((name) => name.replace(/history-\d+-0-0{15}/, ""))).toEqual(
    ["00/0", "01/0", "01/3"].map((end) => `date=1970-01-01/hour=${end}.parquet`)
  )
})

it.runIf(isFull)("a Parquet sink writes a topic in memory again after a restart", async () => {
  const own = await BrokerProcess.start({ settings: { "auth.allowAnonymous": true } })
  onTestFinished(() => own.remove())
  const { put, status } = adminOf(own)
  const folder = join(own.dataDir, "passing")
  await put("topics/passing", { engine: "memory", mqttFilter: "passing/#" })
  await put("connectors/passing", { type: "parquet", topic: "passing", folder, flushSeconds: 1 })
  const writes = async (count: number) => {
    const { send } = await mqttAt(own.port)
    for (let at = 0; at < count; at++) await send("passing/a", "x")
    await status("connectors/passing", ({ lag, sent }) => lag === 0 && sent === count)
  }
  await writes(3)
  expect(await own.stop()).toBe(0)
  await own.start()
  await writes(1)
  expect(readdirSync(join(folder, "_ranges"))).toHaveLength(2)
})

it.runIf(isFull)("a webhook misses nothing of a topic in memory that passes its position after a restart", async () => {
  const own = await BrokerProcess.start({ settings: { "auth.allowAnonymous": true } })
  onTestFinished(() => own.remove())
  const { call, put, status } = adminOf(own)
  const { host, taken } = await webhookServer()
  await put("topics/passing", { engine: "memory", mqttFilter: "passing/#" })
  await put("connectors/passing", { type: "webhook", topic: "passing", url: `http://${host}` })
  const sends = async (...texts: Array<string>) => {
    const { send } = await mqttAt(own.port)
    for (const text of texts) await send("passing/a", text)
    await call("POST", "connectors/passing/resume")
    await until(() => taken.at(-1)?.body === texts.at(-1), "the last message is sent")
    await status("connectors/passing", ({ lag }) => lag === 0)
    await call("POST", "connectors/passing/pause")
  }
  await call("POST", "connectors/passing/pause")
  await sends("a")
  await sends("b")
  expect(await own.stop()).toBe(0)
  await own.start()
  await sends("c", "d", "e")
  expect(taken.map(({ body }) => body)).toEqual(["a", "b", "c", "d", "e"])
})

it("imports RabbitMQ's shovels, and pauses those that reach another broker", async () => {
  const shovel = (name: string, more: object) => ({
    component: "shovel",
    vhost: "/",
    name,
    value: {
      "src-uri": "amqp://",
      "src-queue": "old",
      "dest-uri": ["amqp:///%2F"],
      "dest-queue": "new",
      "ack-mode": "on-confirm",
      ...more
    }
  })
  const parameters = [
    shovel("move on", {}),
    shovel("far", { "src-uri": "amqp://u:SECRET@127.0.0.1:1" }),
    shovel("across", { "dest-uri": "amqp:///other" })
  ]
  const report = await admin.call("POST", "amqp/definitions", { parameters })
  expect(report).toEqual({
    imported: { shovels: 2 },
    skipped: [expect.stringContaining("resume far"), expect.stringContaining("one tenant")],
    warnings: [expect.stringContaining("resume far")]
  })
  const { channel, consume } = await amqpAt(broker.amqpPort)
  await channel.assertQueue("old")
  const properties = { priority: 3, messageId: "m", headers: { n: 1, bytes: Buffer.of(0, 255), table: { list: [true, 1.5] } } }
  channel.sendToQueue("old", Buffer.from("x"), properties)
  const got = await consume("new")
  await reaches(got, 1)
  expect(got[0].properties).toMatchObject(properties)
})

describe.runIf(needs("the bridge to Mosquitto", "mosquitto"))("a bridge to Mosquitto", () => {
  it.each(["5", "3.1.1"])("of MQTT %s carries both ways, through an outage of either side", async (version) => {
    const [port, folder, name] = [await freePort(), mkdtempSync(join(tmpdir(), "effectmq-bridge-")), `b${version[0]}`]
    writeFileSync(join(folder, "conf"), `listener ${port} 127.0.0.1\nallow_anonymous true\n`)
    const here = await mqttAt(broker.port, {}, `${name}/#`)
    // Only MQTT 5 keeps the bridge's own messages from coming back.
    const subscribe = [version === "5" ? `${name}/#` : `${name}/in`]
    await admin.put(`connectors/${name}`, {
      type: "mqtt",
      url: `mqtt://127.0.0.1:${port}`,
      version,
      filter: `${name}/#`,
      subscribe
    })
    await here.client.publishAsync(`${name}/out`, "early", { qos: 1, retain: true })
    await admin.status(`connectors/${name}`, ({ lag, problem }) => lag === 1 && /ECONNREFUSED/.test(problem ?? ""))
    const mosquitto = new Tool("mosquitto", ["-c", join(folder, "conf"), "-v"])
    onTestFinished(async () => {
      await admin.call("DELETE", `connectors/${name}`)
      mosquitto.kill("SIGKILL")
      rmSync(folder, { recursive: true })
    })
    await mosquitto.says(/SUBACK/)
    await admin.status(`connectors/${name}`, ({ lag }) => lag === 0)
    const there = await mqttAt(port, {}, `${name}/#`)
    await admin.call("POST", `connectors/${name}/pause`)
    await mosquitto.says(/effectmq-\S+ (closed its connection|disconnected)/)
    await there.send(`${name}/in`, "meanwhile")
    await admin.call("POST", `connectors/${name}/resume`)
    await until(() => here.got.includes(`${name}/in meanwhile`), "the message comes in")
    await here.send(`${name}/out`, "last")
    await until(() => there.got.includes(`${name}/out last`), "the message goes out")
    const all = [`${name}/out early`, `${name}/in meanwhile`, `${name}/out last`]
    expect([here.got, there.got]).toEqual([all, all])
    // Mosquitto closes the connection at a control character.
    await here.send(`${name}/a\tb`, "poison")
    await here.send(`${name}/out`, "behind")
    await until(() => there.got.includes(`${name}/out behind`), "the next message goes out")
    await admin.status(`connectors/${name}`, ({ deadLetters }) => deadLetters === 1)
  })
})

// Last: from here on the broker has users.
it("a shovel with a user needs the right to the keys in CC", async () => {
  const { channel } = await amqpAt(broker.amqpPort)
  await channel.assertQueue("copies")
  const rule = { effect: "deny", who: { user: "sam" }, action: "publish", filter: "#", names: "^amq.topic$", keys: "^closed$" }
  channel.sendToQueue("copies", Buffer.from("x"), { CC: "closed" })
  await channel.waitForConfirms()
  await admin.put("users/sam", { password: "a long password" })
  await admin.call("POST", "acl/rules", rule)
  await admin.put("connectors/copies", { type: "shovel", from: { queue: "copies" }, to: { exchange: "amq.topic" }, user: "sam" })
  const { errors } = await admin.status("connectors/copies", ({ deadLetters }) => deadLetters === 1)
  expect(errors[0].message).toContain("write access to topic 'closed'")
})

it("a rule stays within its tenant and its user's rights", async () => {
  await admin.put("tenants/other")
  await admin.put("users/eve?tenant=other", { password: "a long password" })
  await admin.call("POST", "acl/rules?tenant=other", { effect: "deny", who: { user: "eve" }, action: "all", filter: "secret/#" })
  const actions = [{ to: "mqtt", topic: "${payload}", payload: "by ${username}" }]
  await admin.put("rules/relay?tenant=other", { sql: 'SELECT * FROM "ask", "secret/#"', actions, user: "eve" })
  await admin.put("users/root?tenant=other", { password: "a long password", superuser: true })
  const outside = await mqttAt(broker.port, {}, "open", "secret/#")
  const inside = await mqttAt(broker.port, { username: "other:root", password: "a long password" }, "open", "secret/out")
  await outside.send("ask", "open")
  await inside.send("ask", "secret/out")
  await inside.send("secret/in", "open")
  await inside.send("ask", "open")
  await reaches(inside.got, 1)
  await admin.call("DELETE", "users/eve?tenant=other")
  await inside.send("ask", "open")
  const { errors, sent } = await admin.status("rules/relay?tenant=other", ({ failed }) => failed === 3)
  expect([sent, inside.got, outside.got]).toEqual([1, ["open by root"], []])
  expect(errors.map(({ message }) => message)).toEqual([
    "there is no user deleted:eve",
    'user eve may not read "secret/#"',
    "mqtt secret/out: not authorized to publish to secret/out"
  ])
})

it("the commands for schemas and connectors do what the manual says", async () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-commands-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const [loose, strict] = [{ type: "object" }, { type: "object", required: ["celsius"] }].map((schema, at) => {
    writeFileSync(join(folder, `${at}.json`), JSON.stringify(schema))
    return join(folder, `${at}.json`)
  })
  const says = async (code: number, text: string, ...words: Array<string>) => {
    const { code: given, stderr, stdout } = await broker.command(...words)
    expect([given, stdout + stderr], words.join(" ")).toEqual([code, expect.stringContaining(text)])
  }
  await says(0, "told", "schema", "register", "told", loose)
  await says(1, "/celsius: the reader requires it", "schema", "check", "told", strict)
  await says(0, "told", "schema", "bind", "told", "--filter", "told/#", "--count")
  const { host, taken } = await webhookServer()
  await says(0, "told", "connector", "webhook", "told", `http://${host}/in`, "--filter", "told/#", "--header", "x-token=SECRET")
  await (await mqttAt(broker.port)).send("told/a", [])
  await reaches(taken, 1)
  expect(taken[0]).toMatchObject({ url: "/in", body: "[]", headers: { "x-token": "SECRET" } })
  await says(0, "must be object", "schema", "bindings")
  await says(0, "told", "connector", "list")
})
