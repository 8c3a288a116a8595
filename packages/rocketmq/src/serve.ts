/**
 * Serves RocketMQ until the scope ends. A listener serves both protocols, which the first bytes of a connection tell apart.
 */
import type { ProtocolListener } from "@effectmq/admin/protocols/ProtocolListeners"
import * as FixedPlacement from "@effectmq/cluster/placement/FixedPlacement"
import { listenForClients } from "@effectmq/cluster/nodes/listenForClients"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { makeConsumers } from "./consumers/Consumers.js"
import { makeMembers } from "./consumers/Members.js"
import { makePartitionWriters } from "@effectmq/topics/PartitionWriters"
import { RecordRuns } from "./consumers/RecordRuns.js"
import { Messaging } from "@effectmq/messaging/Messaging"
import { makePipeline } from "@effectmq/messaging/pipeline/Pipeline"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { Controller } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import type { Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import { GrpcConnection, http2Preface } from "@effectmq/network/clients/GrpcConnection"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import { Network } from "@effectmq/network/Network"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { actorOf } from "@effectmq/security/audit/AuditActor"
import { AuditTrail } from "@effectmq/security/audit/AuditTrail"
import { Login, loginPorts } from "@effectmq/security/login/Login"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { rocketMqAdmin } from "./admin/rocketMqAdmin.js"
import type { Broker } from "./broker/Broker.js"
import { checkBack } from "./broker/checkBack.js"
import { Clients } from "./broker/Clients.js"
import { Refusal, refusalOf } from "./core/Refusal.js"
import { groupRules } from "./broker/groupRules.js"
import { MessagingService } from "./grpc/MessagingService.js"
import { makeNodes } from "./broker/Nodes.js"
import { Capacities } from "./broker/Capacities.js"
import { PendingRequests } from "./broker/PendingRequests.js"
import { RemotingConnection } from "./remoting/RemotingConnection.js"
import { Sender } from "./broker/Sender.js"
import { Topics } from "./broker/Topics.js"
import { finishBeforeStop } from "@effectmq/network/clients/finishBeforeStop"

/** No frame of the remoting protocol is so long that it could begin as HTTP/2 does. */
const accept = (broker: Broker, connection: Connection): ConnectionHandler => {
  let handler: ConnectionHandler | undefined
  return {
    onData: (chunk) => {
      handler ??=
        chunk[0] === http2Preface.charCodeAt(0)
          ? new GrpcConnection(connection, new MessagingService(broker, connection))
          : new RemotingConnection(broker, connection)
      handler.onData(chunk)
    },
    onDrain: () => handler?.onDrain(),
    onClose: (reason) => handler?.onClose(reason),
    onShutdown: () => (handler === undefined ? connection.close("drain") : handler.onShutdown())
  }
}

const sampleSeconds = 10
const searchesAtOnceMax = 2

/** Messages a second, from two counters. */
const sampleRates = (received: { readonly value: number }, delivered: { readonly value: number }) => {
  const rates = { received: 0, delivered: 0 }
  const sample = Effect.suspend(() => {
    const before = [received.value, delivered.value] as const
    return Effect.map(Effect.sleep(sampleSeconds * 1000), () => {
      rates.received = (received.value - before[0]) / sampleSeconds
      rates.delivered = (delivered.value - before[1]) / sampleSeconds
    })
  })
  return Effect.as(Effect.forkScoped(Effect.forever(sample)), rates)
}

const makeBroker = (settings: Live<Settings>) =>
  Effect.gen(function* () {
    const budget = yield* MemoryBudget
    const metadata = yield* Metadata
    const meters = yield* Meters
    const messaging = yield* Messaging
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const received = meters.counter("effectmq_rocketmq_messages_in_total", "Messages that RocketMQ clients have sent")
    const delivered = meters.counter("effectmq_rocketmq_messages_out_total", "Messages delivered to RocketMQ clients")
    const deadLetters = meters.counter(
      "effectmq_rocketmq_dead_letters_total",
      "Messages that RocketMQ consumer groups have dead-lettered"
    )
    const refusals = meters.counter("effectmq_rocketmq_refused_total", "Requests of RocketMQ clients that were refused")

    const lines = new ClientLines(() => performance.now())
    const capacities = new Capacities(settings, (message, tenant) => {
      if (lines.take(message, tenant) > 0) runFork(Effect.annotateLogs(Effect.logWarning(message), { tenant }))
    })
    const topics = new Topics(metadata, yield* Controller, yield* ShardEngines, settings)
    const writers = yield* makePartitionWriters
    const recordRules = () => messaging.recordRules()
    const ports = yield* loginPorts
    const rules = groupRules({ capacities, metadata, rights: ports, recordRules, settings, topics, writers, deadLetters })
    const consumers = yield* makeConsumers(rules, writers)
    const members = yield* makeMembers(settings.current["node.id"], consumers)
    const clients = new Clients(
      new Login(ports),
      members,
      metadata,
      settings.current["rocketmq.tenant"],
      capacities,
      ports.authenticator
    )
    const stop = clients.login.onChange(({ tenant, user }) => clients.review(tenant, user))
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    const sender = new Sender({ writers, consumers, pipeline: yield* makePipeline, received, recordRules, run: runFork })
    const requests = new PendingRequests(capacities)
    yield* Effect.forkScoped(
      Effect.forever(
        Effect.delay(
          Effect.sync(() => requests.sweep()),
          sampleSeconds * 1000
        )
      )
    )
    const trail = yield* AuditTrail
    const failed = (cause: Cause.Cause<unknown>) => {
      runFork(Effect.logError("a request of a RocketMQ client failed", cause))
      return new Refusal("unavailable", "internal error")
    }

    const broker: Broker = {
      ...{ settings, capacities, clients, topics, sender, consumers, members, rules, requests, delivered },
      oneWaySends: { value: 0 },
      nodes: yield* makeNodes(settings.current["node.id"], clients, consumers, requests),
      metadataPorts: Context.add(Context.make(Metadata, metadata), Controller, yield* Controller),
      rates: yield* sampleRates(received, delivered),
      inSearchTurn: inTurns(searchesAtOnceMax),
      audit: ({ address, clientId, tenant, user }, action, target) =>
        void trail?.record("changes", {
          kind: "admin-change",
          tenant,
          by: actorOf("RocketMQ", user).by,
          address,
          clientId,
          action,
          target
        }),
      budget,
      runs: new RecordRuns(systemTime, budget.of.recordRuns),
      run: (request, done) => {
        const fiber = runFork(Effect.suspend(request))
        fiber.addObserver((exit) => {
          if (Exit.isSuccess(exit)) return done(exit.value)
          if (Cause.hasInterruptsOnly(exit.cause)) return
          const error = Cause.squash(exit.cause)
          if (error instanceof Refusal || Cause.hasFails(exit.cause)) return done(refusalOf(error as Error))
          done(failed(exit.cause))
        })
        return () => fiber.interruptUnsafe()
      },
      attempt: (step) => {
        try {
          return step()
        } catch (error) {
          return error instanceof Refusal ? error : failed(Cause.die(error))
        }
      },
      refused: ({ remoteAddress: address }, request, reason) => {
        refusals.value++
        const count = lines.take(request, address)
        if (count === 0) return
        const fields = { address, request, reason, ...(count > 1 && { count }) }
        runFork(Effect.annotateLogs(Effect.logInfo("a request of a RocketMQ client is refused"), fields))
      }
    }
    return broker
  })

export const serve = (settings: Live<Settings>, wanted: ReadonlyArray<ProtocolListener>) =>
  Effect.gen(function* () {
    const network = yield* Network
    const broker = yield* makeBroker(settings)
    const admin = yield* rocketMqAdmin(broker)
    yield* Effect.forkScoped(checkBack(broker))
    yield* finishBeforeStop(() => broker.oneWaySends.value, "one-way RocketMQ messages may be lost, because the node stops")
    const listeners: Array<BoundListener> = []
    for (const listener of wanted) {
      const bound = yield* listenForClients(network, listener, (connection) => accept(broker, connection), "RocketMQ")
      if (bound !== undefined) listeners.push(bound)
    }
    yield* FixedPlacement.start(settings.current["node.id"])
    return { listeners, admin }
  })
