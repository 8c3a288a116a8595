/**
 * Kafka over TCP and TLS.
 *
 * `KafkaServer.layerStrict(options)` listens; the topics that clients see are those of the metadata, and a partition is a shard. When its scope
 * ends, connections are closed: clients take that as a broker that goes away, and look for it again.
 */
import { listenForClients } from "@effectmq/cluster/nodes/listenForClients"
import * as Administration from "./admin/Administration.js"
import { advertise } from "./cluster/advertise.js"
import type { KafkaParts } from "./mirror/MirrorHost.js"
import { leaderOnlyReads, makeRackReads, RackReads } from "./fetch/replicas/RackReads.js"
import * as Shares from "./shares/Shares.js"
import * as FixedPlacement from "@effectmq/cluster/placement/FixedPlacement"
import type { Messaging } from "@effectmq/messaging/Messaging"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import type { ConnectedClient } from "@effectmq/network/clients/ConnectedClient"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import { finishBeforeStop } from "@effectmq/network/clients/finishBeforeStop"
import type { ConnectionAcceptor } from "@effectmq/network/connections/Connection"
import type { ListenError } from "@effectmq/network/listeners/ListenError"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import type { IfUnavailable } from "@effectmq/network/clients/ListenWhereFree"
import type { TcpListenOptions, TlsListenOptions } from "@effectmq/network/listeners/ListenOptions"
import { Network } from "@effectmq/network/Network"
import { PacketTraces } from "@effectmq/network/clients/PacketTraces"
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import type { Audit } from "@effectmq/security/Audit"
import type { LoginNeeds } from "@effectmq/security/login/Login"
import type { RecentErrors } from "@effectmq/security/RecentErrors"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import { KnownApis } from "./requests/Api.js"
import { apis } from "./Apis.js"
import * as Broker from "./cluster/Broker.js"
import { WireWriter } from "./codec/WireWriter.js"
import type { GroupOperations } from "./groups/GroupOperations.js"
import * as Groups from "./groups/Groups.js"
import { pendingOf } from "./transactions/pendingOf.js"
import * as Transactions from "./transactions/Transactions.js"
import { KafkaConnection } from "./server/KafkaConnection.js"
import { defaultKafkaOptions, type JudgeSetting, type KafkaOptions, usualEngine } from "./options/KafkaOptions.js"
import * as Login from "./access/Login.js"
import { UnfinishedRequests } from "./server/UnfinishedRequests.js"
import type { ServedApi, ServerContext } from "./server/ServerContext.js"
import * as Sasl from "./access/Sasl.js"
import { followDefaultRetention } from "./topics/followDefaultRetention.js"
import * as TopicMaker from "./topics/TopicMaker.js"
import * as Topics from "./topics/Topics.js"

/** Where its address cannot be had the server does not start, or starts without it, with a warning in the log or without a word. */
export type KafkaListener = (TcpListenOptions | TlsListenOptions) & {
  readonly ifUnavailable?: IfUnavailable
  /** Clients of a named listener are given the addresses of the listeners with this name, on all nodes. */
  readonly name?: string | undefined
}

export interface KafkaServerOptions {
  readonly listeners: ReadonlyArray<KafkaListener>
  /** Omitted options are taken from `defaultKafkaOptions`. */
  readonly kafka?: Options<Partial<KafkaOptions>>
  /** Set this if `kafka` follows the settings in the metadata. Admin clients can then change the configs of brokers. */
  readonly judgeSetting?: JudgeSetting
}

export interface KafkaServerService {
  /** Those that were opened, in the order of the options, with the ports that were bound. */
  readonly listeners: ReadonlyArray<BoundListener>
  /** The consumer groups of a tenant, for who looks after them. */
  groups(tenant: string): Effect.Effect<GroupOperations, StorageError | OffsetOutOfRange>
  /** Those of a tenant that are connected to this node. */
  clients(tenant: string): Iterable<ConnectedClient>
  /** For `ClusterMirrors`. */
  readonly parts: KafkaParts
}

export class KafkaServer extends Context.Service<KafkaServer, KafkaServerService>()("@effectmq/kafka/KafkaServer") {}

/** `Messaging` has the rules by which a record of a bound topic becomes an MQTT message. The producer's rights are checked by them. */
export const layerStrict = (
  given: KafkaServerOptions
): Layer.Layer<
  KafkaServer,
  ListenError,
  Messaging | Metadata | Controller | ShardEngines | LoginNeeds | Audit | RecentErrors | Network | Meters
