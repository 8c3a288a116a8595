/**
 * An invalid message that was acknowledged reaches its binding's dead-letter topic: on another node, after an outage of that node, and
 * after `kill -9` of the node where it waits.
 */
import { expect, it, onTestFinished } from "vitest"
import { confirmed } from "../conformance/PipelineClients.js"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { adminOf, amqpAt, kafkaAt, mqttAt, producerAt } from "../support/Pipelines.js"
import { until } from "../support/Until.js"

const valid = "{}"
const onInvalid = { subject: "object", onInvalid: "dead-letter", deadLetterTopic: "rejects" }

/** An exchange with a schema behind `amq.topic`, and a topic whose Kafka records go there. */
const guardExchange = async (node: BrokerProcess) => {
  const { call, put } = adminOf(node)
  await call("POST", "schemas/object/versions", { type: "JSON", schema: '{"type":"object"}' })
  await put("topics/source", { mqttFilter: "in/kafka/#", partitions: 1 })
  const { channel } = await amqpAt(node.amqpPort)
  await channel.assertExchange("guarded", "fanout")
  await channel.bindExchange("guarded", "amq.topic", "in.#")
  await channel.bindQueue((await channel.assertQueue("behind")).queue, "guarded", "")
  await put("schema-bindings/exchange/guarded", onInvalid)
}

const untilWaiting = (node: BrokerProcess, count: number) => {
  let topics: Array<string> = []
  const isSo = async () => {
    const { body } = await adminOf(node).ask("GET", "delayed")
    topics = body?.messages?.map(({ topic }: { topic: string }) => topic) ?? ["no answer"]
    return topics.length === count && topics.every((topic) => topic === "$amqp/delayed")
  }
  return until(isSo, () => `${count} copies wait; there are ${topics}`, 60_000)
}

/** A crash may repeat a dead letter. The queue has only the valid message that is sent last. */
const expectRejects = async (node: BrokerProcess, wanted: ReadonlyArray<string>) => {
  let stored: Array<string> = []
  const hasAll = async () => {
    stored = await adminOf(node)
      .records("rejects")
      .catch(() => [])
    return wanted.every((one) => stored.includes(one))
  }
  await until(hasAll, () => `the dead letters are ${wanted}; they are ${stored}`, 60_000)
  await untilWaiting(node, 0)
  const queued = await (await amqpAt(node.amqpPort)).consume("behind")
  await (await mqttAt(node.port)).send("in/last", valid)
  await until(() => queued.length > 0, "the valid message arrives")
  expect(queued.map(({ content }) => String(content))).toEqual([valid])
}

const startCluster = async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  const admin = adminOf(cluster.node(1))
  const isReplicated = async () => {
    const { body: groups } = await admin.ask("GET", "cluster/groups")
    return Array.isArray(groups) && groups.length >= 6 && groups.every(({ inSync }) => inSync.length === 3)
  }
  await until(isReplicated, "all groups have three replicas", 90_000)
  await until(async () => (await admin.ask("PUT", "amqp/queues/behind", {})).status < 300, "the virtual host is up")
  return { cluster, admin }
}

it("a dead letter that waits for its topic survives kill -9", async () => {
  const broker = await BrokerProcess.start({ hasAllProtocols: true })
  onTestFinished(() => broker.remove())
  const admin = adminOf(broker)
  await admin.put("topics/rejects")
  await guardExchange(broker)
  await admin.call("DELETE", "topics/rejects")
  await (await mqttAt(broker.port)).send("$delayed/1/in/a", "delayed")
  await (await producerAt(broker.kafkaPort)).send({ topic: "source", messages: [{ key: "k", value: "record" }] })
  await untilWaiting(broker, 2)
  await broker.kill9()
  await broker.start()
  await admin.put("topics/rejects")
  await expectRejects(broker, ["delayed", "record"])
})

it("every node stores the dead letters of every protocol, once, in partitions of all nodes", async () => {
  const { admin, cluster } = await startCluster()
  await admin.put("topics/rejects", { partitions: 6 })
  await guardExchange(cluster.node(1))
  await admin.put("topics/direct", { mqttFilter: "direct/#", partitions: 6 })
  await admin.put("schema-bindings/topic/direct", onInvalid)
  await cluster.holdTheSame()
  const wanted: Array<string> = []
  const next = () => `text ${wanted.push(`text ${wanted.length}`) - 1}`
  for (const node of cluster.nodeIds.map((nodeId) => cluster.node(nodeId))) {
    const [mqtt, { channel }, kafka] = [await mqttAt(node.port), await amqpAt(node.amqpPort), await producerAt(node.kafkaPort)]
    for (let key = 0; key < 8; key++) {
      for (const prefix of ["direct", "in"]) {
        await mqtt.send(`${prefix}/${key}`, next())
        expect(await confirmed(channel, "amq.topic", `${prefix}.${key}`, next())).toBe(true)
      }
      for (const topic of ["direct", "source"]) await kafka.send({ topic, messages: [{ key: `k${key}`, value: next() }] })
    }
  }
  await expectRejects(cluster.node(1), wanted)
  expect(await admin.records("rejects")).toHaveLength(wanted.length)
  expect(await admin.records("direct")).toEqual([])
})

it("dead letters wait while the node of their topic is down, also through a failover of the virtual host", async () => {
  const { admin, cluster } = await startCluster()
  const [first, second, storing] = cluster.nodeIds.map((nodeId) => cluster.node(nodeId))
  const kafka = kafkaAt(first.kafkaPort).admin()
  await kafka.createTopics({ topics: [{ topic: "rejects", replicaAssignment: [{ partition: 0, replicas: [3] }] }] })
  await kafka.disconnect()
  await guardExchange(first)
  await admin.put("schema-bindings/filter/direct", onInvalid)
  await cluster.holdTheSame()
  await (await mqttAt(first.port)).send("direct", "before")
  expect(await storing.stop()).toBe(0)

  const codeAt = async ({ port }: BrokerProcess, topic: string) =>
    (await mqttAt(port)).send(topic, "published").then(
      () => 0,
      ({ code }) => code
    )
  const codes = await Promise.all([codeAt(first, "in/a"), codeAt(second, "in/a"), codeAt(first, "direct")])
  // Only on the virtual host's node does the publisher still wait when the exchange checks its message.
  const [home, other] = codes[0] === 0 ? [second, first] : [first, second]
  expect(codes.map((code) => code >= 0x80)).toEqual([home === first, home === second, true])
  await (await producerAt(other.kafkaPort)).send({ topic: "source", messages: [{ key: "k", value: "record" }] })
  await untilWaiting(other, 2)
  await home.kill9()
  await storing.start()
  await expectRejects(other, ["before", "published", "record"])
})
