/**
 * A mirror between two brokers: what it copies, what its topics refuse, and when it stops.
 */
import { cpSync, readFileSync, rmSync } from "node:fs"
import amqp from "amqplib"
import mqtt from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFailed, onTestFinished } from "vitest"
import { buildBatch, codecs } from "../../../packages/kafka/test/support/batches.js"
import { Broker, caughtUp, expectEqualLogs, type Log, stepsOf } from "../../support/MirrorSites.js"
import { amqpAt } from "../../support/Pipelines.js"
import { until } from "../../support/Until.js"
import { type Fields, RawKafkaClient } from "../RawKafkaClient.js"

const policyViolation = 44
const keys = (count: number, prefix = "k") => Array.from({ length: count }, (_, index) => `${prefix}${index}`)
const one = (key: string) => ({ records: [[key, 10, Date.now()] as const] })

describe("a mirror of another broker", { timeout: 60_000 }, () => {
  let source: Broker
  let target: Broker

  beforeAll(async () => {
    ;[source, target] = await Promise.all([Broker.start(), Broker.start()])
  }, 60_000)
  afterAll(() => Promise.all([source.remove(), target.remove()]))

  /** Mirrors the topics whose names begin with `name`. */
  const mirror = async (name: string, options: object = {}) => {
    onTestFailed(() => console.log(target.process.output.slice(-4000)))
    onTestFinished(async () => void (await target.api("DELETE", `mirrors/${name}?loss=accept`)))
    await target.admin("PUT", `mirrors/${name}`, { brokers: [source.address], topics: [`${name}*`], ...options })
  }
  const refusalOfPromotion = async (name: string) => {
    const { body, status } = await target.api("POST", `mirrors/${name}/promote`, { timeoutSeconds: 2 })
    expect(status, JSON.stringify(body)).toBe(409)
    return body.message
  }

  it("copies codecs, deleted prefixes and transactions, follows the source, and aborts open transactions at a failover", async () => {
    await source.createTopic("a", 1, { "retention.ms": "-1", "effectmq.durability": "os" })
    for (const codec of codecs) await source.produce("a", 0, keys(4), { codec })
    await source.deleteBefore("a", 0, 2)
    const producer = await source.insist(() => source.initProducer("a"))
    for (const isCommit of [true, false, true]) {
      await source.produceWithin(producer, "a", 0, one("in a transaction"))
      await source.endTransaction(producer, isCommit)
    }
    await source.produceWithin(producer, "a", 0, one("open"))
    await source.commit("billing", "a", 0, 9)
    await source.createTopic("a-left-out")
    await mirror("a", { excludedTopics: ["*-out"] })
    expect(await expectEqualLogs(source, target, "a")).toMatchObject({ startOffset: 2, stableOffset: 26, endOffset: 27 })
    expect(await target.configs("a")).toMatchObject({ "retention.ms": "-1", "effectmq.durability": "fsync" })

    await source.admin("PATCH", "topics/a", { partitions: 2, retentionMs: 3_600_000 })
    await source.createTopic("a-later")
    await source.produce("a", 1, keys(3))
    await source.produce("a-later", 0, keys(3))
    await source.deleteBefore("a", 0, 11)
    for (const [topic, partition] of [
      ["a", 0],
      ["a", 1],
      ["a-later", 0]
    ] as const)
      await expectEqualLogs(source, target, topic, partition)
    await until(async () => (await target.configs("a"))["retention.ms"] === "3600000", "the config is copied")
    expect(await target.committed("billing", "a", 0)).toMatchObject({
      committedOffset: 9,
      committedLeaderEpoch: -1,
      metadata: "note"
    })
    expect((await target.api("GET", "topics/a-left-out")).status).toBe(404)

    expect(await refusalOfPromotion("a")).toContain("open transaction at offset 26 in partition 0 of a")
    const { topics } = await target.admin("POST", "mirrors/a/failover")
    expect(topics[0]).toMatchObject({ state: "promoted", losses: [{ partition: 0, endOffset: 27, abortedTransactions: 1 }] })
    const log = await target.read("a", 0)
    expect([log.stableOffset, log.committedOffsets.slice(-2)]).toEqual([28, [20, 24]])

    // A local producer with the id of the source's would otherwise be taken for it, and its first batch dropped as a retry.
    await target.process.kill9()
    await target.process.start()
    const { producerEpoch, producerId } = producer
    const answer = await target.send(
      "a",
      0,
      buildBatch({ ...one("local"), producer: { producerId, producerEpoch, baseSequence: 0 } })
    )
    expect(answer).toMatchObject({ errorCode: 0, baseOffset: 28 })
  })

  it("copies offsets both ways up to the copied end, but leaves the groups of local consumers alone", async () => {
    await source.createTopic("b")
    await source.produce("b", 0, keys(10))
    await mirror("b")
    await caughtUp(source, target, "b")
    const member = await RawKafkaClient.open(target.port)
    onTestFinished(() => void member.socket.destroy())
    expect(await member.joined("active", 60_000)).toBe(0)
    await target.commit("moved", "b", 0, 8)
    for (const group of ["active", "moved"]) await source.commit(group, "b", 0, 5)
    for (const [offset, copied] of [
      [7, 7],
      [3, 3],
      [99, 10]
    ] as const) {
      await source.commit("follows", "b", 0, offset)
      await until(async () => (await target.committed("follows", "b", 0)).committedOffset === copied, `the offset is ${copied}`)
    }
    expect([
      (await target.committed("active", "b", 0)).committedOffset,
      (await target.committed("moved", "b", 0)).committedOffset
    ]).toEqual([-1, 8])
  })

  it("serves MQTT and AMQP readers, and refuses writes from Kafka, MQTT, AMQP, rules and the admin API until it is promoted", async () => {
    await source.createTopic("c", 1, { "effectmq.mqtt.filter": "plant/#" })
    const [there, here] = await Promise.all(
      [source, target].map(({ process }) => amqp.connect(`amqp://127.0.0.1:${process.amqpPort}`))
    )
    for (const connection of [there, here]) connection.on("error", () => {})
    onTestFinished(async () => void (await Promise.allSettled([there.close(), here.close()])))
    const declared = async (connection: typeof here) => {
      const channel = await connection.createConfirmChannel()
      channel.on("error", () => {})
      await channel.assertQueue("c-stream", { durable: true, arguments: { "x-queue-type": "stream" } })
      return channel
    }
    const publisher = await declared(there)
    publisher.sendToQueue("c-stream", Buffer.from("streamed"), { headers: { line: "north" } })
    await publisher.waitForConfirms()
    await mirror("c")
    await caughtUp(source, target, "c")
    await expectEqualLogs(source, target, "c-stream")

    const connect = ({ process }: Broker) =>
      mqtt.connectAsync({ port: process.port, host: "127.0.0.1", protocolVersion: 5, reconnectPeriod: 0 })
    const [device, subscriber] = [await connect(source), await connect(target)]
    onTestFinished(async () => void (await Promise.all([device.endAsync(true), subscriber.endAsync(true)])))
    const received: Array<string> = []
    subscriber.on("message", (_, payload) => received.push(String(payload)))
    await subscriber.subscribeAsync("plant/1", { qos: 1 })
    await device.publishAsync("plant/1", "reading", { qos: 1 })
    const channel = await declared(here)
    await channel.prefetch(10)
    await channel.consume("c-stream", (message) => received.push(`${message?.content} ${message?.properties.headers?.line}`), {
      arguments: { "x-stream-offset": "first" }
    })
    await until(
      () => received.length === 2,
      () => `both arrive: ${received}`
    )
    expect(received.toSorted()).toEqual(["reading", "streamed north"])

    await target.admin("PUT", "amqp/policies/short", { pattern: "^c-stream$", definition: { "max-length-bytes": 1 } })
    await until(() => target.process.output.includes("takes this from its source"), "the policy's retention is refused")
    expect((await target.configs("c-stream"))["retention.bytes"]).toBe("-1")

    const refused = await target.send("c-stream", 0, buildBatch(one("k")))
    expect(refused).toMatchObject({ errorCode: policyViolation, errorMessage: expect.stringContaining("read-only") })
    await expect(target.deleteBefore("c", 0, 1)).rejects.toThrow(`error ${policyViolation}`)
    await expect(subscriber.publishAsync("plant/2", "local", { qos: 1 })).rejects.toThrow()
    channel.sendToQueue("c-stream", Buffer.from("local"))
    await expect(channel.waitForConfirms()).rejects.toThrow()
    expect((await target.api("POST", "records/c-stream", { payload: "local" })).body.message).toContain("read-only")
    await target.createTopic("input")
    await target.admin("PUT", "rules/into", {
      sql: 'SELECT 1 AS one FROM "$topics/input"',
      actions: [{ to: "topic", topic: "c-stream" }]
    })
    await target.produce("input", 0, ["k"])
    await until(async () => JSON.stringify(await target.admin("GET", "rules/into")).includes("read-only"), "the rule is refused")
    const { settings } = await target.admin("GET", "topics/c-stream")
    await target.admin("PATCH", "topics/c-stream", { settings: settings.filter(({ key }: Fields) => key !== "effectmq.mirror") })
    expect((await target.send("c-stream", 0, buildBatch(one("k")))).errorCode).toBe(policyViolation)
    for (const topic of ["c", "c-stream"]) expect(await target.offset(topic, 0, -1), topic).toBe(1)

    expect((await target.admin("POST", "mirrors/c/promote")).state).toBe("promoted")
    await until(async () => (await target.offset("c-stream", 0, -1)) === 2, "the rule writes")
  })

  it("cancels the consumers of a stream whose source gets another partition", async () => {
    await source.createTopic("widened")
    await mirror("widened")
    await caughtUp(source, target, "widened")
    const { channel } = await amqpAt(target.process.amqpPort)
    await channel.assertQueue("widened", { arguments: { "x-queue-type": "stream" } })
    await channel.prefetch(1)
    const cancelled = () => new Promise((resolve) => channel.consume("widened", resolve))
    const first = cancelled()
    await source.admin("PATCH", "topics/widened", { partitions: 2 })
    expect([await first, await cancelled()]).toEqual([null, null])
  })

  it("refuses local changes of the configs and partitions that it follows, until it is promoted", async () => {
    await source.createTopic("g", 1, { "retention.ms": "-1", "segment.ms": "3600000" })
    await source.produce("g", 0, keys(3))
    await mirror("g")
    await caughtUp(source, target, "g")
    const before = await target.configs("g")
    const refused = (name: string) => ({
      errorCode: policyViolation,
      errorMessage: expect.stringContaining(`"${name}": the topic g takes this from its source until the mirror g is promoted`)
    })
    const alter = async (api: string, name: string, value: string, validateOnly = false) => {
      const resources = [{ resourceType: 2, resourceName: "g", configs: [{ name, value }] }]
      return (await target.call(api, 1, { resources, validateOnly })).responses[0]
    }
    for (const [name, value] of Object.entries({
      "retention.ms": "1",
      "retention.bytes": "1",
      "cleanup.policy": "compact",
      "delete.retention.ms": "1",
      "segment.ms": "1",
      "effectmq.mqtt.filter": "g/#"
    }))
      for (const validateOnly of [true, false])
        expect(await alter("IncrementalAlterConfigs", name, value, validateOnly)).toMatchObject(refused(name))
    expect(await alter("AlterConfigs", "retention.ms", "1")).toMatchObject({ errorCode: policyViolation })
    const grow = { topics: [{ name: "g", count: 2, assignments: null }], timeoutMs: 10_000 }
    expect((await target.call("CreatePartitions", 2, grow)).results[0]).toMatchObject(refused("partitions"))
    await expect(target.deleteBefore("g", 0, 1)).rejects.toThrow(`error ${policyViolation}`)
    for (const change of [{ retentionMs: 1 }, { retentionBytes: 1 }, { cleanup: "compact" }, { partitions: 2 }, { settings: [] }])
      expect(await target.api("PATCH", "topics/g", change)).toMatchObject({
        status: 400,
        body: { message: expect.stringContaining("takes this from its source") }
      })
    expect(await target.configs("g")).toEqual(before)

    for (const [name, value] of Object.entries({ "min.insync.replicas": "1", "effectmq.durability": "os" }))
      expect(await alter("IncrementalAlterConfigs", name, value)).toMatchObject({ errorCode: 0 })
    await target.admin("POST", "mirrors/g/promote", {})
    expect(await alter("IncrementalAlterConfigs", "retention.ms", "3600000")).toMatchObject({ errorCode: 0 })
  })

  it("is not promoted while the source receives records, or a chosen topic is not a copy, and ignores a forged mark", async () => {
    await source.createTopic("d")
    await mirror("d")
    await caughtUp(source, target, "d")
    await source.createTopic("unchosen")
    await target.admin("PUT", "topics/unchosen", { settings: (await target.admin("GET", "topics/d")).settings })
    expect((await target.admin("GET", "mirrors/d")).topics).toMatchObject([{ name: "d" }])
    let refusal: string | undefined
    const refusing = refusalOfPromotion("d").then((message) => (refusal = message))
    await until(async () => (await source.produce("d", 0, ["k"])) ?? refusal !== undefined, "the promotion ends")
    expect(await refusing).toContain("the source still receives records")
    for (const broker of [target, source]) await broker.createTopic("d-own")
    expect(await refusalOfPromotion("d")).toContain("topic d-own: it exists here, and is not a copy")
    await target.produce("d-own", 0, ["still writable"])
  })

  it("keeps to its rate, and continues at the source's start if records are deleted before they are copied", async () => {
    await source.createTopic("e")
    for (let batch = 0; batch < 20; batch++) await source.produce("e", 0, keys(30))
    await mirror("e", { bytesPerSecondMax: 2048 })
    const [{ lag }] = (await target.shows("e", /"lag":[1-9]/)).topics
    expect(lag).toBeGreaterThan(400)
    await source.deleteBefore("e", 0, 575)
    await expectEqualLogs(source, target, "e")
    await target.shows("e", /"skipped":[1-9]/)
  })

  describe("whose source has a backup", () => {
    const names = ["f-again", "f-grown", "f-short", "f-untouched"]

    beforeAll(async () => {
      for (const name of names) await source.createTopic(name)
      for (const name of names) await source.produce(name, 0, keys(5))
      const { dataDir } = source.process
      await source.process.stop()
      cpSync(dataDir, `${dataDir}.copy`, { recursive: true })
      await source.process.start()
      for (const name of ["f-grown", "f-short"]) await source.produce(name, 0, keys(5, "lost"))
    })

    it("stops a topic that was created again, or restored, whether it is shorter now or has grown since", async () => {
      const { dataDir } = source.process
      await mirror("f", { lagAlarmSeconds: 1 })
      for (const name of names) await caughtUp(source, target, name)
      const before: Array<Log> = []
      for (const name of names.slice(0, 3)) before.push(await target.read(name, 0))

      await source.process.kill9()
      const alarms = async () => JSON.stringify((await target.admin("GET", "alarms")).active)
      await until(async () => (await alarms()).includes("mirror-lagging"), "the lag alarm is raised")
      target.process.pause()
      rmSync(dataDir, { recursive: true })
      cpSync(`${dataDir}.copy`, dataDir, { recursive: true })
      rmSync(`${dataDir}.copy`, { recursive: true })
      await source.process.start()
      await source.admin("DELETE", "topics/f-again")
      await source.createTopic("f-again")
      for (const name of ["f-again", "f-grown", "f-untouched"])
        for (const _ of [1, 2, 3]) await source.produce(name, 0, keys(5, "new"))
      target.process.resume()

      const { topics } = await target.shows("f", /("state":"stopped".*){3}/)
      expect(topics.slice(0, 3).map(({ problem }) => problem)).toEqual([
        "the source's topic was deleted and created again",
        expect.stringContaining("other records at offset 5"),
        expect.stringContaining("ends at offset 10 here and at 5 in the source")
      ])
      await expectEqualLogs(source, target, "f-untouched")
      for (const [index, log] of before.entries()) expect(await target.read(names[index], 0)).toEqual(log)
      await until(async () => (await alarms()).includes("mirror-stopped"), "the alarm is raised")
      expect(await (await fetch(`${target.process.adminUrl}/metrics`)).text()).toMatch(
        /^effectmq_mirror_stopped_topics\{.*name="f".*\} 3$/m
      )
      expect(await refusalOfPromotion("f")).toContain("is stopped")
    })
  })
})

