/**
 * The requests of `mqadmin`, and requests with replies. The real tool and client run in test/peers/rocketmq.
 */
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"
import { type AccessKey, type Answer, type Fields, locatorOf, messagesIn, RemotingClient } from "./RemotingClient.js"

let broker: BrokerProcess
let port = 0
let root: RemotingClient
let guest: RemotingClient
const keys = new Map<string, AccessKey>()
const opened: Array<RemotingClient> = []
const denied = 16

const api = async (method: string, path: string, body?: object) =>
  JSON.parse(
    (await (await fetch(`${broker.adminUrl}/api/v1/${path}`, { method, ...(body && { body: JSON.stringify(body) }) })).text()) ||
      "{}"
  )
const open = async (user: string) => {
  opened.push(await RemotingClient.open(port, keys.get(user)))
  return opened.at(-1) as RemotingClient
}
const putTopic = (topic: string, queues: number, by = root) =>
  by.call(17, { topic, readQueueNums: queues, writeQueueNums: queues, perm: 6 })
const json = ({ body }: Answer) => JSON.parse(String(body))
/** The values of a table by queue. */
const table = ({ body }: Answer) =>
  JSON.parse(
    `[${String(body)
      .slice(16, -2)
      .replace(/\{"brokerName"[^}]*\}:/g, "")}]`
  )
const find = async (topic: string, key: string, more: Fields = {}) =>
  messagesIn(
    (await root.call(12, { topic, key, maxNum: 32, beginTimestamp: 0, endTimestamp: "9223372036854775807", ...more })).body
  ).map(({ body }) => body)

beforeAll(async () => {
  port = await freePort()
  broker = await BrokerProcess.start({ settings: { "rocketmq.enabled": true, "rocketmq.tcp.port": port } })
  for (const user of ["root", "guest"]) {
    await api("PUT", `users/${user}`, { password: "a password", superuser: user === "root" })
    keys.set(user, await api("POST", "access-keys", { user }))
  }
  for (const filter of ["secret", "$groups/secret"]) {
    await api("POST", "acl/rules", { effect: "deny", action: "all", who: { user: "guest" }, filter })
  }
  ;[root, guest] = [await open("root"), await open("guest")]
  for (const topic of ["secret", "public"]) await putTopic(topic, 1)
})
afterAll(async () => {
  for (const { socket } of opened) socket.destroy()
  await broker?.remove()
})

it("answers a pull that waits while its connection sends the first heartbeat", async () => {
  await putTopic("waiting", 1)
  const consumer = await open("guest")
  const pulled = consumer.pull("g", "waiting", 0)
  expect((await consumer.heartbeat("named")).code).toBe(0)
  expect((await root.send("waiting", "a")).extFields).toMatchObject({ MSG_REGION: "DefaultRegion", TRACE_ON: "true" })
  const { body, messages } = await pulled
  expect(messages).toMatchObject([{ body: "a", properties: { MSG_REGION: "DefaultRegion" } }])
  expect([[...body.subarray(48, 52)], body.readUInt32BE(52)]).toEqual([[127, 0, 0, 1], root.socket.localPort])
})

it("creates, grows and deletes a topic, whose successor is empty", async () => {
  expect([(await putTopic("life", 2)).code, (await putTopic("life", 3)).code, (await putTopic("life", 2)).code]).toEqual([
    0, 0, 29
  ])
  for (const name of ["life", "wide"])
    expect(await putTopic(name, 1025)).toMatchObject({
      code: 29,
      remark: expect.stringContaining("limits.partitionsPerTopicMax")
    })
  await root.send("life", "a")
  expect(table(await root.call(202, { topic: "life" }))).toMatchObject([{ maxOffset: 1 }, { maxOffset: 0 }, { maxOffset: 0 }])
  for (const code of [215, 216]) expect((await root.call(code, { topic: "life" })).code).toBe(0)
  expect(json(await root.call(206)).topicList).not.toContain("life")
  await putTopic("life", 1)
  expect(table(await root.call(202, { topic: "life" }))).toEqual([{ minOffset: 0, maxOffset: 0, lastUpdateTimestamp: 0 }])
})

