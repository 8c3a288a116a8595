/** The connection of a Kafka bridge to its remote topic, in either direction. */
import { type Leader, RemoteTopic } from "@effectmq/kafka/client/RemoteTopic"
import { Login } from "@effectmq/kafka/client/Login"
import { dialSocket } from "@effectmq/network/Dial"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { keyPartition } from "@effectmq/topics/keyPartition"
import * as Effect from "effect/Effect"
import { bootstrapBrokersOf, loginOf } from "../../definitions/core/kafkaAccess.js"
import { Outage } from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import { Link } from "../Link.js"
import { nodeIdentity } from "../openBucket.js"

export interface Connection {
  readonly cluster: RemoteTopic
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

/** All shard groups of a node share the login of a connector, and so its token, until one of its secrets changes. */
const loginsByJob = new WeakMap<Job, { readonly text: string; readonly login: Login }>()

const sharedLogin = (job: Job, options: OptionsOf<"kafka">): Login => {
  const given = loginOf(options)
  const [text, known] = [JSON.stringify(given), loginsByJob.get(job)]
  if (known?.text === text) return known.login
  const aws = {
    credentials: () => Effect.runPromise(nodeIdentity(job.host.nodeSettings)),
    onFailure: (error: unknown) => job.note(`the AWS credentials cannot be renewed: ${String(error)}`)
  }
  const login = new Login(given, { aws, resolve: async (secret) => secret })
  loginsByJob.set(job, { text, login })
  return login
}

export const kafkaLink = (job: Job, options: OptionsOf<"kafka">) =>
  Link.make<Connection>(() => {
    const cluster = new RemoteTopic({
      dial: dialSocket,
      login: sharedLogin(job, options),
      clientId: `effectmq-${job.name}`,
      bootstrapBrokers: bootstrapBrokersOf(options),
      topic: options.remoteTopic
    })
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
