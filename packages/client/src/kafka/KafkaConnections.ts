/**
 * The Kafka connections of a client, and the meaning of KafkaJS's errors.
 *
 * KafkaJS does not retry a produce request here. Its retry assigns records to brokers again and then skips the brokers that have already
 * answered, which can lose records. The client discards the failed producer instead, and sends everything again with a new one.
 */
import net from "node:net"
import tls from "node:tls"
import { tcpKeepAliveMs } from "@effectmq/runtime/clock/tcpKeepAliveMs"
import kafkajs, { type Admin, type Kafka, type Producer, type SASLOptions } from "kafkajs"
import { AccessDenied, Refused, Unavailable } from "../ClientError.js"
import {
  type Classify,
  type ClientRuntime,
  classifyTransport,
  listOf,
  passwordOf,
  settledWithin
} from "../runtime/ClientRuntime.js"
import { Reopening } from "../runtime/Reopening.js"
import { adaptKafkaJs } from "./adaptKafkaJs.js"

export const requestTimeoutMs = 10_000
const disconnectMsMax = 3000

interface KafkaError extends Error {
  readonly type?: string
  readonly errors?: ReadonlyArray<KafkaError>
  readonly cause?: KafkaError
}

export const rootCauseOf = (error: unknown): KafkaError => {
  const inner = (error as KafkaError).errors?.[0] ?? (error as KafkaError).cause
  return inner instanceof Error ? rootCauseOf(inner) : (error as KafkaError)
}

const refusals =
  /^(INVALID_(RECORD|TOPIC_EXCEPTION|CONFIG|PARTITIONS|REQUEST|TIMESTAMP|GROUP_ID|SESSION_TIMEOUT|REPLICATION_FACTOR)|.*_TOO_LARGE|POLICY_VIOLATION|INCONSISTENT_GROUP_PROTOCOL|CORRUPT_MESSAGE)$/

export const classifyKafka: Classify = (thrown) => {
  if (thrown instanceof Refused) return thrown
  const cause = rootCauseOf(thrown)
  const { message, name, type = "" } = cause
  if (type.endsWith("AUTHORIZATION_FAILED") || type.includes("SASL")) return new AccessDenied({ message, cause })
  if (name === "KafkaJSSASLAuthenticationError") {
    // KafkaJS reports a connection that ends during the login under the same name.
    const isTemporary = /Connection error|Closed connection|Not connected|timed out|unavailable/.test(message)
    return isTemporary ? new Unavailable({ message, cause }) : new AccessDenied({ message, cause })
  }
  const isRefusal = refusals.test(type) || name === "KafkaJSNonRetriableError" || name === "KafkaJSNotImplemented"
  return isRefusal ? new Refused({ message, cause }) : classifyTransport(cause)
}

/** A producer, consumer or admin client of KafkaJS with its own sockets, so that closing it always ends them. */
export class KafkaSession<T extends { connect(): Promise<void>; disconnect(): Promise<void> }> {
  readonly client: T
  private readonly sockets = new Set<net.Socket>()
  private isClosed = false

  constructor(runtime: ClientRuntime, create: (kafka: Kafka) => T) {
    const { kafka, login } = runtime.options
    const brokers = [...listOf(kafka)]
    if (brokers.length === 0) throw new Refused({ message: "topics need the address of a Kafka listener: set the option kafka" })
    adaptKafkaJs()
    const sasl = login && {
      mechanism: login.mechanism ?? "plain",
      username: login.tenant === undefined ? login.username : `${login.tenant}:${login.username}`,
      password: passwordOf(login)
    }
    // Without retries KafkaJS tries only the first address.
    brokers.push(...brokers.splice(0, Math.floor(Math.random() * brokers.length)))
    this.client = create(
      new kafkajs.Kafka({
        brokers,
        clientId: runtime.clientId,
        logLevel: kafkajs.logLevel.NOTHING,
        connectionTimeout: 3000,
        requestTimeout: requestTimeoutMs,
        retry: { retries: 0 },
        ...(sasl && { sasl: sasl as SASLOptions }),
        socketFactory: ({ host, onConnect, port }) => {
          if (this.isClosed) throw new Error("the session is closed")
          const secure = runtime.tls && { host, port, ...(net.isIP(host) === 0 && { servername: host }), ...runtime.tls }
          const socket = secure ? tls.connect(secure, onConnect) : net.connect({ host, port }, onConnect)
          this.sockets.add(socket)
          return socket
            .setNoDelay(true)
            .setKeepAlive(true, tcpKeepAliveMs)
            .once("close", () => this.sockets.delete(socket))
        }
      })
    )
  }

  async close(): Promise<void> {
    await settledWithin(disconnectMsMax, this.client.disconnect())
    this.isClosed = true
    // The error makes KafkaJS fail the requests that still wait, and stop the timers of the connection.
    for (const socket of this.sockets) socket.on("error", () => {}).destroy(new Error("the session is closed"))
  }
}

export class KafkaConnections {
  readonly withProducer: <A>(use: (producer: Producer) => Promise<A>) => Promise<A>
  readonly withAdmin: <A>(use: (admin: Admin) => Promise<A>) => Promise<A>

  constructor(readonly runtime: ClientRuntime) {
    const createPartitioner = kafkajs.Partitioners.DefaultPartitioner
    this.withProducer = this.shared((kafka) => kafka.producer({ createPartitioner, allowAutoTopicCreation: false }))
    // An admin client finds no group coordinator until it has fetched metadata.
    this.withAdmin = this.shared(
      (kafka) => kafka.admin(),
      (admin) => admin.describeCluster()
    )
  }

  private shared<T extends Producer | Admin>(create: (kafka: Kafka) => T, prepare?: (client: T) => Promise<unknown>) {
    const open = async (): Promise<KafkaSession<T>> => {
      const session = new KafkaSession<T>(this.runtime, create)
      try {
        await session.client.connect()
        await prepare?.(session.client)
      } catch (error) {
        void session.close()
        throw error
      }
      return session
    }
    const sessions = new Reopening<KafkaSession<T>>(open, (session) => session.close())
    this.runtime.onClose(() => settledWithin(disconnectMsMax, sessions.discard()))
    return async <A>(use: (client: T) => Promise<A>): Promise<A> => {
      const opening = sessions.get()
      try {
        return await use((await opening).client)
      } catch (error) {
        // KafkaJS keeps a topic that it was denied in all later metadata requests, which then fail too.
        if (classifyKafka(error)._tag !== "Refused") void sessions.discard(opening)
        throw error
      }
    }
  }
}
