/**
 * The cases of the benchmark `size` that use Kafka.
 */
import assert from "node:assert/strict"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { sleep } from "../processes.mjs"
import { pooled, range, sum } from "../scale/tasks.mjs"
import { batchOf, GroupMember, KafkaClient, ShareSessions } from "./KafkaClient.mjs"
import { openDashboard } from "./openDashboard.mjs"
import { retried, slices } from "./Run.mjs"

const partitions = async (run, count) => {
  const kafka = new KafkaClient(run)
  const names = slices(Math.ceil(count / 10), 100).map((slice) => slice.map((at) => `topic-${at}`))
  await run.step("create topics of 10 partitions", () => pooled(names.length, 1, (at) => kafka.create(names[at], 10)))
  let all = await kafka.partitions()
  const records = batchOf(range(5), 40)
  const writeToEach = () =>
    pooled(Math.ceil(all.length / 500), 1, (at) => kafka.produce(all.slice(at * 500, at * 500 + 500), records))
  await run.step("first write to each", writeToEach)
  await run.step("second write to each", writeToEach)
  await run.memory("filled", count)
  await run.settleAndIdle()
  await run.step("metadata of all", () => kafka.partitions())
  await run.step("metadata of one topic, 200 times", () => pooled(200, 1, () => kafka.partitions(["topic-0"])))
  await run.step("end offsets of all", () => kafka.offsets(all))
  await run.step("offsets by time of a tenth", () => kafka.offsets(all.slice(0, Math.ceil(count / 10)), 1))
  await run.step("fetch from all", () => kafka.fetch(all, 0))
  await run.step("empty fetch from all", () => kafka.fetch(all, 10, 100))
  await run.step("commit all", () => retried(() => kafka.commit("group", all, 1)))
  await run.step("committed offsets of all", async () => assert.equal(await kafka.committedCount("group"), all.length))
  await run.read("/metrics", "/topics", "/topics/topic-0/partitions", "/groups", "/groups/group", "/backlog", "/status")
  await openDashboard(run)
  await run.settleAndIdle("idle, with a group on all")
  const check = async (names) => assert((await kafka.offsets(await kafka.partitions(names))).every(({ offset }) => offset === 10))
  let killedMs = performance.now()
  await run.crash(async () => {
    // These 100 partitions are spread over all shard groups.
    await check(names[0].slice(0, 10))
    const seconds = (performance.now() - killedMs) / 1000
    await retried(check)
    killedMs = performance.now()
    return `100 partitions answer after ${seconds.toFixed(1)} s, and then all`
  })
  await run.crashAll(() => check(names[0].slice(0, 10)))
  await run.step("write to each after the restart", () =>
    retried(async () => {
      all = await kafka.partitions()
      await writeToEach()
    })
  )
  await run.step("create one more topic, 10 times", () => pooled(10, 1, (at) => kafka.create([`more-${at}`], 1)))
  await run.step("delete a topic, 10 times", () => pooled(10, 1, (at) => kafka.delete([names[0][at]])))
}

/** Every partition gets 80 KB in batches of 4 KB. At the full size, the write-ahead log is checkpointed several times. */
const spread = async (run, count) => {
  const kafka = new KafkaClient(run)
  for (const [at, slice] of slices(count, 1000).entries()) await kafka.create([`topic-${at}`], slice.length)
  const all = await kafka.partitions()
  const requests = slices(count, 100).map((slice) => slice.map((at) => all[at]))
  const records = batchOf(range(72), 45)
  await run.step("20 writes to each", () =>
    pooled(20 * requests.length, 5, (at) => kafka.produce(requests[at % requests.length], records))
  )
  await run.memory("filled", count)
  await run.settleAndIdle()
  await run.crash(async () => kafka.offsets(await kafka.partitions()))
}

/** The members of these cases send no heartbeats during other steps, which take minutes on a busy machine. */
const keepMembers = (kafka, groupId, type) => kafka.configureGroup(groupId, `${type.toLowerCase()}.session.timeout.ms`, 1_800_000)

/** One member takes all partitions, gives half of them to a second one, and takes them back. */
const rebalance = async (run, kafka, all, { name, subscription, type }) => {
  const step = (what, work) => run.step(`${name}: ${what}`, work)
  const groupId = name.replaceAll(" ", "-")
  const [first, second] = ["first", "second"].map((memberId) => new GroupMember(kafka, { groupId, memberId, subscription, type }))
  await keepMembers(kafka, groupId, type)
  await step("join", () => first.sendAllFields())
  await step("receive the assignment", () => first.untilAssigned(all.length))
  if (type === "Consumer") {
    await step("acknowledge it", () => first.acknowledge())
    await step("commit", () => kafka.commit(groupId, all, 0, first))
    await step("committed offsets", async () => assert.equal(await kafka.committedCount(groupId, all), all.length))
  }
  await step("heartbeat with all fields", () => first.sendAllFields())
  await step("describe", async () => assert.equal((await first.describe()).members.length, 1))
  await run.read(`/groups/${groupId}`)
  await step("a second member joins", async () => {
    // Each member of a share group gets at least one partition of every topic.
    const partitionCount = Math.max(all.length / 2, type === "Share" ? first.topicPartitions.length : 0)
    await second.sendAllFields()
    await first.untilAssigned(partitionCount)
    await first.acknowledge()
    await second.untilAssigned(partitionCount)
    await second.acknowledge()
  })
  await step("it leaves", () => second.leave().then(() => first.untilAssigned(all.length)))
  await step("the first leaves", () => first.leave())
}

