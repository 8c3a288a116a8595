/**
 * Three real nodes: groups of KIP-848 and share groups go on when their coordinator, or the leader of a partition, is killed.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFinished } from "vitest"
import { ShareMember } from "../../packages/kafka/test/support/ShareMember.js"
import { type Fields, RawKafkaClient } from "../conformance/RawKafkaClient.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { until } from "../support/Until.js"

it("what was settled stays settled, and the rest is delivered, whichever node is killed", { timeout: 600_000 }, async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, settings: { "kafka.tcp.port": 0 } })
  const opened: Array<RawKafkaClient> = []
  onTestFinished(async () => {
    for (const { socket } of opened) socket.destroy()
    await cluster.remove()
  })
  const connect = async (port: number) => opened[opened.push(await RawKafkaClient.open(port)) - 1] as RawKafkaClient
  const at = async (nodeId: number) => {
    const { listeners } = (await cluster.call(nodeId, "GET", "status")).body as Fields
    return connect(listeners.find(({ name }: Fields) => name === "kafka.tcp").port)
  }
  /** Tries until the cluster has settled. */
  const eventually = async <A>(what: string, attempt: () => Promise<A | undefined | false>): Promise<A> => {
    let result: A | undefined | false
    await until(async () => Boolean((result = await attempt().catch(() => undefined))) || sleep(200, false), what, 120_000)
    return result as A
  }

  let entry = await at(1)
  const coordinatorOf = async (key: string): Promise<number> => (await entry.call("FindCoordinator", 3, { key })).nodeId
  const topic = async () => (await entry.call("Metadata", 12, { topics: [{ name: "jobs" }] })).topics[0]
  await eventually("the topic is replicated", async () => {
    await entry.call("CreateTopics", 7, { topics: [{ name: "jobs", numPartitions: 1, replicationFactor: 3 }] })
    return (await topic()).partitions[0].isrNodes.length === 3
  })
  const { partitions, topicId } = await topic()
  const groupId = await eventually("a group is on another node than the partition", async () => {
    const key = `g${Math.random()}`
    return ![-1, partitions[0].leaderId].includes(await coordinatorOf(key)) && key
  })
  const identity = { groupId, memberId: "m" }
  const member = new ShareMember(await at(await coordinatorOf(groupId)), identity, { topicId, partitionIndex: 0 })
  await eventually("the member has joined", async () => (await member.heartbeat(0, ["jobs"])).errorCode === 0)
  const consumers = await eventually("a consumer group has the same coordinator", async () => {
    const key = `c${Math.random()}`
    return (await coordinatorOf(key)) === (await coordinatorOf(groupId)) && key
  })
  const join = {
    groupId: consumers,
    memberId: "m",
    rebalanceTimeoutMs: 60_000,
    subscribedTopicNames: ["jobs"],
    topicPartitions: []
  }
  const { memberEpoch } = await member.client.call("ConsumerGroupHeartbeat", 1, join)

  const reconnect = async () => {
    const leader = await at((await topic()).partitions[0].leaderId)
    Object.assign(member, { client: leader, sessionEpoch: 0 })
    return leader
  }
  const leader = await reconnect()
  await member.fetch()
  for (let count = 0; count < 6; count++) expect(await leader.produced("jobs", 10)).toBe(0)
  expect(await member.fetch()).toEqual(["0-5#1"])
  expect(await member.acknowledge(["accept", 0], ["release", 1], ["accept", 3])).toBe(0)

  const coordinator = await coordinatorOf(groupId)
  entry = leader
  await cluster.node(coordinator).kill9()
  await eventually("the consumer keeps its epoch", async () => {
    const beat = { groupId: consumers, memberId: "m", memberEpoch }
    const answer = await (await at(await coordinatorOf(consumers))).call("ConsumerGroupHeartbeat", 1, beat)
    return answer.errorCode === 0 && answer.memberEpoch === memberEpoch
  })
  await eventually("the group has a coordinator again", async () => {
    const { groups } = await (await at(await coordinatorOf(groupId))).call("DescribeShareGroupOffsets", 1, {
      groups: [{ groupId, topics: null }]
    })
    return groups[0].topics[0].partitions[0].lag === 4
  })
  expect(await member.acknowledge(["accept", 5])).toBe(0)

  await cluster.node(coordinator).start()
  entry = await at(coordinator)
  await eventually("the node is in sync again", async () => (await topic()).partitions[0].isrNodes.length === 3)
  await cluster.node((await topic()).partitions[0].leaderId).kill9()
  const acquired = await eventually("the next leader delivers", async () => {
    await reconnect()
    const runs = await member.fetch()
    return runs.length > 0 && runs
  })
  expect(
    acquired
      .map((run) => run.split("#")[0])
      .join()
      .replace("1-1,2-2", "1-2")
  ).toBe("1-2,4-4")
})
