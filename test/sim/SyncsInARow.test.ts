/**
 * The number of syncs in a row that an acknowledgement waits for, with three replicas and one request in flight.
 */
import { expect, it } from "vitest"
import { KafkaConnection } from "../../packages/testing/src/internal/cluster/KafkaConnection.js"
import { MqttConnection, packetTypes } from "../../packages/testing/src/internal/cluster/MqttConnection.js"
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

it.each([
  ["a Kafka record", 1.2, kafkaRecord],
  ["an offset commit", 1.2, offsetCommit],
  ["a message with QoS 1 for a session on another node", 1.5, sessionMessage]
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