const members = (partitionsPerTopic) => async (run, count) => {
  const kafka = new KafkaClient(run, { isUnsplit: true })
  // Two members can divide an even number of topics equally.
  const names = range(2 * Math.ceil(count / partitionsPerTopic / 2)).map((at) => `topic-${at}`)
  await run.step("create the topics", async () => {
    for (const slice of slices(names.length, Math.ceil(1000 / partitionsPerTopic)))
      await kafka.create(
        slice.map((at) => names[at]),
        partitionsPerTopic
      )
  })
  const all = await kafka.partitions()
  const [byName, byPattern] = [{ subscribedTopicNames: names }, { subscribedTopicRegex: "topic-.*" }]
  await rebalance(run, kafka, all, { name: "by name", type: "Consumer", subscription: byName })
  await rebalance(run, kafka, all, { name: "by pattern", type: "Consumer", subscription: byPattern })
  await rebalance(run, kafka, all, { name: "share group", type: "Share", subscription: byName })
  await run.step("end offsets of all", () => kafka.offsets(all))
  await run.step("empty fetch from all", () => kafka.fetch(all, 0, 100))
  const member = new GroupMember(kafka, { groupId: "kept", memberId: "only", subscription: byName, type: "Consumer" })
  await keepMembers(kafka, member.groupId, member.type)
  await member.sendAllFields()
  await member.untilAssigned(all.length)
  await run.read("/metrics", "/topics", "/groups", "/backlog", "/status")
  await openDashboard(run)
  await run.step("delete a topic and create it again, 10 times", () =>
    pooled(10, 1, () => kafka.delete([names[0]]).then(() => kafka.create([names[0]], partitionsPerTopic)))
  )
  await run.crash(() => member.sendAllFields())
  await run.step("metadata of all", () => kafka.partitions())
}

/** One member of a share group fetches all partitions. Its records are accepted, or released in each of the ways that there are. */
const shares = async (run, count) => {
  const kafka = new KafkaClient(run, { isUnsplit: true })
  const names = slices(count, 1000).map((_, at) => `topic-${at}`)
  await run.step("create the topics", () => pooled(names.length, 1, (at) => kafka.create([names[at]], 1000)))
  const all = await kafka.partitions()
  const groupId = "workers"
  const setLockMs = (lockMs) => kafka.configureGroup(groupId, "share.record.lock.duration.ms", lockMs)
  await setLockMs(600_000)
  await keepMembers(kafka, groupId, "Share")
  const member = new GroupMember(kafka, {
    groupId,
    memberId: "only",
    subscription: { subscribedTopicNames: names },
    type: "Share"
  })
  await member.sendAllFields()
  await member.untilAssigned(all.length)
  const [{ assignment }] = (await member.describe()).members
  const idsByName = new Map(assignment.topicPartitions.map(({ topicId, topicName }) => [topicName, topicId]))
  const places = all.map((partition) => ({ ...partition, topicId: idsByName.get(partition.topic) }))
  const records = batchOf(["key"], 10)
  const writeToEach = () => pooled(all.length / 500, 1, (at) => kafka.produce(all.slice(at * 500, at * 500 + 500), records))
  /** Releases are stored in the background. */
  const untilQuiet = async () => {
    const usedMs = () => sum(run.cluster.counters().map(({ cpu }) => cpu / 1000))
    for (let before = Number.NEGATIVE_INFINITY; usedMs() - before > 100; await sleep(1000)) before = usedMs()
  }

  const sessions = new ShareSessions(member, places)
  await run.step("open the session", () => sessions.fetch({ maxRecords: 0 }))
  await run.step("first fetch", () => sessions.fetch())
  await run.memory("fetched", count)
  await run.step("empty fetch", () => sessions.fetch({ maxWaitMs: 500 }))
  await run.step("write to each", writeToEach)
  await run.step("a consumer group commits all", () => kafka.commit("consumers", all, 0))
  let acquired = []
  await run.step("acquire a record of each", async () => {
    acquired = await sessions.acquireAll()
  })
  await run.step("accept all", () => sessions.accept(acquired))
  await writeToEach()
  await setLockMs(5000)
  await run.step("acquire more, and let the locks expire", () => sessions.fetch().then(() => sleep(5000).then(untilQuiet)))
  await setLockMs(600_000)
  await sessions.acquireAll()
  await run.step("close the session", () => sessions.close().then(untilQuiet))
  await run.step("acquire them in a new session", () => sessions.acquireAll())
  await run.step("lose the connection", () => {
    kafka.disconnect()
    return untilQuiet()
  })
}