/** Each test continues with the sites as the test before it has left them. */
describe("two sites that follow the manual", () => {
  const page = "docs/how-to/second-site.md"
  let a: Broker
  let b: Broker
  let [follow, switchSites, failOver, comeBack, report, copyAgain]: ReturnType<typeof stepsOf> = []

  beforeAll(async () => {
    ;[a, b] = await Promise.all([Broker.start(), Broker.start()])
    const replacements = {
      "site-a.example.com:9092": a.address,
      "site-b.example.com:9092": b.address,
      "/mnt/backups": a.process.dataDir
    }
    const steps = stepsOf(page, undefined, { "site A": a, "site B": b }, replacements)
    expect(steps).toHaveLength(6)
    ;[follow, switchSites, failOver, comeBack, report, copyAgain] = steps
  })
  afterAll(() => Promise.all([a.remove(), b.remove()]))

  it("set up the second site, and switch to it as planned", async () => {
    for (const topic of ["orders", "payments"]) await a.createTopic(topic)
    await follow()
    for (const topic of ["orders", "payments"]) await a.produce(topic, 0, keys(60))
    await a.commit("billing", "orders", 0, 42)

    const { topicId } = await a.admin("GET", "topics/orders")
    await switchSites()
    expect((await b.committed("billing", "orders", 0)).committedOffset).toBe(42)
    await b.produce("orders", 0, keys(40))
    await expectEqualLogs(b, a, "orders")
    expect((await a.admin("GET", "topics/orders")).topicId).toBe(topicId)
    expect((await a.send("orders", 0, buildBatch(one("k")))).errorCode).toBe(policyViolation)
  })

  it("fail over when that site is lost", async () => {
    await a.process.kill9()
    await b.produce("orders", 0, keys(5, "only-b-"))
    await b.process.kill9()
    await a.process.start()
    expect(await failOver()).toContain(
      "orders, partition 0: the source's end is not known, so offsets from 100 on may be missing"
    )
    for (const topic of ["orders", "payments"]) await a.produce(topic, 0, keys(10, "new"))
  })

  it("bring the lost site back", async () => {
    await b.process.start()
    await comeBack()
    await b.shows("from-a", /"state":"stopped"/)
    const text = readFileSync(new URL(`../../../${page}`, import.meta.url), "utf8")
    const [, line = "the page shows no report"] = /```text\n(.*)\n/.exec(text) ?? []
    expect(await report()).toContain(line)
    await expectEqualLogs(a, b, "payments")
    await copyAgain()
    expect(readFileSync(`${a.process.dataDir}/orders-0.jsonl`, "utf8").trim().split("\n")).toHaveLength(5)
    expect((await expectEqualLogs(a, b, "orders")).endOffset).toBe(110)
  })
})