> => Layer.unwrap(Effect.map(ShardEngines, ({ all }) => layerOver(given, usualEngine(all))))

const layerOver = (given: KafkaServerOptions, engine: KafkaOptions["engine"]) => {
  const options = liveOf(given.kafka ?? {}).map((now): KafkaOptions => ({ ...defaultKafkaOptions, engine, ...now }))
  return Layer.effect(KafkaServer, make(given.listeners)).pipe(
    Layer.provide(Administration.layer(given.judgeSetting)),
    Layer.provide(Shares.layer),
    Layer.provide(Sasl.layer),
    Layer.provide(Login.layer),
    Layer.provide(Transactions.layer(options)),
    Layer.provide(Layer.provideMerge(Groups.layer(options), Layer.merge(TopicMaker.layer, Topics.layer(options)))),
    Layer.provide(Broker.layer(options))
  )
}

const make = (listening: ReadonlyArray<KafkaListener>) =>
  Effect.gen(function* () {
    // The layers below were built without a turn of the event loop.
    yield* nextTurnOf("kafka.server")
    const network = yield* Network
    const meters = yield* Meters
    const { options } = yield* Broker.Broker
    const login = yield* Login.Login
    const groups = yield* Groups.Groups
    const transactions = yield* Transactions.Transactions
    const sasl = yield* Sasl.Sasl
    const runFork = Effect.runForkWith(yield* Effect.context<never>())

    meters.gauge("effectmq_kafka_connections", "Open Kafka connections", login.clientCount)

    const apisByKey: Array<ServedApi | undefined> = []
    const known = { tables: apis.map(({ table }) => table).sort((a, b) => a.key - b.key) }
    const rackReads = options.current.fetchFromFollowers === true ? yield* makeRackReads : yield* leaderOnlyReads
    const services = Context.add(Context.make(KnownApis, known), RackReads, rackReads)
    for (const { make, options, table } of apis) {
      const handler = yield* Effect.provide(make, services)
      const served = { table, options, handler, requests: 0 }
      apisByKey[table.key] = served
      const help = "Requests of Kafka clients"
      meters.observableCounter("effectmq_kafka_requests_total", help, () => served.requests, { api: table.name })
    }

    const clientLines = new ClientLines(() => performance.now())
    const finishing = new Set<object>()
    yield* finishBeforeStop(() => finishing.size, "requests of Kafka producers with acks=0 are dropped, because the node stops")
    const context: ServerContext = {
      finishing,
      options,
      apisByKey,
      login,
      sasl,
      packets: yield* PacketTraces,
      memory: new UnfinishedRequests(options),
      writer: new WireWriter({ sizeBytes: 64 * 1024 }),
      run: (effect, done) => {
        // A fiber that has waited stays in memory until a full collection: it must not hold the answer's batches.
        const results: Array<Effect.Success<typeof effect>> = []
        const fiber = runFork(Effect.map(effect, (result) => results.push(result)))
        fiber.addObserver((exit) => {
          if (Exit.isSuccess(exit)) done(results.pop(), false)
          else if (!Exit.hasInterrupts(exit)) {
            runFork(Effect.logError("a request of a Kafka client failed", exit.cause))
            done(undefined, true)
          }
        })
        return () => fiber.interruptUnsafe()
      },
      log: (level, message, fields) => {
        const count = level !== "debug" ? clientLines.take(message, String(fields["address"])) : 1
        if (count === 0) return
        const line = { debug: Effect.logDebug, info: Effect.logInfo, warn: Effect.logWarning }[level](message)
        runFork(Effect.annotateLogs(line, count === 1 ? fields : { ...fields, count }))
      }
    }
    const listeners: Array<BoundListener> = []
    for (const listener of listening) {
      const { name } = listener
      const accept: ConnectionAcceptor = (connection) => new KafkaConnection(connection, context, name)
      const bound = yield* listenForClients(network, listener, accept, "Kafka")
      if (bound !== undefined) listeners.push({ ...bound, name })
    }
    yield* advertise(listeners)
    yield* FixedPlacement.start(options.current.nodeId)
    yield* followDefaultRetention(options)
    const operations = (tenant: string) => groups.operations(tenant, (groupId) => pendingOf(transactions, tenant, groupId))
    const parts: KafkaParts = { options, groups, topics: yield* Topics.Topics, maker: yield* TopicMaker.TopicMaker }
    return { listeners, groups: operations, clients: login.clients, parts }
  })
