/**
 * A mirror of a scripted broker, for what no real one does on request: the API versions of Kafka 2.1, offsets in the billions, a response
 * without room for a partition, a damaged batch, and a marker that compaction has removed.
 */
import { setBaseOffset, transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import { markerBatch } from "@effectmq/schemas/record/TransactionMarker"
import { afterEach, beforeEach, expect, it } from "vitest"
import { Broker } from "../../support/MirrorSites.js"
import { batchAt, first, startSource } from "../../support/ScriptedSource.js"
import { until } from "../../support/Until.js"

let target: Broker

beforeEach(async () => {
  target = await Broker.start()
})
afterEach(() => target.remove())

it("copies offsets in the billions from Kafka 2.1, waits at a damaged batch, and ends a transaction whose marker is lost", async () => {
  const { log, port } = await startSource()
  await target.admin("PUT", "mirrors/old", { brokers: [`127.0.0.1:${port}`], topics: ["*"] })
  const reaches = (offset: number) =>
    until(async () => (await target.offset("orders", 0, -1).catch(() => 0)) === offset, `offset ${offset}`)
  await reaches(first + 3)
  await until(async () => (await target.committed("billing", "orders", 0)).committedOffset === first + 2, "the offset is copied")

  log.batches.push(batchAt(2 * first, { defect: "checksum" }))
  await target.shows("old", /batch at offset 18000000000 is damaged/)
  log.batches[1] = batchAt(2 * first)
  await reaches(2 * first + 3)
  for (const end of ["kill9", "stop"] as const) {
    await target.process[end]()
    await target.process.start()
    expect((await target.insist(() => target.read("orders", 0))).committedOffsets).toEqual([
      first + 1,
      first + 2,
      2 * first,
      2 * first + 1,
      2 * first + 2
    ])
  }

  // The first producer's transaction is aborted and compacted away, and its next one commits. The second's spans the gap, and commits.
  const base = 2 * first + 3
  const within = (offset: number, producerId: number) =>
    batchAt(offset, { producer: { producerId, producerEpoch: 0, baseSequence: 0, attributes: transactionalAttribute } })
  const commitAt = (offset: number, producerId: number) => {
    const marker = markerBatch({ producerId, producerEpoch: 0, isCommit: true, coordinatorEpoch: 0 }, Date.now())
    setBaseOffset(marker, offset)
    return marker
  }
  const surviving = within(base + 3, 2)
  log.batches.push(within(base, 1), surviving)
  await reaches(base + 6)
  log.batches.splice(2, 2, surviving, within(base + 7, 1), commitAt(base + 10, 1), commitAt(base + 11, 2))
  await reaches(base + 12)
  expect((await target.read("orders", 0)).committedOffsets.slice(5).map((offset) => offset - base)).toEqual([3, 4, 5, 7, 8, 9])

  // A gap of one offset ends the producer that writes again, and the other's next marker ends the other.
  log.batches.push(within(base + 12, 1), within(base + 15, 2))
  await reaches(base + 18)
  log.batches.splice(-2, 2, commitAt(base + 19, 1), within(base + 20, 2), commitAt(base + 23, 2))
  await reaches(base + 24)
  expect((await target.read("orders", 0)).committedOffsets.slice(11).map((offset) => offset - base)).toEqual([20, 21, 22])

  // The markers may lie beyond the response.
  log.batches.push(within(base + 24, 1), within(base + 27, 2))
  await reaches(base + 30)
  log.segmentEndOffset = base + 34
  log.batches.splice(-2, 2, batchAt(base + 31), commitAt(base + 34, 1), commitAt(base + 35, 2))
  await reaches(base + 36)
  expect((await target.read("orders", 0)).committedOffsets.slice(14).map((offset) => offset - base)).toEqual([31, 32, 33])

  // They may lie a megabyte further.
  log.batches.push(within(base + 36, 1), within(base + 39, 2))
  await reaches(base + 42)
  log.segmentEndOffset = base + 44
  const between = Array.from({ length: 100 }, (_, at) => batchAt(base + 43 + at, { records: [["large", 10_000, Date.now()]] }))
  log.batches.splice(-2, 2, ...between, commitAt(base + 143, 1), commitAt(base + 144, 2))
  await reaches(base + 145)

  // The gap cannot end two transactions whose producers both write again.
  log.batches.push(within(base + 145, 1), within(base + 148, 2))
  await reaches(base + 151)
  log.batches.splice(-2, 2, within(base + 152, 1), within(base + 155, 2))
  await target.shows("old", /compacted away the markers of transactions/)
})

it.each([
  [
    "a gap follows the copy",
    (batches: Array<Buffer>) => batches.push(batchAt(first + 10)),
    /longer than delete.retention.ms.*"state":"stopped"/
  ],
  [
    "the source has replaced the copy's last records",
    (batches: Array<Buffer>) =>
      batches.splice(1, 1, batchAt(first + 7, { records: [4, 5, 6].map((index) => [`key ${first + index}`, 10, Date.now()]) })),
    /"isResumable":true/
  ]
])("stops after an outage beyond delete.retention.ms if %s", async (_, compact, status) => {
  const retentionMs = 1000
  const { log, port } = await startSource({ "delete.retention.ms": `${retentionMs}` })
  log.batches.push(batchAt(first + 4))
  await target.admin("PUT", "mirrors/old", { brokers: [`127.0.0.1:${port}`], topics: ["*"] })
  await until(async () => (await target.offset("orders", 0, -1).catch(() => 0)) === first + 7, "the gap is copied")
  await target.process.kill9()
  const expiredAtMs = Date.now() + retentionMs
  compact(log.batches)
  await until(() => Date.now() > expiredAtMs, "the tombstones may have expired")
  await target.process.start()
  expect((await target.shows("old", status)).topics).toMatchObject([{ state: "stopped" }])
  expect(await target.offset("orders", 0, -1)).toBe(first + 7)
  await until(async () => JSON.stringify(await target.admin("GET", "alarms")).includes("mirror-stopped"), "the alarm is raised")
})

it("records when it was last complete, refuses impossible answers, and can fail over afterwards", async () => {
  const { log, port } = await startSource({ "delete.retention.ms": "1000" })
  await target.admin("PUT", "mirrors/old", { brokers: [`127.0.0.1:${port}`], topics: ["*"] })
  await until(async () => (await target.offset("orders", 0, -1).catch(() => 0)) === first + 3, "the batch is copied")
  const copiedAtMs = Date.now()
  // The first request is for the topic's configs, and the comparison of both sides makes one for the broker's.
  await until(() => log.configRequestCount > 2, "the mirror's slowest job has run again")
  log.batches.push(batchAt(2 ** 52))
  await target.shows("old", /too far ahead/)
  log.batches.pop()
  log.brokerCount = 1025
  await target.shows("old", /more than 1024 brokers/)
  expect((await target.admin("POST", "mirrors/old/failover")).state).toBe("promoted")
  const resources = [{ resourceType: 2, resourceName: "orders", configurationKeys: ["effectmq.mirror.origin"] }]
  const [{ value }] = (await target.call("DescribeConfigs", 4, { resources })).results[0].configs
  expect(JSON.parse(value).completeAtMs).toBeGreaterThan(copiedAtMs)
})