it("gives a group the start of an added queue, in which a new group has no offset", async () => {
  await putTopic("grown", 2)
  const queue = (queueId: number, consumerGroup = "early") => ({
    topic: "grown",
    consumerGroup,
    queueId,
    setZeroIfNotFound: "false"
  })
  expect((await root.call(15, { ...queue(0), commitOffset: 0 })).code).toBe(0)
  await putTopic("grown", 3)
  expect(await root.call(14, queue(2))).toMatchObject({ code: 0, extFields: { offset: "0" } })
  for (const other of [queue(1), queue(2, "late")]) expect((await root.call(14, other)).code).toBe(22)
})

it("does not let even a superuser delete a connector's own topic", async () => {
  await api("PUT", "connectors/kept", { type: "webhook", url: `http://127.0.0.1:${await freePort()}/`, filter: "kept/#" })
  expect((await root.call(215, { topic: "connector.kept" })).remark).toContain("delete the connector instead")
  expect(await api("GET", "topics/connector.kept")).toMatchObject({ mqttFilter: "kept/#" })
})

it("finds messages by key, id and place, also far from the end", async () => {
  await putTopic("found", 2)
  const sent = await root.send("found", "first", { KEYS: "one both", UNIQ_KEY: "ID1" })
  await Promise.all(Array.from({ length: 600 }, () => root.send("found", "both", { KEYS: "bother" })))
  await root.send("found", "second", { KEYS: "both" }, { e: 1 })
  expect((await find("found", "both")).sort()).toEqual(["first", "second"])
  expect(await find("found", "bother", { maxNum: 1000 })).toHaveLength(64)
  expect(await find("found", "both", { endTimestamp: 1 })).toEqual([])
  expect(await find("found", "ID1", { _UNIQUE_KEY_QUERY: true })).toEqual(["first"])
  const givenId = (await root.pull("g", "found", 0, { queueId: 1 })).messages[0]?.properties["UNIQ_KEY"] ?? ""
  expect(await find("found", givenId, { _UNIQUE_KEY_QUERY: true })).toEqual(["second"])
  expect(messagesIn((await root.call(33, { topic: "found", offset: locatorOf(sent) })).body)).toMatchObject([{ body: "first" }])
  expect((await root.call(33, { topic: "found", offset: 9999 })).code).toBe(1)
})

it("shows and resets the progress of a group, also while its push consumers run", async () => {
  await putTopic("progress", 1)
  for (const body of "abc") await root.send("progress", body)
  const group = { consumerGroup: "billing", group: "billing", topic: "progress" }
  await root.call(15, { ...group, queueId: 0, commitOffset: 2 })
  expect(table(await root.call(208, group))).toMatchObject([{ brokerOffset: 3, consumerOffset: 2 }])
  expect(json(await root.call(300, group))).toEqual({ groupList: ["billing"] })
  expect(table(await root.call(222, { ...group, timestamp: -1, isForce: false }))).toEqual([2])
  expect(table(await root.call(222, { ...group, timestamp: -1, isForce: true }))).toEqual([3])
  expect((await root.call(203, group)).code).toBe(206)

  const consumer = await open("root")
  const join = (consumeType: string) =>
    consumer.call(34, {}, { clientID: "one", consumerDataSet: [{ groupName: "billing", consumeType }] })
  await join("CONSUME_ACTIVELY")
  expect(json(await root.call(203, group))).toMatchObject({ connectionSet: [{ clientId: "one" }] })
  expect((await root.call(222, { ...group, timestamp: 0 })).remark).toContain("stop them first")
  await join("CONSUME_PASSIVELY")
  expect(table(await root.call(222, { ...group, timestamp: 0 }))).toEqual([0])
  await until(() => consumer.requests.some(({ code }) => code === 220), "the consumer is moved")
  expect(table(await root.call(208, group))).toMatchObject([{ consumerOffset: 0 }])
})

