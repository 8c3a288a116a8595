/**
 * A mirror whose source has a topic at the limit of partitions, or beyond it.
 */
import { limits } from "@effectmq/metadata/core/limits"
import { expect, it, onTestFinished } from "vitest"
import { Broker } from "../../support/MirrorSites.js"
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
