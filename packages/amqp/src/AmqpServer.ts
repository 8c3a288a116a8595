/**
 * AMQP 0.9.1 and 1.0 over TCP, TLS and WebSocket, as RabbitMQ speaks them.
 *
 * `AmqpServer.layerStrict(options)` opens the virtual hosts that have durable queues, then listens. When its scope ends every client is told
 * (connection.close, 320) and exclusive queues are gone.
 */
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { listenForClients } from "@effectmq/cluster/nodes/listenForClients"
import { tenantOfHost } from "@effectmq/schemas/VirtualHostName"
import { ConnectionChanges } from "./connections/ConnectionChanges.js"
import { DroppedMessages } from "./messages/DroppedMessages.js"
import type { AmqpListener } from "./server/amqpListeners.js"
import { stopClients } from "./server/stopClients.js"
import { scopedTime } from "@effectmq/messaging/scheduling/groupTime"
import { NodeHosts } from "./cluster/NodeHosts.js"
import { randomBytes } from "node:crypto"
import type { Messaging } from "@effectmq/messaging/Messaging"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { Controller } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Alarms } from "@effectmq/metrics/Alarms"
import { HeapWatch } from "@effectmq/metrics/process/HeapWatch"
import { Meters, type MetersService } from "@effectmq/metrics/Meters"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { ListenError } from "@effectmq/network/listeners/ListenError"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import { ProcessChannel } from "@effectmq/network/moves/ProcessChannel"
import { Network } from "@effectmq/network/Network"
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import { Audit } from "@effectmq/security/Audit"
import { Authenticator } from "@effectmq/security/Authenticator"
import type { AuthorizerService } from "@effectmq/security/Authorizer"
import { type LoginNeeds, loginPorts } from "@effectmq/security/login/Login"
import { RecentErrors } from "@effectmq/security/RecentErrors"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as HostHomes from "./hosts/HostHomes.js"
import type { AmqpClient } from "./connections/AmqpClient.js"
import { registerMeters } from "./metrics/AmqpMeters.js"
import { AmqpConnection } from "./amqp091/AmqpConnection.js"
import { type AmqpOptions, defaultAmqpOptions } from "./AmqpOptions.js"
import { AmqpCounters, type ConnectionContext, type RelayedClient } from "./connections/ConnectionContext.js"
import { Definitions } from "./Definitions.js"
import { PublisherBlock } from "./server/PublisherBlock.js"
import { makeLogin } from "./connections/LoginService.js"
import { ProtocolChoice } from "./server/ProtocolChoice.js"
import { Queues } from "./Queues.js"
import type { VirtualHosts } from "./hosts/VirtualHosts.js"
import { makePipeline } from "@effectmq/messaging/pipeline/Pipeline"
import { PacketTraces } from "@effectmq/network/clients/PacketTraces"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { Amqp10Connection } from "./amqp10/Amqp10Connection.js"
import { type RelayedPeer, relayedProtocol } from "./amqp10/Opening.js"
import type { Amqp10Context } from "./amqp10/Peer.js"
import { topologyEvents } from "./events/topologyEvents.js"
import type { ServedConnection } from "./connections/ServedConnection.js"
import { replyTakerOf } from "./publishing/replies.js"

export type { AmqpListener }

export interface AmqpServerOptions {
  readonly listeners: ReadonlyArray<AmqpListener>
  /** Omitted options are taken from `defaultAmqpOptions`. */
  readonly amqp?: Options<Partial<AmqpOptions>>
}

export interface AmqpServerService {
  /** Those that were opened, in the order of the options, with the ports that were bound. */
  readonly listeners: ReadonlyArray<BoundListener>
  readonly hosts: VirtualHosts
  /** Which node has the virtual host of a tenant. */
  home(tenant: string): HostHomes.HostHome
  /** Those of a tenant that are connected to this node. */
  clients(tenant: string): Iterable<AmqpClient>
  /** For who publishes and gets without a connection. */
  readonly operatorAccess: {
    readonly context: Pick<ConnectionContext, "options" | "counters" | "pipeline" | "blockedBy" | "nowMs" | "events">
    readonly authorizer: AuthorizerService
  }
  /** For the metrics that RabbitMQ's tools read. */
  readonly meters: MetersService
}

export class AmqpServer extends Context.Service<AmqpServer, AmqpServerService>()("@effectmq/amqp/AmqpServer") {}

/** How often heartbeats are looked at. */
const tickMs = 1000

