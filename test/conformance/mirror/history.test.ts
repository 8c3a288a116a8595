/**
 * A mirror whose source no longer has the last copied batch, because it has compacted or deleted it, or has lost it and grown again.
 */
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import mqtt from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFailed, onTestFinished } from "vitest"
import { Broker } from "../../support/MirrorSites.js"
import { batchAt, first, startSource } from "../../support/ScriptedSource.js"
import { until } from "../../support/Until.js"

/** The first batch of the scripted source ends here. */
const base = first + 3

const keysAt = (offset: number, keys: ReadonlyArray<string | null>, partitionLeaderEpoch = 0) =>
  batchAt(offset, { records: keys.map((key) => [key, 10, Date.now()]), producer: { partitionLeaderEpoch } })

describe("a source without the last copied batch", { timeout: 30_000 }, () => {
  let target: Broker

  beforeAll(async () => {
    target = await Broker.start()
  }, 60_000)
  afterAll(() => target.remove())

  const end = () => target.offset("orders", 0, -1).catch(() => 0)
  const reaches = (offset: number) => until(async () => (await end()) === offset, `offset ${offset}`)

  /** Copies a source whose last batch is `tail`. `replaceTail` changes the source while the mirror is disconnected. */
  const copy = async (tail: Buffer, leaderEpoch = 0) => {
    const { disconnect, log, port } = await startSource()
    log.leaderEpoch = leaderEpoch
    log.batches.push(tail)
    onTestFailed(() => console.log(target.process.output.slice(-3000)))
    onTestFinished(async () => {
      await target.admin("DELETE", "mirrors/old")
      await target.admin("DELETE", "topics/orders")
    })
    await target.admin("PUT", "mirrors/old", { brokers: [`127.0.0.1:${port}`], topics: ["*"], groups: [] })
    await until(async () => (await end()) > base, "the tail is copied")
    const replaceTail = (...batches: ReadonlyArray<Buffer>) => {
      disconnect()
      log.batches.splice(1, log.batches.length, ...batches)
    }
    return { log, replaceTail }
  }

  it("is followed if later records replace the missing ones, also after a change of its leader", async () => {
    const { log, replaceTail } = await copy(keysAt(base, ["hot", "warm"]))
    Object.assign(log, { leaderEpoch: 1, epochEndOffset: base + 2 })
    replaceTail(keysAt(base + 50, ["hot"], 1), keysAt(base + 90, ["warm"], 1))
    await reaches(base + 91)
    replaceTail(log.batches[1], keysAt(base + 99, ["warm"], 1))
    await reaches(base + 100)
  })

  it("is stopped if a missing record has no successor, although it uses the same epoch", async () => {
    const { replaceTail } = await copy(keysAt(base, ["hot", "lost"]))
    replaceTail(keysAt(base + 50, ["hot"]))
    await target.shows("old", new RegExp(`only the copy has the record at offset ${base + 1}.*"state":"stopped"`))
    expect(await end()).toBe(base + 2)
    const { body, status } = await target.api("POST", "mirrors/old/resume", { topic: "orders" })
    expect([status, body.message]).toEqual([409, expect.stringContaining("cannot be resumed")])
    // The topic no longer follows its source, so the operator can keep its records for longer.
    await target.admin("PATCH", "topics/orders", { retentionMs: null, cleanup: "delete" })
  })

  it("is stopped by its leader epochs if all keys are replaced, also after a restart of the mirror", async () => {
    const { log, replaceTail } = await copy(keysAt(base, ["hot", "warm"]))
    await target.process.kill9()
    Object.assign(log, { leaderEpoch: 1, epochEndOffset: base })
    replaceTail(keysAt(base + 50, ["hot", "warm"], 1))
    await target.process.start()
    await target.shows("old", new RegExp(`leader epoch 0 ends at offset ${base + 2} here and at ${base} in the source`))
    expect(await end()).toBe(base + 2)
  })

  it("keeps its records and waits for the operator if an earlier epoch covers the offsets of the copied one", async () => {
    const { log, replaceTail } = await copy(keysAt(base, ["hot"], 1), 1)
    const epochAnswer = { leaderEpoch: 0 }
    Object.assign(log, { leaderEpoch: 2, epochEndOffset: base + 20, epochAnswer, startOffset: base + 10 })
    replaceTail(keysAt(base + 10, ["hot"]), keysAt(base + 20, ["hot"], 2))
    await target.shows("old", /"isResumable":true/)
    expect(await target.ends("orders", 0)).toMatchObject({ startOffset: first + 1, endOffset: base + 1 })
    await target.admin("POST", "mirrors/old/resume", { topic: "orders" })
    await reaches(base + 21)
  })

  it("is followed if only brokers may ask it for the end of an epoch", async () => {
    const { log, replaceTail } = await copy(keysAt(base, ["hot"]))
    log.epochAnswer = { errorCode: ErrorCode.clusterAuthorizationFailed, leaderEpoch: -1, endOffset: -1 }
    replaceTail(keysAt(base + 50, ["hot"]))
    await reaches(base + 51)
  })

  it("is followed if it forgets that it has deleted records of a later epoch, which the copy has skipped", async () => {
    const { log, replaceTail } = await copy(keysAt(base, ["hot"]))
    const skipped = keysAt(base + 1, ["hot", "warm"], 1)
    Object.assign(log, { leaderEpoch: 1, epochEndOffset: base + 1, startOffset: base + 3 })
    replaceTail(skipped)
    await reaches(base + 3)
    log.startOffset = base + 1
    replaceTail(skipped, keysAt(base + 3, ["hot"], 1))
    await reaches(base + 4)
  })

  it("leaves no record and no open transaction of the earlier history if it has deleted the whole overlap", async () => {
    const producer = { producerId: 5, producerEpoch: 0, baseSequence: 0, attributes: transactionalAttribute }
    const { log, replaceTail } = await copy(batchAt(base, { producer }))
    log.startOffset = base + 3
    replaceTail(keysAt(base + 3, ["new"]))
    await reaches(base + 4)
    expect(await target.read("orders", 0)).toMatchObject({ startOffset: base + 3, committedOffsets: [base + 3] })
  })

  it("waits for the operator if the records cannot decide, and asks again the next time", async () => {
    const { replaceTail } = await copy(keysAt(base, [null]))
    replaceTail(keysAt(base + 5, [null]))
    await target.shows("old", /"isResumable":true/)
    await until(async () => JSON.stringify(await target.admin("GET", "alarms")).includes("mirror resume"), "the alarm is raised")
    expect((await target.api("POST", "mirrors/old/promote", { timeoutSeconds: 1 })).body.message).toContain("is stopped")
    expect(await end()).toBe(base + 1)
    expect(await target.process.command("mirror", "resume", "old", "orders", "--yes")).toMatchObject({ code: 0 })
    await reaches(base + 6)
    for (const topic of ["orders", "unknown"])
      expect((await target.api("POST", "mirrors/old/resume", { topic })).status).toBe(409)
    replaceTail(keysAt(base + 9, ["next"]))
    await target.shows("old", /"isResumable":true/)
    expect(await end()).toBe(base + 6)
  })

  it("is not promoted before its history is compared, although it ends at the same offset", async () => {
    const { log, replaceTail } = await copy(keysAt(base, ["hot"]))
    log.emptyAnswersLeft = Number.POSITIVE_INFINITY
    replaceTail(keysAt(base, ["other"]))
    const promote = async (timeoutSeconds: number) => (await target.api("POST", "mirrors/old/promote", { timeoutSeconds })).body
    expect((await promote(1)).message).toContain("still compared with its source")
    log.emptyAnswersLeft = 0
    expect((await promote(20)).message).toContain("is stopped")
  })

  it("keeps a local MQTT filter, because the source has none", async () => {
    const { log } = await copy(keysAt(base, ["hot"]))
    await target.admin("PATCH", "topics/orders", { mqttFilter: "orders/#" })
    const { configRequestCount } = log
    await until(() => log.configRequestCount > configRequestCount, "the configs are copied again")
    const subscriber = await mqtt.connectAsync({ port: target.process.port, host: "127.0.0.1", reconnectPeriod: 0 })
    onTestFinished(() => subscriber.endAsync(true))
    const received: Array<string> = []
    subscriber.on("message", (topic) => received.push(topic))
    await subscriber.subscribeAsync("orders/#", { qos: 1 })
    log.batches.push(keysAt(base + 1, ["orders/1"]))
    await until(() => received.includes("orders/1"), "the record arrives")
    expect((await target.admin("GET", "topics/orders")).mqttFilter).toBe("orders/#")
  })
})
