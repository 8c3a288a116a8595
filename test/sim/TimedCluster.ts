/**
 * Three simulated nodes whose syncs take a set time. Their other disk calls take none, and their links almost none.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { goodLink } from "@effectmq/testing/network/SimulatedNetwork"
import { ClientSocket, Disconnected } from "../../packages/testing/src/network/ClientSocket.js"
import { KafkaConnection, type Partition } from "../../packages/testing/src/clients/KafkaConnection.js"
import { unsettledGroups } from "../../packages/testing/src/cluster/operator.js"
import { type Client, Run } from "../../packages/testing/src/cluster/Run.js"
import { nodesOf } from "./ServerSimulation.js"
import { server } from "./server.example.js"

export class TimedCluster {
  readonly run = new Run(server, { seed: 1, nodes: nodesOf(3), faults: [] }, [])
  /** For the nodes 1, 2 and 3. */
  syncsMs: ReadonlyArray<number> = [0, 0, 0]

  static simulate<A>(body: (cluster: TimedCluster) => Promise<A>): Promise<A> {
    const cluster = new TimedCluster()
    const { run } = cluster
    run.network.setQuality({ ...goodLink, delayMsMin: 0.01, delayMsMax: 0.01 })
    for (const [index, node] of run.nodes.entries()) {
      const sync = node.disk.sync.bind(node.disk)
      node.latencyMsMax = 0
      node.disk.sync = (file) => node.process.sleep(cluster.syncsMs[index]).then(() => sync(file))
    }
    return run.world.run(() => cluster.settled().then(() => body(cluster)))
  }

  settled(): Promise<void> {
    return this.run.until("the groups are replicated", () => unsettledGroups(this.run))
  }

  clientOf(defaultNodeId: number): Client {
    const { network, nodes, world } = this.run
    const connect: Client["connect"] = (port, frameSize, nodeId = defaultNodeId) =>
      new ClientSocket(world.root, network, nodes[nodeId - 1], port, frameSize)
    return { name: "client", successes: 0, connect, succeeded: () => {} }
  }

  /** Creates a topic with three replicas and a partition for each node. */
  async createPartitions(): Promise<ReadonlyArray<Partition>> {
    await new KafkaConnection(this.clientOf(1)).createTopic("timed", 3, 3)
    await this.run.world.sleep(1_000)
    return [0, 1, 2].map((index) => ({ topic: "timed", index }))
  }

  async connectToLeader(partition: Partition): Promise<KafkaConnection> {
    const client = this.clientOf(1)
    return new KafkaConnection(client, (await new KafkaConnection(client).leaderOf(partition)).nodeId)
  }

  async elapsedMs(operation: () => Promise<unknown>): Promise<number> {
    const startMs = this.run.world.nowMs
    await operation()
    return this.run.world.nowMs - startMs
  }
}

/** Writes one record with acks=all, and returns its offset. */
export const produce = async (leader: KafkaConnection, partition: Partition, value: string): Promise<number> => {
  const builder = new RecordBatchBuilder({ sizeBytes: 256 })
  builder.append(Date.now(), "key", Buffer.from(value))
  leader.produce(partition, builder.finish())
  const { baseOffset, errorCode } = await leader.produced()
  if (errorCode !== 0) throw new Disconnected(`Produce: error ${errorCode}`)
  return baseOffset
}
