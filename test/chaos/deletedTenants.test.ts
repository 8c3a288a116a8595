/**
 * The Kafka groups and transactional ids of a deleted tenant are removed from every replica, and those of its successor survive failovers.
 */
import { Kafka, logLevel } from "kafkajs"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { type Fields, RawKafkaClient } from "../conformance/RawKafkaClient.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { until } from "../support/Until.js"

const idsOf = (prefix: string) => Array.from({ length: 10 }, (_, at) => `${prefix}-${at}`)

it("a tenant that is created again while a node hangs has only its own groups and transactional ids, also after a failover", async () => {
  const settings = { "cluster.nodeTimeoutSeconds": 6, "kafka.tenant": "shop", "log.level": "info" }
  const cluster = await ClusterProcesses.start({ nodes: 3, settings, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  onTestFailed(() => console.log(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).output.slice(-4000)).join("\n\n")))
  const asked = await cluster.leader()
  const [hanging, third] = cluster.nodeIds.filter((nodeId) => nodeId !== asked)
  const call = async (method: string, path: string, body?: unknown) => {
    const answer = await cluster.call(asked, method, path, body, 60_000)
    expect(answer.status, JSON.stringify(answer.body)).toBeOneOf([200, 201, 204])
  }
  const online = () =>
    until(async () => (await cluster.status(asked))?.groups?.every(({ state }) => state === "online") === true, "groups", 90_000)
  const create = async () => {
    await call("PUT", "tenants/shop", {})
    await call("PUT", "topics/orders?tenant=shop", { partitions: 1 })
  }
  /** Repeats a request at each of the nodes until one accepts it. */
  const atCoordinator = async (nodeIds: ReadonlyArray<number>, name: string, version: number, request: Fields) => {
    const isAccepted = async () => {
      for (const nodeId of nodeIds) {
        const client = await RawKafkaClient.open(cluster.node(nodeId).kafkaPort)
        const answer = await client.call(name, version, request).catch(() => undefined)
        client.socket.destroy()
        if ((answer?.errorCode ?? answer?.topics[0].partitions[0].errorCode) === 0) return true
      }
      return false
    }
    await until(isAccepted, `${name} of ${request.groupId ?? request.transactionalId}`, 60_000)
  }
  const initProducers = async (nodeIds: ReadonlyArray<number>, prefix: string) => {
    for (const transactionalId of idsOf(prefix))
      await atCoordinator(nodeIds, "InitProducerId", 1, { transactionalId, transactionTimeoutMs: 60_000 })
  }
  const transactionalIds = async () => {
    const found: Array<string> = []
    for (const nodeId of cluster.nodeIds) {
      const client = await RawKafkaClient.open(cluster.node(nodeId).kafkaPort)
      const listing = client.call("ListTransactions", 0, { stateFilters: [], producerIdFilters: [] })
      const { transactionStates } = await listing.finally(() => client.socket.destroy())
      found.push(...transactionStates.map(({ transactionalId }: Fields) => transactionalId))
    }
    return found.sort()
  }
  const expectNewGroups = (nodeId: number) => {
    const look = async () => {
      const brokers = [`127.0.0.1:${cluster.node(nodeId).kafkaPort}`]
      const admin = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 0 } }).admin()
      try {
        const found: Array<string> = []
        for (const { groupId } of (await admin.listGroups()).groups)
          found.push(`${groupId} ${(await admin.fetchOffsets({ groupId }))[0]?.partitions[0].offset}`)
        return found.sort()
      } finally {
        await admin.disconnect()
      }
    }
    return expect.poll(look, { timeout: 60_000, interval: 500 }).toEqual(idsOf("new").map((groupId) => `${groupId} 7`))
  }

  await online()
  await create()
  await initProducers(cluster.nodeIds, "old")
  // A share group stays until it is deleted. Every second one keeps its member.
  for (const [at, groupId] of idsOf("old").entries()) {
    for (const memberEpoch of at % 2 === 0 ? [0, -1] : [0]) {
      const request = { groupId, memberId: "m", memberEpoch, subscribedTopicNames: memberEpoch === 0 ? ["orders"] : null }
      await atCoordinator(cluster.nodeIds, "ShareGroupHeartbeat", 1, request)
    }
  }
  await call("DELETE", "topics/orders?tenant=shop")

  cluster.node(hanging).pause()
  await call("DELETE", "tenants/shop")
  await create()
  const topics = [{ name: "orders", partitions: [{ partitionIndex: 0, committedOffset: 7, committedMetadata: "" }] }]
  for (const groupId of idsOf("new"))
    await atCoordinator([asked, third], "OffsetCommit", 5, { groupId, generationIdOrMemberEpoch: -1, memberId: "", topics })
  await initProducers([asked, third], "new")
  cluster.node(hanging).resume()
  await online()
  await cluster.holdTheSame(asked)
  await expectNewGroups(asked)

  for (const nodeId of [third, asked]) {
    await cluster.node(nodeId).kill9()
    await expectNewGroups(hanging)
    await cluster.node(nodeId).start()
    await online()
  }
  await expectNewGroups(asked)
  await expect.poll(transactionalIds, { timeout: 60_000, interval: 500 }).toEqual(idsOf("new"))
}, 300_000)
