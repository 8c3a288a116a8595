/** The connection of a Kafka bridge to its remote topic, in either direction. */
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { keyPartition } from "@effectmq/topics/keyPartition"
import { Outage } from "../Connector.js"
import type { Job } from "../Job.js"
import { KafkaCluster, type Leader } from "./KafkaCluster.js"
import { Link } from "./Link.js"

export interface Connection {
  readonly cluster: KafkaCluster
  readonly remoteTopic: string
  leaders: ReadonlyArray<Leader | undefined>
  leadersAtMs: number
  isClosed: boolean
}

/** New partitions are noticed after this. */
export const leadersMsMax = 10_000

export const partitionFor = (key: Buffer | undefined, partition: number, fromCount: number, toCount: number): number =>
  key === undefined || fromCount === toCount ? partition % toCount : keyPartition(key, toCount)

export const refreshed = async (connection: Connection): Promise<Connection["leaders"]> => {
  if (performance.now() - connection.leadersAtMs > leadersMsMax) {
    connection.leaders = await connection.cluster.leaders()
    connection.leadersAtMs = performance.now()
  }
  return connection.leaders
}

export const leaderOf = ({ leaders, remoteTopic }: Connection, partition: number): Leader => {
  const leader = leaders[partition]
  if (leader === undefined) throw new Outage(`partition ${partition} of ${remoteTopic} has no leader`)
  return leader
}

export const kafkaLink = (job: Job, options: OptionsOf<"kafka">) =>
  Link.make<Connection>(() => {
    const cluster = new KafkaCluster(`effectmq-${job.name}`, options)
    const connection: Connection = {
      cluster,
      remoteTopic: options.remoteTopic,
      leaders: [],
      leadersAtMs: Number.NEGATIVE_INFINITY,
      isClosed: false
    }
    const close = () => {
      connection.isClosed = true
      cluster.close()
    }
    return { ready: Promise.resolve(connection), close }
  })