const groups = async (run, count) => {
  const kafka = new KafkaClient(run)
  await kafka.create(["orders"], 12)
  const all = await kafka.partitions()
  const commit = (at) => kafka.commit(`group-${at}`, all, 0)
  await run.step("each commits 12 partitions", () => pooled(count, 50, (at) => retried(() => commit(at), 30)))
  await run.memory("filled", count)
  await run.settleAndIdle()
  await run.step("ListGroups", () => kafka.call("ListGroups"))
  await run.step("DescribeGroups of all", () => kafka.call("DescribeGroups", { groups: range(count).map((at) => `group-${at}`) }))
  await run.read("/metrics", "/groups?limit=50", "/groups", "/backlog")
  await openDashboard(run)
  await run.crash(() => pooled(Math.min(count, 20), 1, commit))
  const others = range(1000).map((at) => `other-${at}`)
  await retried(() => kafka.create(others, 1), 30)
  await run.step("delete 1,000 other topics", () => kafka.delete(others))
  await run.step("delete their topic", () => retried(() => kafka.delete(["orders"]), 30).then(() => sleep(1000)))
}

const producers = async (run, count) => {
  const kafka = new KafkaClient(run)
  await kafka.create(["orders"], 1)
  let only = await kafka.partitions()
  const send = async (producerId) => (await kafka.produce(only, batchOf(["key"], 1, producerId)))[0].baseOffset
  let sent = []
  await run.step("each gets an id and writes a record", async () => {
    sent = await pooled(count, 50, async () => {
      const producerId = await kafka.newProducerId()
      return { producerId, offset: await send(producerId) }
    })
  })
  await run.memory("filled", count)
  await run.settleAndIdle()
  const records = batchOf(range(300), 45)
  await run.step("100 MB from another producer", () => pooled(6000, 5, () => kafka.produce(only, records)))
  await openDashboard(run)
  await run.crash(async () => {
    only = await kafka.partitions()
    await kafka.offsets(only)
  }, only[0].leaderId)
  await run.step("the oldest and the newest retry", async () => {
    only = await kafka.partitions()
    for (const { offset, producerId } of [sent[0], sent.at(-1)]) assert.equal(await retried(() => send(producerId)), offset)
    return "both are recognised"
  })
}

const compacted = async (run, count) => {
  const kafka = new KafkaClient(run)
  const config = { "cleanup.policy": "compact", "segment.bytes": 16 * 2 ** 20, "min.cleanable.dirty.ratio": 0.1 }
  await kafka.create(["customers"], 1, { ...config, "max.compaction.lag.ms": 10_000 })
  const only = await kafka.partitions()
  const keysOf = (at) => range(Math.min(5000, count - at * 5000)).map((key) => `customer-${at * 5000 + key}`)
  const writeAll = () => pooled(Math.ceil(count / 5000), 3, (at) => kafka.produce(only, batchOf(keysOf(at), 30)))
  await run.step("write each key twice", () => writeAll().then(writeAll))
  await run.step("compaction", () =>
    retried(async () => {
      const [{ records }] = await kafka.fetch(only, 0)
      const offsets = []
      for (let at = 0; at < records.length && offsets.length === 0; at += 12 + records.readInt32BE(at + 8)) {
        forEachRecord(records.subarray(at, at + 12 + records.readInt32BE(at + 8)), ({ offset }) => offsets.push(offset))
      }
      assert(offsets[0] >= count, "the first values are still there")
    })
  )
  await run.memory("compacted", count)
  await run.settleAndIdle()
  await openDashboard(run)
  await run.crash(
    async () => assert.equal((await kafka.offsets(await kafka.partitions()))[0].offset, 2 * count),
    only[0].leaderId
  )
}

/** In a cluster, the broker's own topics count towards the limit of the default tenant. */
const roomForTopics = { "limits.tenant.topicsMax": 101_000 }

export const kafkaCases = {
  partitions: { size: 100_000, objects: "partitions", run: partitions },
  spread: { size: 5000, objects: "partitions that are written evenly", run: spread },
  members: { size: 100_000, objects: "partitions of one member, in topics of 1,000", run: members(1000) },
  topics: { size: 100_000, objects: "topics of one member, each with one partition", run: members(1), settings: roomForTopics },
  shares: { size: 100_000, objects: "partitions of one share session", run: shares },
  groups: { size: 20_000, objects: "consumer groups", run: groups },
  producers: { size: 200_000, objects: "idempotent producers of one partition", run: producers },
  compacted: { size: 10_000_000, objects: "keys of a compacted topic", run: compacted }
}