it("gives a reply to its requester once, if the responder may read the request", async () => {
  const requester = await open("root")
  const reply = (by: RemotingClient, id: string) =>
    by.call(325, { a: "g", b: "effectmq_REPLY_TOPIC", i: `CORRELATION_ID\u0001${id}\u0002` }, Buffer.from("pong"))
  await requester.send("secret", "ping", { CORRELATION_ID: "c1", REPLY_TO_CLIENT: "asker", TTL: 600_000 })
  await requester.heartbeat("asker")
  expect((await root.pull("g", "secret", 0)).messages).toMatchObject([{ properties: { CLUSTER: "effectmq" } }])
  const codes = [await reply(guest, "c1"), await reply(root, "other"), await reply(root, "c1"), await reply(root, "c1")]
  expect(codes.map(({ code }) => code)).toEqual([denied, 1, 0, 1])
  await until(() => requester.requests.length > 0, "the reply")
  expect(requester.requests.map(({ body, code }) => [code, String(body)])).toEqual([[326, "pong"]])
})

const queues = { readQueueNums: 9, writeQueueNums: 9 }
const requests: ReadonlyArray<readonly [code: number, fields: Fields, body?: object]> = [
  [12, { topic: "secret", key: "k" }],
  [17, { topic: "public", ...queues }],
  [17, { topic: "secret", ...queues }],
  [28, {}],
  [32, { topic: "secret", queueId: 0 }],
  [33, { topic: "secret", offset: 0 }],
  [102, { namespace: "ORDER_TOPIC_CONFIG", key: "public" }],
  [200, {}, { groupName: "open" }],
  [202, { topic: "secret" }],
  [203, { consumerGroup: "secret" }],
  [207, { groupName: "open" }],
  [208, { consumerGroup: "secret" }],
  [208, { consumerGroup: "open", topic: "secret" }],
  [215, { topic: "public" }],
  [216, { topic: "public" }],
  [222, { group: "secret", topic: "public", timestamp: 0 }],
  [222, { group: "open", topic: "secret", timestamp: 0 }],
  [300, { topic: "secret" }],
  [351, { topic: "secret" }]
]

const cases = requests.map(([code, fields, body]) => ({ code, fields, body }))

it.each(cases)("refuses request $code with $fields to a user without the right", async ({ body, code, fields }) => {
  expect((await guest.call(code, fields, body)).code).toBe(denied)
})

it("leaves out of lists what a user may not see", async () => {
  await root.heartbeat("root")
  for (const [consumerGroup, topic] of [
    ["open", "secret"],
    ["secret", "public"]
  ] as const)
    await root.call(15, { consumerGroup, topic, queueId: 0, commitOffset: 0 })
  expect(json(await guest.call(206)).topicList.filter((name: string) => /secret|public|^__/.test(name))).toEqual(["public"])
  expect(table(await guest.call(208, { consumerGroup: "open" }))).toEqual([])
  expect(json(await guest.call(300, { topic: "public" })).groupList).toEqual([])
  for (const groupName of ["open", "secret"]) expect((await root.call(200, {}, { groupName })).code).toBe(0)
  expect(Object.keys(json(await guest.call(201)).subscriptionGroupTable)).toEqual(["open"])
  const producers = async (by: RemotingClient) => String((await by.call(204, { producerGroup: "producers" })).body)
  expect(await producers(root)).toContain('"root"')
  expect(await producers(guest)).not.toContain('"root"')
})

it("refuses every admin request of a client whose id is banned", async () => {
  const client = await open("root")
  await api("PUT", "bans/clientId/banned", {})
  await client.heartbeat("banned")
  for (const [code, fields, body] of [...requests, [201, {}], [204, {}], [206, {}], [325, {}]] as typeof requests)
    expect((await client.call(code, fields, body)).code, `request ${code}`).toBe(denied)
})
