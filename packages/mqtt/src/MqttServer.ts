/**
 * MQTT 3.1, 3.1.1 and 5.0 over TCP, TLS, WebSocket and secure WebSocket.
 *
 * `MqttServer.layerStrict(options)` restores the sessions of its tenant, then listens. When its scope ends it says goodbye to every
 * client (DISCONNECT 0x8B), waits for them, and writes what it knows of their sessions.
 */
import { listenForClients } from "@effectmq/cluster/nodes/listenForClients"
import { repeatEvery, repeatOnTicks } from "@effectmq/runtime/clock/Ticks"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { type Activations, areMoving, firstOf, register } from "@effectmq/cluster/ShardGroups"
import { brokerGroups } from "@effectmq/messaging/cluster/BrokerNodes"
import { clientRouter } from "./shardGroups/ClientRouter.js"
import { WaitingConnections } from "./shardGroups/WaitingConnections.js"
import { activateSessions, type SessionGroup } from "./shardGroups/SessionGroup.js"
import { StalledPublishers, stalledLookMs } from "./cluster/StalledPublishers.js"
import { randomBytes } from "node:crypto"
import { Messaging } from "@effectmq/messaging/Messaging"
import { systemTime, type Time } from "@effectmq/runtime/clock/Time"
import { Alarms } from "@effectmq/metrics/Alarms"
import { Meters } from "@effectmq/metrics/Meters"
import type { ConnectionAcceptor } from "@effectmq/network/connections/Connection"
import type { ListenError } from "@effectmq/network/listeners/ListenError"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import type { AnyFurtherListenOptions, FurtherListenOptions } from "@effectmq/network/clients/ListenWhereFree"
import { LineBudget } from "@effectmq/network/budgets/core/LineBudget"
import { Network } from "@effectmq/network/Network"
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import { FlappingDetector } from "@effectmq/security/FlappingDetector"
import { type LoginNeeds, loginPorts } from "@effectmq/security/login/Login"
import type { Disconnect } from "@effectmq/schemas/admin/Sessions"
import { RecentErrors, type RecentErrorsService } from "@effectmq/security/RecentErrors"
import { rightsOf } from "@effectmq/security/login/Rights"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as FiberHandle from "effect/FiberHandle"
import * as Layer from "effect/Layer"
import { PacketLimits } from "./codec/PacketLimits.js"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import { ConnectionCounters, type ConnectionContext, type RelayedLogin } from "./connections/core/ConnectionContext.js"
import { ClientConnection } from "./connections/core/ClientConnection.js"
import { defaultMqttOptions, type MqttOptions } from "./MqttOptions.js"
import { TopicRules } from "./connections/core/TopicRules.js"
import { type InvalidRewriteRule, invalidRewriteRule } from "@effectmq/messaging/topics/core/TopicRewrite"
import { SharedTimer } from "./server/SharedTimer.js"
import type { SlowSubscriber } from "./sessions/SlowSubscribers.js"
import { makeLogin } from "./connections/LoginService.js"
import { figuresOf, keepCounts, registerMeters, type TenantCount } from "./server/MqttMeters.js"
import { RecentDisconnects } from "./sessions/RecentDisconnects.js"
import type { SessionRegistry } from "./sessions/SessionRegistry.js"
import type { SessionStore } from "./SessionStore.js"
import { makePipeline } from "@effectmq/messaging/pipeline/Pipeline"
import { PacketTraces } from "@effectmq/network/clients/PacketTraces"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { followPacketTrace } from "./connections/followPacketTrace.js"

export interface MqttServerOptions {
  readonly listeners: ReadonlyArray<FurtherListenOptions>
  /** Opened after `listeners`. */
  readonly quicListeners?: ReadonlyArray<AnyFurtherListenOptions & { readonly kind: "quic" }>
  /** Omitted options are taken from `defaultMqttOptions`. `nodeName`, `softwareVersion` and `tenant` are read only at startup. */
  readonly mqtt?: Options<Partial<MqttOptions>>
  /** The clock of sessions and messages, for tests that advance it. Connections use the host's clock. */
  readonly time?: Time
}

