/**
 * RocketMQ's gRPC protocol with Apache's Node client.
 */
import { once } from "node:events"
import { connect } from "node:http2"
import { deflateSync, gzipSync } from "node:zlib"
import { ConsumeResult, FilterExpression, type MessageView } from "rocketmq-client-nodejs"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { makeCertificates } from "../../support/Certificates.js"
import { until } from "../../support/Until.js"
import { bodiesOf, field, grpcClients, receive } from "./GrpcClients.js"
import { RemotingClient } from "./RemotingClient.js"

const mebibyte = 1024 * 1024

describe.concurrent("RocketMQ over gRPC", () => {
  let broker: BrokerProcess
  let [port, tlsPort] = [0, 0]
  const files = makeCertificates()
  const clients = grpcClients(() => port)
  const api = async (method: string, path: string, body?: object) => {
    const response = await fetch(`${broker.adminUrl}/api/v1/${path}`, { method, ...(body && { body: JSON.stringify(body) }) })
    return JSON.parse((await response.text()) || "{}")
  }
  const sendAll = async (topic: string, messages: ReadonlyArray<{ body: string; tag?: string; messageGroup?: string }>) => {
    const producer = await clients.producer(topic)
    for (const message of messages) await producer.send({ ...message, topic, body: Buffer.from(message.body) })
    return producer
  }
  beforeAll(async () => {
    ;[port, tlsPort] = [await freePort(), await freePort()]
    const tls = { "rocketmq.tls.port": tlsPort, "rocketmq.tls.certFile": files.certFile, "rocketmq.tls.keyFile": files.keyFile }
    const settings = { "rocketmq.enabled": true, "rocketmq.tcp.port": port, "rocketmq.transactions.checkAfterMs": 300, ...tls }
    broker = await BrokerProcess.start({ settings: { ...settings, "limits.memoryBytesMax": 2 * mebibyte } })
  })
  afterAll(async () => {
    await clients.stop()
    await broker?.remove()
    files.remove()
  })

  it("delivers a message whole, also to a remoting client, and shows the lag", async () => {
    await api("PUT", "topics/whole", { partitions: 1 })
    const properties = new Map([["colour", "grün"]])
    const producer = await clients.producer("whole")
    const { messageId } = await producer.send({ topic: "whole", body: Buffer.from("a"), tag: "t", keys: ["k", "l"], properties })
    const consumer = await clients.simple("whole", "whole")
    const [message] = (await receive(consumer, 1)) as [MessageView]
    expect(message).toMatchObject({ messageId, tag: "t", keys: ["k", "l"], properties, deliveryAttempt: 1, corrupted: undefined })
    expect(await api("GET", "rocketmq-groups")).toContainEqual(expect.objectContaining({ group: "whole", lag: 1 }))
    await consumer.ack(message)
    expect(await api("GET", "rocketmq-groups/whole")).toMatchObject({ lag: 0, members: [{ clientId: consumer.clientId }] })
    const classic = await RemotingClient.open(port)
    const { messages } = await classic.pull("classic", "whole", 0)
    expect(messages).toMatchObject([{ body: "a", properties: { UNIQ_KEY: messageId, TAGS: "t", KEYS: "k l", colour: "grün" } }])
    classic.socket.destroy()
  })

  it("filters by tag and by SQL92", async () => {
    await sendAll(
      "filtered",
      ["a", "b", "c"].map((tag) => ({ body: tag, tag }))
    )
    expect(bodiesOf(await receive(await clients.simple("tags", "filtered", "a || c"), 2)).sort()).toEqual(["a", "c"])
    const bySql = await clients.simple("sql", "filtered", new FilterExpression("TAGS IN ('b')", 2))
    expect(bodiesOf(await receive(bySql, 1))).toEqual(["b"])
    await expect((await clients.simple("bad", "filtered", new FilterExpression("a >", 2))).receive()).rejects.toThrow("SQL92")
  })

  it("gives a message out again after its invisible time, and then to the dead-letter topic", async () => {
    await api("PUT", "rocketmq-groups/failing", { retriesMax: 1 })
    await sendAll("poison", [{ body: "x" }])
    const consumer = await clients.simple("failing", "poison")
    const [first] = (await receive(consumer, 1)) as [MessageView]
    await consumer.changeInvisibleDuration(first, 10)
    expect(await receive(consumer, 1, 10)).toMatchObject([{ messageId: first.messageId, deliveryAttempt: 2 }])
    await expect(consumer.ack(first)).rejects.toThrow("expired")
    expect(await consumer.receive()).toEqual([])
    expect(await receive(await clients.simple("undertaker", "%DLQ%failing"), 1)).toMatchObject([{ messageId: first.messageId }])
  })

  it("retries for a push consumer", async () => {
    await sendAll("pushed", [{ body: "x" }])
    const attempts: Array<number | undefined> = []
    await clients.push("pushed", "pushed", ({ deliveryAttempt }) =>
      attempts.push(deliveryAttempt) < 2 ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS
    )
    await until(async () => attempts.length > 1 && (await api("GET", "rocketmq-groups/pushed")).lag === 0, "it is consumed")
    expect(attempts).toEqual([1, 2])
  })

  it("gives an ordered group nothing behind a message that is not settled", async () => {
    await api("PUT", "rocketmq-groups/ordered", { ordered: true })
    await sendAll(
      "ordered",
      ["1", "2", "3"].map((body) => ({ body, messageGroup: "one" }))
    )
    const consumer = await clients.simple("ordered", "ordered")
    const [first] = (await receive(consumer, 1)) as [MessageView]
    expect(await consumer.receive()).toEqual([])
    await consumer.changeInvisibleDuration(first, 10)
    expect(bodiesOf(await receive(consumer, 3))).toEqual(["1", "2", "3"])
  })

  it("delays a message, unless it is recalled", async () => {
    const producer = await clients.producer("delayed")
    const later = (body: string, delay: number) => producer.send({ topic: "delayed", body: Buffer.from(body), delay })
    const { messageId, recallHandle } = await later("recalled", 600_000)
    await later("due", 300)
    const [message] = (await receive(await clients.simple("delayed", "delayed"), 1)) as [MessageView]
    expect(String(message.body)).toBe("due")
    expect(Date.now()).toBeGreaterThanOrEqual(Number(message.deliveryTimestamp))
    expect(await producer.recallMessage("delayed", recallHandle)).toMatchObject({ messageId })
    await expect(producer.send({ topic: "delayed", body: Buffer.from("x"), delay: 1e12 })).rejects.toThrow("366 days")
  })

  it("commits, rolls back, and asks about a transaction that stays open", async () => {
    const [commit, unknown] = [1, 0]
    const check = async ({ body }: MessageView) => (String(body) === "open" ? commit : unknown)
    const producer = await clients.producer("halves", { checker: { check } })
    for (const body of ["rollback", "commit", "open"] as const) {
      const transaction = producer.beginTransaction()
      await producer.send({ topic: "halves", body: Buffer.from(body) }, transaction)
      if (body !== "open") await transaction[body]()
    }
    const consumer = await clients.simple("halves", "halves")
    expect(bodiesOf(await receive(consumer, 2)).sort()).toEqual(["commit", "open"])
    expect(await consumer.receive()).toEqual([])
  })

  it("speaks HTTP/2 over TLS, and refuses what it does not know or cannot read", async () => {
    const session = connect(`https://127.0.0.1:${tlsPort}`, { rejectUnauthorized: false })
    const call = async (method: string, bytes: ReadonlyArray<number>) => {
      const headers = { ":method": "POST", ":path": `/apache.rocketmq.v2.MessagingService/${method}`, "x-mq-client-id": "raw" }
      const stream = session.request(headers).end(Buffer.from(bytes))
      const [[trailers], chunks] = await Promise.all([once(stream, "trailers"), stream.toArray()])
      return `${trailers["grpc-status"]} ${Buffer.concat(chunks)}`
    }
    expect(await call("PullMessage", [0, 0, 0, 0, 0])).toBe("12 ")
    expect(await call("SendMessage", [0, 127, 0, 0, 0])).toBe("8 ")
    expect(await call("SendMessage", [0, 0, 0, 0, 2, 10, 99])).toContain("malformed SendMessage request")
    expect(await call("Heartbeat", [0, 0, 0, 0, 0])).toMatch(/^0 .*OK$/s)
    session.destroy()
    await until(() => broker.output.includes("PullMessage is not supported"), "the refusal is logged")
  })

  it("counts unpacked bodies and unanswered requests against the memory budget", { concurrent: false }, async () => {
    for (const topic of ["packed", "parked"]) await api("PUT", `topics/${topic}`, { partitions: 1 })
    const classic = await RemotingClient.open(port)
    const session = connect(`http://127.0.0.1:${port}`).on("error", () => undefined)
    const request = (method: string, ...fields: ReadonlyArray<Buffer>) => {
      const bytes = Buffer.concat([Buffer.alloc(5), ...fields])
      bytes.writeUInt32BE(bytes.length - 5, 1)
      const headers = { ":method": "POST", ":path": `/apache.rocketmq.v2.MessagingService/${method}`, "x-mq-client-id": "large" }
      const stream = session.request(headers).on("error", () => undefined)
      stream.end(bytes)
      return stream
    }
    const send = async (body: Buffer) => {
      const gzipped = field(3, field(3, "id"), Buffer.from([40, 2]))
      const message = field(1, field(1, field(2, "packed")), gzipped, field(4, gzipSync(body)))
      const answer = String(Buffer.concat(await request("SendMessage", message).toArray()))
      return { answer, code: (await classic.send("packed", deflateSync(body), {}, { f: 1 })).code }
    }
    expect(await send(Buffer.alloc(3 * mebibyte))).toEqual({ answer: expect.stringContaining("no memory"), code: 2 })
    for (let times = 0; times < 5; times++) {
      expect(await send(Buffer.alloc(mebibyte / 2))).toEqual({ answer: expect.stringContaining("OK"), code: 0 })
    }

    const unknown = field(15, Buffer.alloc(1.25 * mebibyte))
    const oneMessage = Buffer.from([32, 1])
    const times = [field(5, Buffer.from([8, 60])), field(7, Buffer.from([8, 20]))]
    request("ReceiveMessage", field(1, field(2, "parked")), field(2, field(1, field(2, "parked"))), oneMessage, ...times, unknown)
    await until(async () => (await api("GET", "rocketmq-groups/parked")).members?.length === 1, "the poll waits")
    const [trailers] = await once(request("Heartbeat", unknown).resume(), "trailers")
    expect(trailers["grpc-status"]).toBe("8")
    session.destroy()
    classic.socket.destroy()
  })
})