/** Its streams are topics, which the other protocols can read. */
export const layerStrict = (
  options: AmqpServerOptions
): Layer.Layer<
  AmqpServer,
  ListenError,
  Messaging | Definitions | Queues | Metadata | Controller | LoginNeeds | Audit | RecentErrors | Alarms | Network | Meters
> => Layer.effect(AmqpServer, make(options))

const make = (given: AmqpServerOptions) =>
  Effect.gen(function* () {
    const options = liveOf(given.amqp ?? {}).map((now): AmqpOptions => ({ ...defaultAmqpOptions, ...now }))
    const { defaultTenant } = options.current

    const network = yield* Network
    const definitions = yield* Definitions
    const alarms = yield* Alarms
    const services = yield* Effect.context<never>()
    const runFork = Effect.runForkWith(services)
    const nowMs = agreedNowMs
    const counters = new AmqpCounters()
    const connections = new Set<ServedConnection>()

    const queues = yield* Queues
    const budget = yield* MemoryBudget
    const block = new PublisherBlock(alarms, queues.pressure, yield* HeapWatch, budget)
    queues.pressure.onWritten = block.update
    const blockedBy = (tenant?: string) => block.reasonFor(tenant)
    const pipeline = yield* makePipeline
    const countRefusal = () => void counters.forwardsRefused++
    const ports = yield* loginPorts
    const { hasEvents, nodeId = 1, nodeName = "effectmq", waitingEventsMax: waitingMax } = options.current
    const eventSource =
      hasEvents === true
        ? yield* Effect.flatMap(
            Effect.promise(() => import("./events/startEvents.js")),
            ({ startEvents }) => startEvents({ nodeId, nodeName, blockedBy, waitingMax, tenant: defaultTenant })
          )
        : undefined
    const events = eventSource?.events
    const common = {
      hasEvents,
      observe: topologyEvents(counters, events),
      pipeline,
      countRefusal,
      defaultTenant,
      run: runFork,
      random: Math.random,
      limits: () => options.current,
      consumerTimeoutMs: () => options.current.consumerTimeoutMs,
      authorizer: ports.authorizer
    }
    const repliesByName: ConnectionContext["repliesByName"] = new Map()
    const changes = new ConnectionChanges(connections)
    const dropped = new DroppedMessages(yield* scopedTime(systemTime), runFork)
    yield* Effect.addFinalizer(() => dropped.log)
    const hosts = yield* NodeHosts.make(common, {
      dropped: dropped.report,
      leave: changes.leave,
      followAlarm: (listener) => {
        const tell = () => listener(block.reasonForNodes, block.tenants)
        tell()
        return block.onChange(tell)
      },
      locator: () => options.current.queueLocator ?? "balanced",
      reply: (host, message) => replyTakerOf({ repliesByName }, host, message.routingKey)?.reply(message)
    })
    const stopTimeouts = options
      .map(({ consumerTimeoutMs }) => consumerTimeoutMs)
      .onChange(() => {
        for (const [, host] of [...hosts.all(), ...hosts.mirrors()]) host.reconfigureQueues()
      })
    yield* Effect.addFinalizer(() => Effect.sync(stopTimeouts))
    yield* budget.tenants.count((add) => hosts.forEachStoredQueue((queue, tenant) => add(tenant, queue.memoryBytes ?? 0)))
    yield* eventSource?.attach(hosts) ?? Effect.void
    const homes = { of: hosts.home }
    const { groups, relay } = yield* ClusterContext

    const { login, onChange, relayed, userOfCertificate } = makeLogin(
      {
        ...ports,
        errors: yield* RecentErrors,
        definitions,
        defaultTenant: () => defaultTenant,
        homes,
        mirror: hosts.mirror,
        isStopping: () => changes.isStopping,
        host: (tenant) => hosts.openLive(tenant)
      },
      services
    )

    const clientLines = new ClientLines(() => performance.now())
    const authenticator = yield* Authenticator
    // Without getters: V8 would keep the object as a dictionary, and every message reads several of its fields.
    const context: Amqp10Context & { options: typeof options.current } = {
      isOpen: () => authenticator.open(),
      userOfCertificate,
      options: options.current,
      counters,
      changes,
      dropped: dropped.report,
      events,
      clusterName: () => definitions.clusterName(),
      pipeline,
      packets: yield* PacketTraces,
      nowMs,
      after: (delayMs, task) => void systemTime.after(delayMs, task),
      afterTick: systemTime.afterTick,
      randomName: () => randomBytes(16).toString("base64url"),
      login,
      relayed,
      relay,
      repliesByName,
      pressure: queues.pressure,
      audit: yield* Audit,
      blockedBy,
      log: (level, message, fields) => {
        // What clients cause every day is told at level info, and bounded.
        const count = level === "info" ? clientLines.take(message, String(fields["address"])) : 1
        if (count === 0) return
        const line =
          level === "debug" ? Effect.logDebug(message) : level === "info" ? Effect.logInfo(message) : Effect.logWarning(message)
        runFork(Effect.annotateLogs(line, count === 1 ? fields : { ...fields, count }))
      }
    }
    const configure = () => {
      context.options = options.current
    }
    const stopOptions = options.onChange(configure)
    // They may have changed while the context was built.
    configure()
    const meters = yield* Meters
    registerMeters(meters, counters, hosts)
    meters.observableCounter(
      "effectmq_amqp_dropped_total",
      "Messages without confirms that were read and not stored",
      () => dropped.total
    )

    const reviewBindings = (tenant: string | undefined): void => {
      if (tenant !== undefined) hosts.get(tenant)?.topology.reviewRights()
      else for (const [, host] of hosts.all()) host.topology.reviewRights()
      for (const [its, host] of hosts.mirrors()) if ((tenant ?? its) === its) host.topology.reviewRights()
    }
    const stopRights = onChange(({ tenant }) => {
      reviewBindings(tenant)
      changes.rightsChanged()
    })
    const stopTracing = context.packets?.onChange((clientId) => {
      for (const connection of connections) if (connection.clientId === clientId) connection.followPacketTrace()
    })
    const stopAlarms = alarms.onChange(() => block.alarmsChanged())
    block.alarmsChanged()
    block.onChange(() => changes.alarmChanged())
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stopOptions()
        stopRights()
        stopTracing?.()
        stopAlarms()
      })
    )
    yield* Effect.suspend(() => {
      block.update()
      for (const [, { peers }] of hosts.mirrors()) peers?.clientCounts?.review()
      return visitInSteps("amqp.server", connections, (connection) => connection.tick(nowMs()))
    }).pipe(Effect.andThen(Effect.sleep(tickMs)), Effect.forever, Effect.forkScoped)

    yield* relay?.accept("amqp", (output, word) => new AmqpConnection(output, context, connections, word as RelayedClient)) ??
      Effect.void
    yield* relay?.accept(
      relayedProtocol,
      (output, word) => new Amqp10Connection(output, context, connections, word as RelayedPeer)
    ) ?? Effect.void
    const listeners: Array<BoundListener> = []
    const channel = yield* ProcessChannel
    const moves =
      channel &&
      new (yield* Effect.promise(() => import("./amqp091/moves/ConnectionMoves.js"))).ConnectionMoves({
        channel,
        context,
        connections,
        listeners,
        metadata: yield* Metadata,
        run: runFork,
        isStopping: () => changes.isStopping,
        hasSteppedDown: () => groups?.stepDown?.isActive() === true
      })
    const make091 = (output: Connection): AmqpConnection => {
      const connection = new AmqpConnection(output, context, connections)
      moves?.watch(connection)
      return connection
    }
    for (const listener of given.listeners) {
      const accept = (connection: Connection) => {
        // Clients try their next address after a socket that closes, but not all do so after a refused login.
        if (changes.isStopping) connection.close("drain")
        return new ProtocolChoice(connection, make091, (output) => new Amqp10Connection(output, context, connections))
      }
      const bound = yield* listenForClients(network, listener, accept, "AMQP")
      if (bound !== undefined) listeners.push(bound)
    }
    const stop = Effect.suspend(() => {
      if (changes.isStopping) return Effect.void
      changes.isStopping = true
      return Effect.all([moves?.stop ?? Effect.void, stopClients(connections), hosts.stopMirrors], { discard: true })
    })
    groups?.beforeStop(stop)
    yield* Effect.addFinalizer(() => stop)
    const clients = function* (tenant: string): Iterable<AmqpClient> {
      for (const connection of connections) {
        const { clientId, formerId, opened, output, sinceMs, username } = connection
        if (opened === undefined || tenantOfHost(opened.host.name, defaultTenant) !== tenant) continue
        const end = (reason?: string) => connection.endByOperator(reason)
        yield {
          id: output.id,
          formerId,
          identity: connection,
          clientId,
          user: username,
          external: opened.principal().external,
          address: output.remoteAddress,
          sinceMs,
          end,
          details: () => connection.details(),
          usedRights: opened.usedRights
        }
      }
    }
    return { listeners, hosts, home: homes.of, clients, operatorAccess: { context, authorizer: common.authorizer }, meters }
  })