export interface MqttServerService {
  /** Those that were opened, in the order of the options, with the ports that were bound. */
  readonly listeners: ReadonlyArray<BoundListener>
  /** Sessions of a tenant; undefined where none of its clients was ever here. */
  registry(tenant: string): SessionRegistry | undefined
  /** The same of each shard group on this node; `registry` is the first of them. */
  registries(tenant: string): ReadonlyArray<SessionRegistry>
  /** Those of all tenants. */
  allRegistries(): ReadonlyArray<SessionRegistry>
  /** Slowest first. */
  slowSubscribers(tenant: string): ReadonlyArray<SlowSubscriber>
  /** How the client last left this node, if that was recently. */
  recentDisconnect(tenant: string, clientId: string): Disconnect | undefined
}

export class MqttServer extends Context.Service<MqttServer, MqttServerService>()("@effectmq/mqtt/MqttServer") {}

/** How often deadlines are looked at, and how long a connection keeps what it was allowed. */
const tickMs = 250

/** How often it is looked for clients that did not get all their messages. */
const droppedIntervalMs = 2000

/** At most one line in so long about packets that there was no room for. */
const unfinishedQuietMs = 10_000

export const layerStrict = (
  options: MqttServerOptions
): Layer.Layer<
  MqttServer,
  ListenError | StorageError | InvalidRewriteRule,
  Messaging | SessionStore | LoginNeeds | FlappingDetector | RecentErrors | Alarms | Network | Meters
> => Layer.effect(MqttServer, make(options))

/** Does the task at once, and again and again at the interval that it was given last; 0: not at all. */
const repeater = (task: () => void) =>
  Effect.map(
    FiberHandle.makeRuntime<never>(),
    (run) => (intervalMs: number) => void run(intervalMs === 0 ? Effect.void : Effect.sync(task).pipe(repeatEvery(intervalMs)))
  )

/** What the log tells of a client is remembered for who asks about it. */
const notesErrors =
  (errors: RecentErrorsService) =>
  (tenant: string, what: string, { address, clientId, ...more }: Readonly<Record<string, unknown>>): void => {
    if (typeof clientId !== "string" || clientId === "") return
    const said = Object.entries(more).filter(([, value]) => value !== undefined)
    const detail = said.map(([name, value]) => (/^(reason|error)$/.test(name) ? value : `${name} ${value}`)).join(", ")
    errors.note({ tenant, clientId, address: typeof address === "string" ? address : "" }, what, detail)
  }

const repeatOn = (time: Time, intervalMs: number, task: () => void) =>
  Effect.acquireRelease(
    Effect.sync(() => {
      let stop = () => {}
      const again = () => {
        stop = time.after(intervalMs, again)
        task()
      }
      again()
      return () => stop()
    }),
    (end) => Effect.sync(end)
  )

