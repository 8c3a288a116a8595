/**
 * A mirror at its limits: the partitions of a topic, and the quotas of its tenant.
 */
import { limits } from "@effectmq/metadata/core/limits"
import { expect, it, onTestFinished } from "vitest"
import { Broker, caughtUp, expectEqualLogs } from "../../support/MirrorSites.js"
import { startSource } from "../../support/ScriptedSource.js"
import { until } from "../../support/Until.js"

it("refuses a topic with too many partitions at once, and fails over the largest one", { timeout: 60_000 }, async () => {
  const partitionsMax = limits.partitionsPerMirroredTopicMax
  const [target, { log, port }] = [await Broker.start({ "limits.partitionsPerTopicMax": 5000 }), await startSource()]
  onTestFinished(() => target.remove())
  const topic = () => target.api("GET", "topics/orders")

  log.partitionCount = 3000
  await target.admin("PUT", "mirrors/old", { brokers: [`127.0.0.1:${port}`], topics: ["*"], groups: [] })
  await target.shows("old", /topic orders: it has 3000 partitions in the source, and a mirrored topic can have at most 1024/)
  expect((await topic()).status).toBe(404)

  log.partitionCount = partitionsMax
  await until(async () => (await topic()).status === 200, "the topic is created")
  log.partitionCount = partitionsMax + 1
  await target.shows("old", /it has 1025 partitions in the source/)
  expect((await target.api("POST", "mirrors/old/promote", { timeoutSeconds: 1 })).body.message).toContain("1025 partitions")

  await target.admin("POST", "mirrors/old/failover", {})
  await target.shows("old", /"state":"promoted"/)
  expect((await target.admin("GET", "mirrors/old")).topics).toMatchObject([{ partitions: partitionsMax, state: "promoted" }])
})

it("holds a mirror to the rate and the stored bytes of its tenant, and counts what it copies", { timeout: 60_000 }, async () => {
  const [source, target] = await Promise.all([Broker.start(), Broker.start()])
  onTestFinished(async () => void (await Promise.all([source.remove(), target.remove()])))
  const usage = () => target.admin("GET", "tenants/default/usage")
  const produce = async (count: number) => {
    for (let index = 0; index < count; index++) await source.produce("orders", 0, [..."0123456789"])
  }
  await source.createTopic("orders")
  await produce(100)

  await target.admin("PUT", "tenants/default", { publishMessagesPerSecondMax: 5 })
  await target.admin("PUT", "mirrors/old", { brokers: [source.address], topics: ["orders"], groups: [] })
  await until(async () => (await usage()).throttledPublishes >= 20, "the mirror has been slowed twice")
  expect((await usage()).messagesIn).toBeLessThan(500)
  await target.admin("PUT", "tenants/default", { publishMessagesPerSecondMax: null })
  await caughtUp(source, target, "orders")
  expect((await usage()).messagesIn).toBe(1000)

  await target.admin("PUT", "tenants/default", { storedBytesMax: 1000 })
  await target.shows("old", /see its quota storedBytesMax/)
  await produce(10)
  expect(await usage()).toMatchObject({ messagesIn: 1000, refusedPublishes: 0 })

  // These promotions would outlast the test if they waited for their timeout.
  const refusalOf = async (mirror: string) =>
    (await target.api("POST", `mirrors/${mirror}/promote`, { timeoutSeconds: 120 })).body.message
  expect(await refusalOf("old")).toMatch(
    /quota of stored bytes, .* at 1100 in the source.* tenant alter default --stored-bytes-max/
  )
  await source.createTopic("empty")
  await target.admin("PUT", "mirrors/late", { brokers: [source.address], topics: ["empty"], groups: [] })
  await target.shows("late", /see its quota storedBytesMax/)
  expect(await refusalOf("late")).toContain("quota of stored bytes, and the comparison with the source is unfinished")

  await target.admin("PUT", "tenants/default", { storedBytesMax: null })
  await expectEqualLogs(source, target, "orders")
})
