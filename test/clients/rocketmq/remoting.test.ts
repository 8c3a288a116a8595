/**
 * RocketMQ's remoting protocol, its topics as those of other protocols, and access keys.
 */
import { createHmac } from "node:crypto"
import { connect as connectHttp2 } from "node:http2"
import { deflateSync, gzipSync } from "node:zlib"
import { batchHeaderSizeBytes, sealBatch } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { connect } from "amqplib"
import { FilterExpression } from "rocketmq-client-nodejs"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { freePort } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"
import { allProtocols } from "../../conformance/AllProtocols.js"
import { bodiesOf, grpcClients, receive } from "./GrpcClients.js"
import { type AccessKey, locatorOf, messagesIn, RemotingClient } from "./RemotingClient.js"

describe("RocketMQ's remoting protocol", () => {
  let world: Awaited<ReturnType<typeof allProtocols>>
  let port = 0
  let client: RemotingClient
  const opened: Array<RemotingClient> = []
  const open = async (key?: AccessKey) => {
    const one = await RemotingClient.open(port, key)
    opened.push(one)
    return one
  }
  const api = async (method: string, path: string, body?: object) => {
    const response = await fetch(`${world.broker.adminUrl}/api/v1/${path}`, {
      method,
      ...(body && { body: JSON.stringify(body) })
    })
    return { status: response.status, ...JSON.parse((await response.text()) || "{}") }
  }
  const route = (topic: string) => client.call(105, { topic })
  beforeAll(async () => {
    port = await freePort()
    world = await allProtocols({ "rocketmq.enabled": true, "rocketmq.tcp.port": port, "rocketmq.transactions.checkAfterMs": 200 })
    client = await open()
  })
  afterAll(async () => {
    for (const { socket } of opened) socket.destroy()
    await world?.broker.remove()
  })

  it("names itself as the broker of a new topic, and wakes a pull that waits", async () => {
    expect(JSON.parse(String((await route("plain")).body))).toMatchObject({
      brokerDatas: [{ brokerAddrs: { 0: `127.0.0.1:${port}` } }],
      queueDatas: [{ readQueueNums: 4 }]
    })
    const pulled = client.pull("g", "plain", 0)
    expect(await client.send("plain", "a", { TAGS: "x" })).toMatchObject({ code: 0, extFields: { queueOffset: "0" } })
    expect(await pulled).toMatchObject({ next: 1, messages: [{ body: "a", properties: { TAGS: "x" } }] })
    expect(await client.pull("g", "plain", 0, { subscription: "y" })).toMatchObject({ code: 20, next: 1 })
    expect(await client.pull("g", "plain", 1, { sysFlag: 4 })).toMatchObject({ code: 19, next: 1 })
    expect(await client.pull("g", "plain", 9)).toMatchObject({ code: 21, next: 1 })
  })

  it("is read by Kafka, MQTT and AMQP, uncompressed, and reads what they write", async () => {
    await world.putTopic("bound", { partitions: 1, mqttFilter: "shop/#" })
    const [mqtt, amqp] = [await world.mqtt(), await world.amqp()]
    const seen: Array<string> = []
    mqtt.on("message", (topic, payload) => seen.push(`mqtt ${topic} ${payload}`))
    await mqtt.subscribeAsync("shop/eu")
    await amqp.bindQueue((await amqp.assertQueue("shop")).queue, "amq.topic", "shop.eu")
    await amqp.consume("shop", (message) => seen.push(`amqp ${message?.content}`))
    await client.send("bound", deflateSync("order"), { KEYS: "eu", colour: "red" }, { f: 0x301 })
    expect(await world.first("bound")).toMatchObject({ value: "order", headers: { colour: Buffer.from("red") } })
    await until(() => seen.length === 2, "both have it")
    expect(seen.sort()).toEqual(["amqp order", "mqtt shop/eu order"])
    await world.produce("bound", "by Kafka", { TAGS: "k", forged: "a\u0002TAGS\u0001x" })
    await mqtt.publishAsync("shop/us", "by MQTT", { qos: 1 })
    const { messages } = await client.pull("g", "bound", 1)
    expect(messages).toMatchObject([{ body: "by Kafka", properties: { TAGS: "k" } }, { properties: { KEYS: "shop/us" } }])
    await Promise.all([mqtt.endAsync(), amqp.close()])
  })

  it("validates a message by the topic's schema before it is delayed", async () => {
    await route("typed")
    await api("POST", "schemas/order/versions", { type: "JSON", schema: JSON.stringify({ type: "object", required: ["id"] }) })
    await api("PUT", "schema-bindings/topic/typed", { subject: "order", onInvalid: "refuse" })
    expect(await client.send("typed", '{"id":1}')).toMatchObject({ code: 0 })
    expect(await client.send("typed", "{}", { DELAY: 1 })).toMatchObject({
      code: 13,
      remark: expect.stringContaining("schema order")
    })
  })

  it("tells members of each other, and gives a queue's lock to one of them", async () => {
    await route("shared")
    const [one, other] = [await open(), await open()]
    await one.heartbeat("one", "team")
    one.requests.length = 0
    await other.heartbeat("other", "team")
    await until(() => one.requests.some(({ code }) => code === 40), "the first member is told")
    expect(String((await one.call(38, { consumerGroup: "team" })).body)).toBe('{"consumerIdList":["one","other"]}')
    const mqSet = [{ topic: "shared", brokerName: "effectmq", queueId: 1 }]
    const lock = async (clientId: string, code = 41) =>
      String((await one.call(code, {}, { consumerGroup: "team", clientId, mqSet })).body)
    expect([await lock("one"), await lock("other")]).toEqual([JSON.stringify({ lockOKMQSet: mqSet }), '{"lockOKMQSet":[]}'])
    await lock("one", 42)
    expect(await lock("other")).toContain("shared")
    expect(await api("DELETE", "rocketmq-groups/team")).toMatchObject({ status: 409 })
  })

  it("keeps offsets, which the command line shows and resets", async () => {
    await route("counted")
    for (const body of "abc") await client.send("counted", body)
    const queue = { consumerGroup: "counter", topic: "counted", queueId: 0 }
    expect(await client.call(14, { ...queue, setZeroIfNotFound: false })).toMatchObject({ code: 22 })
    await client.call(15, { ...queue, commitOffset: 1 })
    expect((await world.broker.command("rocketmq", "group", "list")).stdout).toMatch(/counter +0 +2/)
    const reset = (options: string) => world.broker.command("rocketmq", "group", "reset", "counter", ...options.split(" "))
    expect((await reset("--to 1h --dry-run")).stdout).toContain("reads 1 record again")
    expect((await reset("--topic counted --partition 99 --shift 1")).stderr).toContain("has no queue 99")
    await reset("--topic counted --partition 0 --shift 1")
    expect(await client.call(14, queue)).toMatchObject({ extFields: { offset: "2" } })
    expect((await reset("--to latest")).stdout).toMatch(/lag +0/)
    expect(await client.call(14, queue)).toMatchObject({ extFields: { offset: "3" } })
    expect(await api("DELETE", "rocketmq-groups/counter")).toMatchObject({ status: 204 })
    expect(await api("GET", "rocketmq-groups/counter")).toMatchObject({ status: 404 })
  })

  it("retries what is sent back, and gives it up at the limit", async () => {
    await Promise.all([route("failing"), route("%RETRY%retrier")])
    await client.send("failing", "x", { UNIQ_KEY: "ID" })
    const sendBack = async (topic: string) => {
      const [message] = (await client.pull("retrier", topic, 0)).messages
      const fields = { group: "retrier", originTopic: "failing", delayLevel: 1, maxReconsumeTimes: 1 }
      expect(await client.call(36, { ...fields, offset: message?.locator ?? "" })).toMatchObject({ code: 0 })
      return message
    }
    await sendBack("failing")
    expect(await sendBack("%RETRY%retrier")).toMatchObject({ retries: 1, properties: { RETRY_TOPIC: "failing", UNIQ_KEY: "ID" } })
    expect((await client.pull("g", "%DLQ%retrier", 0)).messages).toMatchObject([{ body: "x", retries: 2 }])
  })

  it("finds a message that is sent back or viewed without its topic", async () => {
    const topics = ["unnamed-a", "unnamed-b"]
    await Promise.all([...topics, "%RETRY%older"].map((topic) => route(topic)))
    for (const topic of topics) await client.send(topic, `of ${topic}`)
    const [message] = (await client.pull("older", "unnamed-b", 0)).messages
    const offset = message?.locator ?? ""
    expect((await client.call(33, { offset })).body.includes("of unnamed-b")).toBe(true)
    expect(await client.call(36, { group: "older", delayLevel: 1, offset })).toMatchObject({ code: 0 })
    expect((await client.pull("older", "%RETRY%older", 0)).messages).toMatchObject([
      { body: "of unnamed-b", properties: { RETRY_TOPIC: "unnamed-b" } }
    ])
  })

  it("asks another producer of the group about a transaction", async () => {
    await route("halves")
    const [first, heir] = [await open(), await open()]
    const undone = locatorOf(await first.send("halves", "undone", { TRAN_MSG: true }))
    for (let times = 0; times < 2; times++) expect(await first.endTransaction(undone, false)).toMatchObject({ code: 0 })
    expect(await first.endTransaction(undone, true)).toMatchObject({ code: 604 })
    await until(() => world.broker.output.includes(`transaction ${undone} is not open`), "it is logged")
    await first.send("halves", "open", { TRAN_MSG: true, PGROUP: "producers" })
    first.socket.destroy()
    await heir.heartbeat("heir")
    const check = () => heir.requests.find(({ body, code }) => code === 39 && messagesIn(body)[0]?.body === "open")
    await until(() => check() !== undefined, "it is asked")
    expect(await client.pull("g", "halves", 0, { sysFlag: 4 })).toMatchObject({ code: 19 })
    const id = check()?.extFields["commitLogOffset"] ?? ""
    for (let times = 0; times < 2; times++) expect(await heir.endTransaction(id, true)).toMatchObject({ code: 0 })
    expect((await client.pull("g", "halves", 0)).messages).toMatchObject([{ body: "open" }])
  })

  it("does not ask about a transaction of a deleted topic", async () => {
    await route("reborn")
    const [first, heir] = [await open(), await open()]
    await first.send("reborn", "old", { TRAN_MSG: true }, { a: "reborn" })
    first.socket.destroy()
    expect((await api("DELETE", "topics/reborn")).status).toBeLessThan(300)
    await route("reborn")
    await heir.send("reborn", "new", { TRAN_MSG: true }, { a: "reborn" })
    const asked = () => heir.requests.flatMap(({ body }) => messagesIn(body).map((message) => message.body))
    await until(() => asked().includes("new"), "it is asked")
    expect(asked()).not.toContain("old")
  })

  it("refuses with the protocol's codes, and logs why", async () => {
    await route("strict")
    const answers = await Promise.all([
      client.call(999),
      client.send("missing", "x"),
      client.send("strict", Buffer.alloc(4 * 1024 * 1024 + 1)),
      client.send("strict", deflateSync(Buffer.alloc(5 * 1024 * 1024)), {}, { f: 1 }),
      client.send("strict", "x", {}, { e: 4 }),
      client.send("strict", "short", {}, { m: true }),
      route("__effectmq_cursors"),
      client.pull("g", "strict", 0, { expressionType: "SQL92", subscription: "a = " })
    ])
    expect(answers.map(({ code }) => code)).toEqual([3, 17, 13, 13, 29, 13, 29, 23])
    await until(() => world.broker.output.includes("request code 999 is not supported"), "it is logged")
    const broken = await open()
    broken.socket.write(Buffer.from([0, 0, 0, 5, 0, 0, 0, 1, 123]))
    await until(() => broken.isClosed, "the connection ends")
  })

  it("refuses all requests of a connection whose heartbeat has named a banned id", async () => {
    await api("PUT", "bans/clientId/outcast", {})
    const outcast = await open()
    expect(await outcast.call(105, { topic: "banned" })).toMatchObject({ code: 0 })
    expect([(await outcast.heartbeat("outcast")).code, (await outcast.send("banned", "x")).code]).toEqual([16, 16])
    await api("DELETE", "bans/clientId/outcast")
    expect(await outcast.send("banned", "x")).toMatchObject({ code: 0, extFields: { queueOffset: "0" } })
  })

  it("refuses a client from the moment its id is banned, also the pull that waits", async () => {
    await route("watched")
    const known = await open()
    await known.heartbeat("known")
    const waiting = known.pull("g", "watched", 0)
    await api("PUT", "bans/clientId/known", {})
    expect(await known.send("watched", "x")).toMatchObject({ code: 16 })
    await client.send("watched", "secret")
    expect(await waiting).toMatchObject({ code: 16, messages: [] })
  })

  it("gives each message of a large batch once, a few at a time", async () => {
    await world.putTopic("sliced", { partitions: 1 })
    const bodies = Array.from({ length: 100 }, (_, number) => `${number}`)
    await Promise.all(bodies.map((body) => client.send("sliced", body)))
    const pull = (from: number) => client.pull("g", "sliced", from, { maxMsgNums: 7 })
    const pulled: Array<string> = []
    while (pulled.length < bodies.length) pulled.push(...(await pull(pulled.length)).messages.map(({ body }) => body))
    expect(pulled).toEqual(bodies)
    expect(await pull(0)).toMatchObject({ next: 7 })
    await api("DELETE", "topics/sliced")
    await world.putTopic("sliced", { partitions: 1 })
    expect(await pull(7)).toMatchObject({ code: 21, messages: [] })
  })

  it("passes a few megabytes at a time where a filter matches nothing", async () => {
    await world.putTopic("bulky", { partitions: 1 })
    const builder = new RecordBatchBuilder()
    for (let count = 0; count < 12; count++) builder.append(Date.now(), undefined, Buffer.alloc(1024 * 1024), [])
    const plain = builder.finish({ attributes: 1 })
    const packed = Buffer.concat([plain.subarray(0, batchHeaderSizeBytes), gzipSync(plain.subarray(batchHeaderSizeBytes))])
    sealBatch(packed, 0, packed.length, 12)
    const topicData = [{ name: "bulky", partitionData: [{ index: 0, records: [packed] }] }]
    await world.kafka("Produce", 9, { acks: -1, timeoutMs: 30_000, topicData })
    expect(await client.pull("g", "bulky", 0, { subscription: "none" })).toMatchObject({ code: 20, next: 4 })
  })

  it("recalls a delayed message once", async () => {
    await route("recalled")
    const { recallHandle = "" } = (await client.send("recalled", "x", { DELAY: 18, UNIQ_KEY: "ID" })).extFields
    expect(await client.call(370, { recallHandle })).toMatchObject({ code: 0, extFields: { msgId: "ID" } })
    expect(await client.call(370, { recallHandle })).toMatchObject({ code: 604 })
  })

  it("shows clients in the command line, and lag and traffic in the metrics", async () => {
    await route("metered")
    const member = await open()
    await member.heartbeat("metered-client", "meter")
    const metric = async (name: string) => {
      const text = await (await fetch(`${world.broker.adminUrl}/metrics`)).text()
      return Number(new RegExp(`^effectmq_rocketmq_${name}\\S* (\\d+)`, "m").exec(text)?.[1])
    }
    const traffic = async () => [await metric("messages_in_total"), await metric("messages_out_total")] as const
    const [received, delivered] = await traffic()
    for (const body of "abc") await member.send("metered", body)
    await member.pull("meter", "metered", 1)
    await member.call(15, { consumerGroup: "meter", topic: "metered", queueId: 0, commitOffset: 1 })
    expect(await traffic()).toEqual([received + 3, delivered + 2])
    await until(async () => (await metric('group_lag{[^}]*"meter"')) === 2, "the lag is measured", 30_000)
    expect((await world.broker.command("connection", "list")).stdout).toMatch(/rocketmq.*metered-client|metered-client.*rocketmq/)
  })

  it("tries a long filter on a part of the queue at a time, and misses nothing", async () => {
    await world.putTopic("sieved", { partitions: 1 })
    const text = "x".repeat(8192)
    for (const n of [0, 0, 1, 0, 0, 0, 1]) await client.send("sieved", "x", { n, text })
    const subscription = `n = 1${" OR n = 2".repeat(1800)}`
    const pull = (from: number) => client.pull("g", "sieved", from, { expressionType: "SQL92", subscription })
    expect(await pull(0)).toMatchObject({ code: 20, next: 2 })
    expect(await pull(2)).toMatchObject({ next: 4, messages: [{ offset: 2 }] })
    const grpc = grpcClients(() => port)
    expect(await receive(await grpc.simple("sieve", "sieved", new FilterExpression(subscription, 2)), 2)).toHaveLength(2)
    await grpc.stop()
  })

  // These come last: their users close the broker to clients without a key.
  it("does not open retry and dead-letter topics by default to a user who is denied a topic", async () => {
    await api("PUT", "tenants/mint", {})
    const clientOf = async (user: string) => {
      await api("PUT", `users/${user}?tenant=mint`, { password: "secret" })
      return open(await api("POST", "access-keys?tenant=mint", { user }))
    }
    const [clerk, guest] = [await clientOf("clerk"), await clientOf("guest")]
    const addRule = (effect: string, user: string, filter: string) =>
      api("POST", "acl/rules?tenant=mint", { effect, action: "all", who: { user }, filter })
    await addRule("deny", "clerk", "$SYS/#")
    await addRule("deny", "guest", "pay")
    for (const topic of ["%RETRY%pay", "%DLQ%pay", "%RETRY%news"]) {
      await clerk.call(105, { topic })
      await clerk.send(topic, "x", { RETRY_TOPIC: topic.endsWith("pay") ? "pay" : "news" })
      expect((await clerk.pull("g", topic, 0)).messages).toHaveLength(1)
      expect((await guest.pull("g", topic, 0)).code, topic).toBe(topic.endsWith("pay") ? 16 : 0)
    }
    expect(await guest.send("%RETRY%pay", "forged", { RETRY_TOPIC: "pay" })).toMatchObject({ code: 16 })
    await addRule("allow", "guest", "#")
    expect((await guest.pull("g", "%DLQ%pay", 0)).code).toBe(16)
    const amqp = await connect(`amqp://guest:secret@127.0.0.1:${world.amqpPort}/mint`)
    const channel = (await amqp.createChannel()).on("error", () => undefined)
    await expect(channel.assertQueue(".DLQ.early", { arguments: { "x-queue-type": "stream" } })).rejects.toThrow("ACCESS_REFUSED")
    const asStream = { arguments: { "x-queue-type": "stream" } }
    const owner = await connect(`amqp://clerk:secret@127.0.0.1:${world.amqpPort}/mint`)
    await (await owner.createChannel()).assertQueue(".DLQ.early", asStream)
    await owner.close()
    const visit = async () => (await amqp.createChannel()).on("error", () => undefined).checkQueue(".DLQ.early")
    await expect(visit()).rejects.toThrow("ACCESS_REFUSED")
    await api("POST", "acl/rules?tenant=mint", {
      effect: "allow",
      action: "subscribe",
      who: { user: "guest" },
      filter: ".DLQ.early"
    })
    expect(await visit()).toMatchObject({ queue: ".DLQ.early" })
    await amqp.close()
    await addRule("allow", "guest", ".DLQ.pay")
    expect((await guest.pull("g", "%DLQ%pay", 0)).messages).toHaveLength(1)
  })

  it("opens a retry topic only for messages of topics that the client may read", async () => {
    await api("PUT", "tenants/bank", {})
    const keyOf = async (user: string): Promise<AccessKey> => {
      await api("PUT", `users/${user}?tenant=bank`, { password: "secret" })
      return api("POST", "access-keys?tenant=bank", { user })
    }
    const [clerk, guest] = [await keyOf("clerk"), await keyOf("guest")]
    const allow = (user: string, filter: string) =>
      api("POST", "acl/rules?tenant=bank", { effect: "allow", action: "all", who: { user }, filter })
    await allow("clerk", "pay")
    for (const user of ["clerk", "guest"]) await allow(user, "$groups/#")
    expect(await api("PUT", "acl/default?tenant=bank", { effect: "deny" })).toMatchObject({ status: 200 })
    const [asClerk, asGuest] = [await open(clerk), await open(guest)]
    for (const topic of ["pay", "%RETRY%pay"]) await asClerk.call(105, { topic })
    expect(await asClerk.send("%RETRY%pay", "salary", { RETRY_TOPIC: "pay" })).toMatchObject({ code: 0 })
    expect((await asClerk.pull("pay", "%RETRY%pay", 0)).messages).toMatchObject([{ body: "salary" }])
    const answers = await Promise.all([
      asGuest.pull("pay", "%RETRY%pay", 0),
      asGuest.call(36, { group: "own", originTopic: "%RETRY%pay", offset: 0 }),
      asGuest.send("%RETRY%pay", "forged", { RETRY_TOPIC: "pay" }),
      asGuest.send("%RETRY%pay", "forged")
    ])
    expect(answers.map(({ code }) => code)).toEqual([16, 16, 16, 16])
    const grpc = grpcClients(() => port, guest)
    await expect((await grpc.simple("own", "%RETRY%pay")).receive()).rejects.toThrow("no right to read")
    await grpc.stop()
  })

  it("refuses a gRPC signature whose date is old or no date", async () => {
    await api("PUT", "tenants/dated", {})
    await api("PUT", "users/ann?tenant=dated", { password: "secret" })
    const { accessKey, secretKey } = await api("POST", "access-keys?tenant=dated", { user: "ann" })
    const session = connectHttp2(`http://127.0.0.1:${port}`)
    const isRefused = async (date: string) => {
      const signature = createHmac("sha1", secretKey).update(date).digest("hex")
      const call = session.request({
        ":method": "POST",
        ":path": "/apache.rocketmq.v2.MessagingService/Heartbeat",
        "x-mq-client-id": "dated",
        "x-mq-date-time": date,
        authorization: `MQv2-HMAC-SHA1 Credential=${accessKey}, SignedHeaders=x-mq-date-time, Signature=${signature}`
      })
      return Buffer.concat(await call.end(Buffer.alloc(5)).toArray()).includes("the signed date")
    }
    const inHours = (hours: number) => new Date(Date.now() + hours * 3_600_000).toISOString()
    const compact = (hours: number) => inHours(hours).replace(/[-:]|\.\d+/g, "")
    const dates = [compact(14), inHours(-12), compact(-16), compact(16), `${accessKey}plain`, ""]
    expect(await Promise.all(dates.map(isRefused))).toEqual([false, false, true, true, true, true])
    session.destroy()
  })

  it("logs both protocols in by access key, in the key's tenant", async () => {
    await api("PUT", "tenants/shop", {})
    const keyOf = async (user: string): Promise<AccessKey> => {
      await api("PUT", `users/${user}?tenant=shop`, { password: "secret" })
      return JSON.parse((await world.broker.command("rocketmq", "key", "add", user, "--tenant", "shop", "--json")).stdout)
    }
    const [ann, bob] = await Promise.all([keyOf("ann"), keyOf("bob")])
    const [asAnn, asBob] = [await open(ann), await open(bob)]
    expect(await asAnn.send("plain", "x")).toMatchObject({ code: 17 })
    await asAnn.call(105, { topic: "plain" })
    await asAnn.send("plain", "of the shop")
    const grpc = grpcClients(() => port, ann)
    expect(bodiesOf(await receive(await grpc.simple("g", "plain"), 1))).toEqual(["of the shop"])
    await grpc.stop()

    const half = locatorOf(await asAnn.send("plain", "half", { TRAN_MSG: true }))
    expect(await asBob.endTransaction(half, true)).toMatchObject({ code: 604 })
    expect(await asBob.pull("g", "plain", 1, { sysFlag: 4 })).toMatchObject({ code: 19 })
    await api("POST", "acl/rules?tenant=shop", { effect: "deny", action: "all", who: { user: "bob" }, filter: "$groups/g" })
    expect([(await asBob.pull("g", "plain", 0)).code, (await asBob.call(105, { topic: "%RETRY%g" })).code]).toEqual([16, 16])
    for (const key of [undefined, { ...ann, secretKey: "secret" }]) {
      asAnn.key = key
      expect(await asAnn.send("plain", "x")).toMatchObject({ code: 16 })
    }
    expect(JSON.stringify(await api("GET", "access-keys?tenant=shop"))).not.toContain(ann.secretKey)
    await api("DELETE", `access-keys/${ann.accessKey}?tenant=shop`)
    await until(() => asAnn.isClosed, "the key's client is disconnected")
    await api("DELETE", "users/bob?tenant=shop")
    await api("PUT", "users/bob?tenant=shop", { password: "secret" })
    expect(await (await open(bob)).call(105, { topic: "plain" })).toMatchObject({ code: 16 })
  })
})
