/**
 * The number of syncs in a row that an acknowledgement waits for, with three replicas and one request in flight.
 */
import { expect, it } from "vitest"
import { AmqpConnection } from "../../packages/testing/src/clients/AmqpConnection.js"
import { KafkaConnection } from "../../packages/testing/src/clients/KafkaConnection.js"
import { MqttConnection, packetTypes } from "../../packages/testing/src/clients/MqttConnection.js"
import { produce, TimedCluster } from "./TimedCluster.js"

type Prepare = (cluster: TimedCluster) => Promise<(index: number) => Promise<unknown>>

const syncMs = 5
const count = 100

const kafkaRecord: Prepare = async (cluster) => {
  const [partition] = await cluster.createPartitions()
  const leader = await cluster.connectToLeader(partition)
  return () => produce(leader, partition, "value")
}

const offsetCommit: Prepare = async (cluster) => {
  const [partition] = await cluster.createPartitions()
  const client = cluster.clientOf(1)
  const coordinator = new KafkaConnection(client, await new KafkaConnection(client).coordinatorOf("group"))
  return (index) => coordinator.commit("group", partition, index)
}

const sessionMessage: Prepare = async (cluster) => {
  const session = await MqttConnection.open(cluster.clientOf(2), "session", { isClean: false, isKept: true })
  session.subscribe(["timed"], 1)
  await session.next()
  const publisher = await MqttConnection.open(cluster.clientOf(1), "publisher", { isClean: true, isKept: false })
  const receive = async () => session.acknowledge(packetTypes.puback, (await session.next()).id)
  return () => Promise.all([publisher.publishAndWait(1, "timed", "value", {}), receive()])
}

/** The queue also stores its progress every 20 ms, and that write must share the sync of a message. */
const quorumConfirm: Prepare = async (cluster) => {
  const publisher = await AmqpConnection.open(cluster.clientOf(1))
  await publisher.declare("timed", "quorum")
  await publisher.selectConfirms()
  return async () => {
    publisher.publish("timed", "value")
    expect((await publisher.confirmed()).isAck).toBe(true)
  }
}

/** The message takes one sync in the log of each group. A subscriber with QoS 2 is still storing the steps of the previous message. */
const exactlyOnceMessage =
  (subscribedQos: 1 | 2): Prepare =>
  async (cluster) => {
    const session = await MqttConnection.open(cluster.clientOf(2), "session", { isClean: false, isKept: true })
    session.subscribe(["timed"], subscribedQos)
    await session.next()
    const answerToPublish = subscribedQos === 2 ? packetTypes.pubrec : packetTypes.puback
    const answerAll = async (): Promise<never> => {
      for (;;) {
        const { id, type } = await session.next()
        session.acknowledge(type === packetTypes.pubrel ? packetTypes.pubcomp : answerToPublish, id)
      }
    }
    void answerAll()
    const publisher = await MqttConnection.open(cluster.clientOf(1), "publisher", { isClean: true, isKept: false })
    return () => publisher.publishAndWait(1, "timed", "value", { qos: 2 })
  }

it.each([
  ["a Kafka record", 1.2, kafkaRecord],
  ["an offset commit", 1.2, offsetCommit],
  ["a confirm of a quorum queue", 1.2, quorumConfirm],
  ["a message with QoS 1 for a session on another node", 1.5, sessionMessage],
  ["a message with QoS 2 for such a session that has subscribed with QoS 1", 2.2, exactlyOnceMessage(1)],
  ["a message with QoS 2 for such a session that has subscribed with QoS 2", 4.2, exactlyOnceMessage(2)]
])("%s waits for at least one sync, and for at most %d on average", async (_, syncsMax, prepare) => {
  const syncs = await TimedCluster.simulate(async (cluster) => {
    const operation = await prepare(cluster)
    await operation(0)
    cluster.syncsMs = [syncMs, syncMs, syncMs]
    const syncs: Array<number> = []
    for (let index = 1; index <= count; index++) syncs.push((await cluster.elapsedMs(() => operation(index))) / syncMs)
    return syncs
  })
  expect(Math.min(...syncs)).toBeGreaterThanOrEqual(1)
  expect(syncs.reduce((sum, one) => sum + one) / count).toBeLessThanOrEqual(syncsMax)
})
