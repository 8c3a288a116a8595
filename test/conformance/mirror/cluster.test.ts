/**
 * A mirror in a cluster of three nodes, and the writers that `copying.test.ts` does not have.
 */
import { connect } from "amqplib"
import { afterAll, beforeAll, describe, expect, it, onTestFailed, onTestFinished } from "vitest"
import { buildBatch } from "../../../packages/kafka/test/support/batches.js"
import { RemotingClient } from "../../clients/rocketmq/RemotingClient.js"
import { freePort } from "../../support/BrokerProcess.js"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { Broker, caughtUp } from "../../support/MirrorSites.js"
import { until } from "../../support/Until.js"
import type { Fields } from "../RawKafkaClient.js"

describe("a mirror's target", { timeout: 120_000 }, () => {
  let source: Broker

  beforeAll(async () => {
    source = await Broker.start()
  }, 60_000)
  afterAll(() => source.remove())

  it("shows the status of all its nodes, and is promoted through any of them", async () => {
    const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
    const nodes = cluster.nodeIds.map((nodeId) => new Broker(cluster.node(nodeId)))
    onTestFailed(() => console.log(nodes.map(({ process }) => process.output.slice(-1500)).join("\n")))
    onTestFinished(async () => {
      for (const node of nodes) node.close()
      await cluster.remove()
    })
    await cluster.holdTheSame()
    const partitions = [0, 1, 2, 3, 4, 5]
    await source.createTopic("wide", partitions.length)
    for (const partition of partitions) {
      await source.produce("wide", partition, ["a", "b"])
      await source.commit(`group-${partition}`, "wide", partition, 1)
    }
    await nodes[0].admin("PUT", "mirrors/wide", { brokers: [source.address], topics: ["wide"] })
    for (const node of nodes) await node.shows("wide", /"partitions":6,"unknownPartitions":0,"lag":0/)
    const leaderIds: Array<number> = (await nodes[0].call("Metadata", 9, { topics: [{ name: "wide" }] })).topics[0].partitions
      .toSorted((left: Fields, right: Fields) => left.partitionIndex - right.partitionIndex)
      .map(({ leaderId }: Fields) => leaderId)
    expect(new Set(leaderIds).size).toBeGreaterThan(1)
    const write = (partition: number) =>
      nodes[leaderIds[partition] - 1].send("wide", partition, buildBatch({ records: [["local", 10, Date.now()]] }))
    for (const partition of partitions) expect(await write(partition)).toMatchObject({ errorCode: 44 })
    const sizes: Array<number> = (await nodes[0].admin("GET", "topics/wide/partitions")).map(({ sizeBytes }: Fields) => sizeBytes)
    expect(await nodes[2].admin("GET", "topic-details?order=size")).toMatchObject([
      { topic: { name: "wide" }, mirror: "wide", sizeBytes: sizes.reduce((sum, size) => sum + size) }
    ])
    await expect
      .poll(async () => (await nodes[2].admin("GET", "mirrors/wide/history")).samples.at(-1), { timeout: 30_000, interval: 500 })
      .toMatchObject({ lag: 0, partitions: 6, knownPartitions: 6 })

    for (const partition of partitions) {
      await source.produce("wide", partition, ["last"])
      await source.commit(`group-${partition}`, "wide", partition, 3)
    }
    expect(await nodes[1].admin("POST", "mirrors/wide/promote")).toMatchObject({ state: "promoted", warnings: [] })
    for (const node of nodes) await node.shows("wide", /^{"name":"wide","state":"promoted"/)
    for (const partition of partitions) {
      expect(await write(partition)).toMatchObject({ errorCode: 0, baseOffset: 3 })
      const { nodeId } = await nodes[0].call("FindCoordinator", 3, { key: `group-${partition}` })
      expect((await nodes[nodeId - 1].committed(`group-${partition}`, "wide", partition)).committedOffset).toBe(3)
    }
    // Each commit is in one of the partitions of `__consumer_offsets`.
    const [view] = (await nodes[0].call("Metadata", 9, { topics: [{ name: "__consumer_offsets" }] })).topics
    const keys = new Set<string | undefined>()
    for (const { leaderId, partitionIndex } of view.partitions)
      for (const { key } of (await nodes[leaderId - 1].read(view.name, partitionIndex)).records.values()) keys.add(key)
    expect(keys.size).toBe(partitions.length)

    for (const { process } of nodes) {
      const connection = await connect(`amqp://127.0.0.1:${process.amqpPort}`)
      const channel = await connection.createConfirmChannel()
      channel.publish("amq.direct", "nowhere", Buffer.from("lost"))
      await channel.waitForConfirms()
      await connection.close()
    }
    expect(await nodes[1].admin("GET", "amqp-unroutable")).toMatchObject([{ routingKey: "nowhere", count: 3 }])

    // As a source, the cluster reports the positions that its rules on MQTT filters have on all nodes.
    await nodes[0].admin("PUT", "topics/readings", { partitions: 6, mqttFilter: "plant/#" })
    // A rule that wrote only the unmirrored topic would not wait.
    const rule = {
      sql: 'SELECT topic FROM "plant/#"',
      actions: [
        { to: "topic", topic: "alerts" },
        { to: "mqtt", topic: "pagers" }
      ]
    }
    for (const site of [nodes[0], source]) await site.admin("PUT", "rules/alert", rule)
    await source.admin("PUT", "mirrors/back", { brokers: [nodes[0].address], topics: ["readings"] })
    await source.shows("back", /"partitions":6,"unknownPartitions":0/)
    for (let index = 0; index < 12; index++)
      await nodes[index % 3].admin("POST", "records/readings", { key: `plant/${index}`, payload: "" })
    const { differences } = await source.admin("POST", "mirrors/back/promote")
    expect(differences.filter(({ area }: Fields) => area === "jobs")).toEqual([])
    await source.produce("readings", 0, ["plant/after"])
    await expect.poll(() => source.offset("alerts", 0, -1), { timeout: 15_000 }).toBe(1)
  })

  it("refuses RocketMQ's producers and connectors, and can move a mirrored topic to another engine", async () => {
    const port = await freePort()
    const target = await Broker.start({ "rocketmq.enabled": true, "rocketmq.tcp.port": port })
    onTestFailed(() => console.log(target.process.output.slice(-3000)))
    onTestFinished(() => target.remove())
    for (const topic of ["copied", "other"]) {
      await source.createTopic(topic)
      await source.produce(topic, 0, ["k"])
    }
    await target.admin("PUT", "mirrors/copied", { brokers: [source.address], topics: ["copied"] })
    await caughtUp(source, target, "copied")

    const client = await RemotingClient.open(port)
    onTestFinished(() => void client.socket.destroy())
    expect((await client.send("copied", "local")).code).toBeGreaterThan(0)
    const updateTopic = 17
    const grown = await client.call(updateTopic, { topic: "copied", readQueueNums: 2, writeQueueNums: 2 })
    expect(grown.remark).toContain("takes this from its source")
    const words = ["connector", "kafka", "in", `kafka://${source.address}`, "other", "--into", "copied"]
    expect(await target.process.command(...words)).toMatchObject({ code: 0, stderr: "" })
    await until(async () => JSON.stringify(await target.admin("GET", "connectors/in")).includes("read-only"), "it is refused")
    await target.admin("PATCH", "topics/copied", { engine: "memory" })
    await source.produce("copied", 0, ["later"])
    await caughtUp(source, target, "copied")
    expect(await target.read("copied", 0)).toEqual(await source.read("copied", 0))

    await target.admin("POST", "mirrors/copied/failover")
    await until(async () => (await target.offset("copied", 0, -1)) === 3, "the connector writes")
    expect((await client.send("copied", "local")).code).toBe(0)
  })
})