const make = (given: MqttServerOptions) =>
  Effect.gen(function* () {
    const live = liveOf(given.mqtt ?? {})
    const first = live.current
    const options: MqttOptions = { ...defaultMqttOptions, ...first }
    const invalid = invalidRewriteRule(options.rewrite)
    if (invalid !== undefined) return yield* Effect.fail(invalid)
    const messaging = yield* Messaging

    const network = yield* Network
    const meters = yield* Meters
    const ports = yield* loginPorts
    const { authenticator, authorizer, quotas } = ports
    const flapping = yield* FlappingDetector
    const services = yield* Effect.context<never>()
    const runFork = Effect.runForkWith(services)
    const nowMs = () => given.time?.nowMs() ?? agreedNowMs()
    const hostNowMs = () => given.time?.nowMs() ?? Date.now()
    const uptimeMs = () => performance.now()

    const clocks = { nowMs, uptimeMs: () => given.time?.uptimeMs() ?? uptimeMs() }
    const rights = rightsOf(ports)
    const { relay } = yield* ClusterContext
    const cluster = relay === undefined && !(yield* areMoving) ? undefined : yield* brokerGroups
    const openTenant = (name: string) =>
      cluster === undefined ? Effect.flatMap(firstOf(groups), ({ tenants }) => tenants.open(name)) : Effect.succeed(undefined)
    const tenantNow = (name: string) => {
      if (cluster !== undefined) return undefined
      const [first] = groups.all()
      return first?.tenants.get(name) ?? false
    }

    const waits = new SharedTimer({ nowMs: uptimeMs, after: systemTime.after })
    yield* Effect.addFinalizer(() => Effect.sync(() => waits.stop()))
    const clientLines = new ClientLines(uptimeMs)
    const disconnects = new RecentDisconnects()
    const noteError = notesErrors(yield* RecentErrors)
    const context: ConnectionContext & { shuttingDown: boolean } = {
      options,
      pipeline: yield* makePipeline,
      accessEvents: messaging.accessEvents,
      packets: yield* PacketTraces,
      disconnects,
      rules: new TopicRules(options),
      packetLimits: new PacketLimits(options.userPropertiesMax, options.unfinishedPacketsBytesMax, options.filtersPerPacketMax),
      unfinishedLines: new LineBudget(1, unfinishedQuietMs, nowMs()),
      counters: new ConnectionCounters(),
      login: makeLogin({ ...ports, flapping, nowMs: hostNowMs, tenant: openTenant, tenantNow }, services),
      nowMs,
      receivedAtMs: nowMs(),
      epoch: 0,
      randomClientId: () => `emq${randomBytes(10).toString("hex")}`,
      after: (delayMs, task) => waits.after(delayMs, task),
      log: (level, message, fields, tenant = options.tenant) => {
        if (level === "info") noteError(tenant, message, fields)
        // What clients cause every day is told at level info, and bounded.
        const count = level === "info" ? clientLines.take(message, String(fields["clientId"] || fields["address"])) : 1
        if (count === 0) return
        const line =
          level === "debug" ? Effect.logDebug(message) : level === "info" ? Effect.logInfo(message) : Effect.logWarning(message)
        runFork(Effect.annotateLogs(line, count === 1 ? fields : { ...fields, count }))
      },
      shuttingDown: false
    }
    const retiredCounts = new Map<TenantCount, number>()
    const groups: Activations<SessionGroup> = yield* register((group) =>
      activateSessions(group, {
        context,
        clocks,
        quotas,
        authorizer,
        rights,
        isOpen: () => authenticator.open(),
        onRetired: (tenant) => keepCounts(retiredCounts, tenant),
        claimTime: cluster && (given.time ?? systemTime)
      })
    )
    const tables = () => groups.all().map(({ tenants }) => tenants)
    const openTenants = () => tables().flatMap((tenants) => [...tenants.values()])
    const ofTenant = (name: string) => tables().flatMap((tenants) => tenants.get(name) ?? [])
    const stopTracing = context.packets?.onChange((clientId) => {
      for (const { registry } of openTenants()) {
        const client = registry.get(clientId)?.client
        if (client instanceof ClientConnection) followPacketTrace(client)
      }
    })
    yield* Effect.addFinalizer(() => Effect.sync(() => stopTracing?.()))
    registerMeters(meters, context.counters, context.packetLimits, { values: () => openTenants().values() }, retiredCounts)

    const every = (intervalMs: number, task: () => void) =>
      given.time === undefined ? repeatOnTicks(intervalMs, task) : repeatOn(given.time, intervalMs, task)
    // A connection remembers that it may publish to its last topic.
    const stopRights = rights.onChange(() => void context.epoch++)
    yield* Effect.addFinalizer(() => Effect.sync(stopRights))
    yield* every(tickMs, () => {
      context.epoch++
      for (const { review, tenants } of groups.all()) {
        tenants.advance(nowMs())
        review.advance()
      }
    })
    if (cluster !== undefined && (yield* areMoving)) {
      const stalled = new StalledPublishers()
      const clients = function* () {
        for (const { registry } of openTenants())
          for (const { client } of registry.active) if (client instanceof ClientConnection) yield client
      }
      yield* every(stalledLookMs, () => stalled.look(cluster.isCutOff() ? clients() : []))
    }
    yield* every(droppedIntervalMs, () => {
      for (const tenants of tables()) {
        tenants.tellDropped(clientLines, (fields, tenant, line) => {
          noteError(tenant, "messages dropped", fields)
          context.log("warn", line, fields)
        })
      }
    })
    const saving = yield* repeater(() => {
      for (const tenants of tables()) tenants.save()
    })
    const telling = yield* repeater(() => {
      const snapshot = meters.snapshot()
      for (const tenant of openTenants()) {
        const isListenersTenant = tenant.tenant === options.tenant
        if (!isListenersTenant && ports.tenancy?.exists?.(tenant.tenant) === false) tenant.sys.clear()
        // What the node does as a whole is not other tenants' business.
        else tenant.sys.publish(figuresOf(context.counters, tenant, snapshot), isListenersTenant ? snapshot : new Map())
      }
    })
    const stopAlarms = (yield* Alarms).onChange((alarm) => {
      if (context.options.sysIntervalMs > 0) for (const { sys } of ofTenant(options.tenant)) sys.alarmChanged(alarm)
    })
    yield* Effect.addFinalizer(() => Effect.sync(stopAlarms))
    const configure = (changed: Partial<MqttOptions>) => {
      const before = context.options
      const { nodeName, softwareVersion, tenant } = before
      let now: MqttOptions = { ...defaultMqttOptions, ...changed, nodeName, softwareVersion, tenant }
      const wrong = invalidRewriteRule(now.rewrite)
      if (wrong !== undefined) {
        context.log("warn", "the rewrite rules are unchanged", { problem: wrong.message })
        now = { ...now, rewrite: before.rewrite }
      }
      context.options = now
      context.rules = new TopicRules(now)
      context.packetLimits.userPropertiesMax = now.userPropertiesMax
      context.packetLimits.filtersMax = now.filtersPerPacketMax
      context.packetLimits.unfinishedBytesMax = now.unfinishedPacketsBytesMax
      // What a connection remembers of a topic was judged by the old rules.
      context.epoch++
      for (const tenants of tables()) tenants.configure(now)
      if (now.progressIntervalMs !== before.progressIntervalMs) saving(now.progressIntervalMs)
      if (now.sysIntervalMs !== before.sysIntervalMs) telling(now.sysIntervalMs)
    }
    saving(options.progressIntervalMs)
    telling(options.sysIntervalMs)
    const stopFollowing = live.onChange(configure)
    yield* Effect.addFinalizer(() => Effect.sync(stopFollowing))
    // They may have changed while sessions were restored.
    if (live.current !== first) configure(live.current)

    const accept: ConnectionAcceptor = (connection) => {
      messaging.arrivals.arrived()
      return new ClientConnection(connection, context)
    }
    context.relay = relay
    context.clientIds = cluster && clientRouter(groups, cluster, runFork)
    context.follow = cluster && new WaitingConnections(context, groups, cluster).follow
    if (relay !== undefined)
      yield* relay.accept("mqtt", (connection, word) => {
        const login = word as RelayedLogin
        return (login.moved && context.follow?.(connection, login)) ?? new ClientConnection(connection, context, login)
      })
    const listeners: Array<BoundListener> = []
    for (const listener of [...given.listeners, ...(given.quicListeners ?? [])]) {
      const bound = yield* listenForClients(network, listener, accept, "MQTT")
      if (bound !== undefined) listeners.push(bound)
    }
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        context.shuttingDown = true
      })
    )

    const service: MqttServerService = {
      listeners,
      registry: (tenant) => ofTenant(tenant)[0]?.registry,
      registries: (tenant) => ofTenant(tenant).map(({ registry }) => registry),
      allRegistries: () => openTenants().map(({ registry }) => registry),
      recentDisconnect: (tenant, clientId) => disconnects.of(tenant, clientId),
      slowSubscribers: (tenant) => ofTenant(tenant).flatMap(({ slow }) => slow.list(nowMs()))
    }
    return service
  })
