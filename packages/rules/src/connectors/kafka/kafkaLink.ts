/** The connection of a Kafka bridge to its remote topic, in either direction. */
import { RemoteTopic } from "@effectmq/kafka/client/RemoteTopic"
import { KnownBrokers } from "@effectmq/kafka/client/KnownBrokers"
import { Login } from "@effectmq/kafka/client/Login"
import { dialSocket } from "@effectmq/network/Dial"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { keyPartition } from "@effectmq/topics/keyPartition"
import * as Effect from "effect/Effect"
import { bootstrapBrokersOf, loginOf } from "../../definitions/core/kafkaAccess.js"
import type { Job } from "../../jobs/Job.js"
import { Link } from "../Link.js"
import { nodeIdentity } from "../openBucket.js"
import { PartitionLeaders } from "./PartitionLeaders.js"

export interface Connection {
  readonly cluster: RemoteTopic
  readonly remoteTopic: string
  readonly leaders: PartitionLeaders
  isClosed: boolean
  onClose?: () => void
}

export const partitionFor = (key: Buffer | undefined, partition: number, fromCount: number, toCount: number): number =>
  key === undefined || fromCount === toCount ? partition % toCount : keyPartition(key, toCount)

interface Access {
  readonly login: Login
  readonly brokers: KnownBrokers
}

/** All connections of a connector on one node share its login and the known brokers, until an address or a secret changes. */
const accessByJob = new WeakMap<Job, Access & { readonly text: string }>()

const sharedAccess = (job: Job, options: OptionsOf<"kafka">): Access => {
  const [given, bootstrapBrokers] = [loginOf(options), bootstrapBrokersOf(options)]
  const [text, known] = [JSON.stringify([given, bootstrapBrokers]), accessByJob.get(job)]
  if (known?.text === text) return known
  const aws = {
    credentials: () => Effect.runPromise(nodeIdentity(job.host.nodeSettings)),
    onFailure: (error: unknown) => job.note(`the AWS credentials cannot be renewed: ${String(error)}`)
  }
  const login = new Login(given, { aws, resolve: async (secret) => secret })
  const access = { text, login, brokers: new KnownBrokers(bootstrapBrokers) }
  accessByJob.set(job, access)
  return access
}

export const kafkaLink = (job: Job, options: OptionsOf<"kafka">) =>
  Link.make<Connection>(() => {
    const { brokers, login } = sharedAccess(job, options)
    const { remoteTopic } = options
    const cluster = new RemoteTopic({ dial: dialSocket, login, brokers, clientId: `effectmq-${job.name}`, topic: remoteTopic })
    const connection: Connection = { cluster, remoteTopic, leaders: new PartitionLeaders(cluster), isClosed: false }
    const close = () => {
      connection.isClosed = true
      cluster.close()
      connection.onClose?.()
    }
    return { ready: Promise.resolve(connection), close }
  })
