/**
 * The tenants that are open on this node: space, sessions and timers of each. A tenant is opened, and its sessions are restored,
 * at the start of the server or when its first client comes. A deleted tenant is dropped together with its space.
 */
import type { MessagingService } from "@effectmq/messaging/Messaging"
import { Slices } from "@effectmq/messaging/scheduling/Slices"
import { makeSlicesOf } from "@effectmq/messaging/scheduling/makeSlices"
import type { SpaceHolder } from "@effectmq/messaging/space/SpaceHolder"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { sameData } from "@effectmq/schemas/config/Live"
import { type AuthorizerService, deniesTopic } from "@effectmq/security/Authorizer"
import { isStillAllowed } from "@effectmq/security/login/isStillAllowed"
import type { TenantAccounts } from "@effectmq/security/accounts/TenantAccounts"
import { accountsOf, fixed, type TenantQuotasService } from "@effectmq/security/TenantQuotas"
import type { StorageError } from "@effectmq/storage/StorageError"
import { thresholds } from "@effectmq/runtime/Thresholds"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as FiberSet from "effect/FiberSet"
import * as Latch from "effect/Latch"
import * as Schedule from "effect/Schedule"
import type * as Scope from "effect/Scope"
import type { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import { ClockWatch, type TenantClocks } from "../sessions/core/ClockWatch.js"
import { noClientEvents } from "../sessions/core/ClientEvents.js"
import type { TenantSessions } from "../connections/core/ConnectionContext.js"
import type { MqttOptions } from "../MqttOptions.js"
import { droppedLine } from "../sessions/core/outbound/Outcomes.js"
import type { Session } from "../sessions/core/Session.js"
import { ExclusiveFilters } from "../sessions/core/ExclusiveFilters.js"
import { SessionCounters, type SessionContext } from "../sessions/core/SessionPorts.js"
import { SlowSubscribers } from "../sessions/SlowSubscribers.js"
import { SysTopics } from "../sys/SysTopics.js"
import type { RestoreParked } from "../handover/CarriedSessions.js"
import { RestorePeriod } from "../sessions/RestorePeriod.js"
import { SessionRegistry } from "../sessions/SessionRegistry.js"
import { restoreSessions } from "./SessionRestore.js"
import type { SessionStoreService, TenantSessionStore } from "../SessionStore.js"
import { makePipeline, type Pipeline } from "@effectmq/messaging/pipeline/Pipeline"

export interface OpenTenant extends TenantSessions {
  readonly tenant: string
  readonly counters: SessionCounters
  readonly slow: SlowSubscribers
  /** Other options from now on. */
  configure(options: MqttOptions): void
  /** No client is admitted from now on. */
  retire(): void
  /** Removes its clients from the tenant's account. */
  uncountClients(): void
  readonly sys: SysTopics
  readonly store: TenantSessionStore
}

/** How long clients wait at start, and the broker at stop, while storage takes no will. */
const willsTimeout = "5 seconds"

/** How long the last progress may take to be written at stop. */
const saveMsMax = 5000
/** Each session adds this much, because a stop changes the record of every client that was connected. */
const saveMsPerSession = 0.2

/** After this part of `saveMsMax`, the backlog is written in one round. On a slow disk, limited rounds would leave ends of sessions and wills unwritten. */
const limitedRoundsTimeout = "2 seconds"

/** A tenant with more sessions saves only those whose progress has moved or that have lost messages. The others read a little more of the log. */
const savedSessionsMax = 50_000

/** Whether a client that has gone would be let in again: it is not banned, and its user is there. */
export type MayStay = (
  tenant: string,
  client: Pick<Session, "address" | "clientId" | "user"> & Partial<Pick<Session, "external">>
) => boolean

const openAgainMs = 5000

/** Four times the CONNECTs that a listener reads in a turn. With the packets that a client has sent behind CONNECT, an answer takes up to 0.1 ms. */
const answersPerTurn = 256

export class TenantTable {
  private readonly tenantsByName = new Map<string, OpenTenant>()
  private readonly openingByName = new Map<string, Deferred.Deferred<OpenTenant, StorageError>>()
  private readonly startedMs: number
  private readonly clock: ClockWatch
  private readonly restore = new RestorePeriod(() => this.clocks.uptimeMs())
  /** Of the clients of all tenants. */
  private readonly waiting = { bytes: 0, offlineBytes: 0 }
  private isClosed = false
  /** The shard group is handing its clients over. */
  isDeparting = false
  /** How many callers wait in `willsPublished`. */
  private willWaiterCount = 0
  private readonly allDisconnected = Latch.makeUnsafe(true)
  /** Called when a session of any tenant begins or ends. */
  onSession: ((tenant: string, clientId: string, exists: boolean) => void) | undefined = undefined
  /** Called when a deleted tenant is dropped. */
  onRetired: ((tenant: OpenTenant) => void) | undefined = undefined
  /** Restores the connected sessions that the previous activation has handed over. */
  restoreParked: RestoreParked | undefined = undefined
  private readonly dropping = new Set<Session>()
  private readonly holder: SpaceHolder = {
    isIdle: (tenant) => {
      const open = this.tenantsByName.get(tenant)
      if (open === undefined || tenant === this.options.tenant) return false
      return open.registry.size + open.registry.wills.publishingCount === 0 && open.store.isIdle
    },
    forget: (tenant) => {
      const open = this.tenantsByName.get(tenant) as OpenTenant
      this.tenantsByName.delete(tenant)
      open.retire()
      open.uncountClients()
      this.onRetired?.(open)
    },
    removeShards: (tenant) => this.sessions.remove(tenant)
  }

  private constructor(
    private readonly messaging: MessagingService,
    private readonly sessions: SessionStoreService,
    private options: MqttOptions,
    private readonly clocks: TenantClocks,
    private readonly accounts: TenantAccounts,
    private readonly authorizer: AuthorizerService | undefined,
    private readonly mayStay: MayStay | undefined,
    private readonly pipeline: Pipeline
  ) {
    this.startedMs = clocks.uptimeMs()
    this.clock = new ClockWatch(clocks, (byMs) => {
      this.restore.clockSet(byMs)
      for (const { registry } of this.tenantsByName.values()) registry.clockSet(byMs)
    })
  }

  static make(
    messaging: MessagingService,
    sessions: SessionStoreService,
    options: MqttOptions,
    clocks: TenantClocks,
    quotas: TenantQuotasService = fixed(options.tenantRate),
    authorizer?: AuthorizerService,
    mayStay?: MayStay
  ): Effect.Effect<TenantTable> {
    return Effect.map(
      makePipeline,
      (pipeline) => new TenantTable(messaging, sessions, options, clocks, accountsOf(quotas), authorizer, mayStay, pipeline)
    )
  }

  get(tenant: string): OpenTenant | undefined {
    return this.tenantsByName.get(tenant)
  }

  values(): IterableIterator<OpenTenant> {
    return this.tenantsByName.values()
  }

  /** To be called before the stored tenants are opened. The result is called when their clients can connect. */
  beginRestore(): () => void {
    this.restore.begin()
    return () => this.restore.end(this.clock.nowMs())
  }

  /** The tenant, opened on first use. */
  open(tenant: string): Effect.Effect<OpenTenant, StorageError> {
    return Effect.uninterruptibleMask((restore) => {
      const opened = this.tenantsByName.get(tenant)
      if (opened !== undefined) return Effect.succeed(opened)
      const opening = this.openingByName.get(tenant)
      if (opening !== undefined) return restore(Deferred.await(opening))
      const made = Deferred.makeUnsafe<OpenTenant, StorageError>()
      this.openingByName.set(tenant, made)
      // Others wait for it: it goes on when the client that was first has gone.
      return Effect.onExit(this.make(tenant), (exit) => {
        this.openingByName.delete(tenant)
        return Deferred.done(made, exit)
      })
    })
  }

  /**
   * Opens the tenants whose spaces other nodes or protocols open. A space relays records, fires delayed messages and trims its log only
   * once its sessions are restored, even if it has none.
   */
  readonly followSpaces: Effect.Effect<void, never, Scope.Scope> = Effect.gen({ self: this }, function* () {
    const run = yield* FiberSet.makeRuntime<never>()
    const open = ({ tenant }: TenantSpace) =>
      this.open(tenant).pipe(
        Effect.tapError(({ message }) => Effect.logError(`the sessions of a tenant cannot be opened; trying again: ${message}`)),
        Effect.annotateLogs({ tenant }),
        Effect.retry(Schedule.spaced(openAgainMs)),
        run
      )
    const stop = this.messaging.onOpen?.(open)
    yield* Effect.addFinalizer(() => Effect.sync(() => stop?.()))
    for (const space of this.messaging.spaces()) open(space)
  })

  /** Other options from now on, for tenants that are open and for those to come. */
  configure(options: MqttOptions): void {
    this.options = options
    for (const tenant of this.tenantsByName.values()) tenant.configure(options)
  }

  /**
   * Its shard group leaves this node: clients connect again, and find it where it is then. They are disconnected in steps, but no further
   * packet is served: a client that sends one is disconnected at once.
   */
  close(): void {
    this.isClosed = true
    this.restore.stop()
    for (const { registry } of this.tenantsByName.values()) registry.sessionsByClientId.dormant?.stop()
    this.closeCounts()
    this.allDisconnected.closeUnsafe()
    runInSteps("mqtt.tenant-table", this.disconnectAll())
  }

  /** Removes these tenants from the counts of the process. A server that stops may not call `close`. */
  closeCounts(): void {
    for (const { counters, uncountClients } of this.tenantsByName.values()) {
      counters.unreleased.close()
      uncountClients()
    }
  }

  /** Waits until `close` has disconnected all clients. */
  readonly disconnected: Effect.Effect<void> = this.allDisconnected.await

  private *disconnectAll(): Generator<void> {
    try {
      for (const { registry } of this.tenantsByName.values())
        for (const { client } of registry.active) yield client?.onShutdown?.()
    } finally {
      this.allDisconnected.openUnsafe()
    }
  }

  /** Lets deadlines come that have. */
  advance(nowMs: number): void {
    this.clock.nowMs()
    for (const { registry } of this.tenantsByName.values()) registry.advance(nowMs)
  }

  /** Tells of clients that did not get all their messages, each once a minute. */
  tellDropped(lines: ClientLines, tell: (fields: Readonly<Record<string, unknown>>, tenant: string, line: string) => void): void {
    for (const session of this.dropping) {
      const { clientId, context, droppedCount, outbound } = session
      if (lines.take("messages dropped", clientId) === 0) continue
      this.dropping.delete(session)
      const isStuck = outbound.output?.saturated === true
      const fields = { clientId, count: droppedCount - session.droppedTold, queued: outbound.queuedCount }
      tell({ ...fields, ...(isStuck ? { reads: "too slowly" } : {}) }, context.space.tenant, droppedLine(session.untoldCauseBits))
      session.droppedTold = droppedCount
      session.untoldCauseBits = 0
    }
  }

  /** Writes progress that nothing waits for. */
  save(): void {
    for (const { store, space } of this.tenantsByName.values()) store.save(space.log)
  }

  /** Every will that was due when the broker began, or is on its way now, has been published. */
  readonly willsPublished: Effect.Effect<void> = Effect.suspend(() =>
    Effect.forEach(
      this.tenantsByName.values(),
      ({ registry }) => awaitCallback<void>((resume) => registry.wills.whenPublished(() => resume(Effect.void))),
      { discard: true }
    )
  ).pipe(
    Effect.interruptible,
    Effect.timeoutOption(willsTimeout),
    (wait) =>
      Effect.gen({ self: this }, function* () {
        // This number rises when a will is finished, and does not change when one begins.
        const progress = () => this.sum(({ wills }) => wills.publishedCount - wills.publishingCount)
        for (let before = progress(); (yield* wait)._tag === "None"; before = progress())
          if (progress() <= before) return yield* Effect.logWarning("wills could not be published in time")
      }),
    (wait) =>
      Effect.acquireUseRelease(
        Effect.sync(() => this.willWaiterCount++),
        () => wait,
        () => Effect.sync(() => this.willWaiterCount--)
      )
  )

  /** Writes the progress of the persistent sessions, and waits for it. */
  readonly saveAll: Effect.Effect<void> = Effect.suspend(() =>
    Effect.forEach(
      this.tenantsByName.values(),
      ({ registry, store, space }) =>
        awaitCallback<void>((resume) => {
          const savesAll = registry.persistentCount <= savedSessionsMax
          registry.visitAll(
            (session) => session.durable && (savesAll || session.droppedCount > 0) && store.progressMoved(session),
            () => store.save(space.log, () => resume(Effect.void)),
            true
          )
        }),
      { discard: true }
    )
  ).pipe(
    (save) =>
      Effect.acquireUseRelease(
        Effect.forkChild(this.liftRoundLimitsLater(), { startImmediately: true }),
        () => save,
        Fiber.interrupt
      ),
    // It runs as the scope ends, where nothing is interrupted by itself.
    Effect.interruptible,
    (save) => Effect.suspend(() => Effect.timeoutOption(save, saveMsMax + saveMsPerSession * this.sum(({ size }) => size))),
    Effect.flatMap((saved) => (saved._tag === "None" ? this.endLateSave() : Effect.void))
  )

  /** The shards still get the rest of a round that has begun, because they may write it before they close. */
  private endLateSave(): Effect.Effect<void> {
    const encoded = ({ store }: OpenTenant) => awaitCallback<void>((resume) => store.whenEncoded(() => resume(Effect.void)))
    return Effect.andThen(
      Effect.logWarning("sessions could not be saved in time"),
      Effect.forEach(this.tenantsByName.values(), encoded, { discard: true })
    )
  }

  private liftRoundLimitsLater(): Effect.Effect<void> {
    return Effect.map(Effect.sleep(limitedRoundsTimeout), () => {
      for (const { store } of this.tenantsByName.values()) store.liftRoundLimit()
    })
  }

  private sum(of: (registry: SessionRegistry) => number): number {
    let sum = 0
    for (const { registry } of this.tenantsByName.values()) sum += of(registry)
    return sum
  }

  private make(tenant: string): Effect.Effect<OpenTenant, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const space: TenantSpace = yield* this.messaging.borrow(tenant, this.holder)
      const account = (space.account = this.accounts.of(tenant))
      const mayWaitForRate = () => !this.isClosed && !this.isDeparting && this.willWaiterCount === 0
      // A quota of subscriptions needs their exact number, so no session may stay dormant.
      const mayDefer = account.quota().subscriptionsMax === undefined
      const opened = yield* this.sessions.open(tenant, mayDefer ? thresholds.sessionsAtOnce : undefined, space.log.ends())
      // A closure that named `opened` would keep every loaded record alive for as long as the tenant is open.
      const { store } = opened
      const { options, clocks } = this
      const { nowMs } = this.clock
      const slow = new SlowSubscribers(options.slowSubscribers)
      const context: SessionContext<Session> & { options: MqttOptions } = {
        space,
        account,
        mayWaitForRate,
        waiting: this.waiting,
        journal: store,
        pipeline: this.pipeline,
        options,
        counters: new SessionCounters(space.log.budget),
        slices: makeSlicesOf("mqtt.sessions", space.time),
        answers: new Slices((task) => space.time.afterTick(task), answersPerTurn),
        exclusiveByFilter: new ExclusiveFilters<Session>(space),
        dropping: this.dropping,
        nowMs,
        observeLatency: (session, topic, latencyMs) => {
          if (latencyMs <= slow.thresholdMs) return
          // What waited for the client to come back was not slow before it did.
          const now = nowMs()
          slow.observe(session.clientId, topic, Math.min(latencyMs, now - session.connectedAtMs), now)
        },
        mayPublish: ({ address, clientId, external, user }, will) => {
          const subject = { principal: { tenant, user, external, superuser: false }, clientId, address, isAway: true }
          if (this.mayStay?.(tenant, { address, clientId, external, user }) === false) return false
          return this.authorizer?.permissions(subject).publish(will.topic, will.retain) ?? true
        },
        deadline: (session, now) => registry.deadline(session, now)
      }
      space.delayed.mayPublish = (message, { external, user }, isWill) => {
        const { publisher: clientId, retain, topic } = message
        if (isWill === true) return context.mayPublish({ clientId, user, external, address: "" }, message)
        return (
          this.authorizer === undefined ||
          isStillAllowed(
            this.authorizer,
            { tenant, user, external, clientId },
            {
              isAllowed: (permissions) => permissions.publish(topic, retain),
              isDenied: (permissions) => deniesTopic(permissions, "publish", topic)
            }
          )
        )
      }
      const registry: SessionRegistry = new SessionRegistry(context, this.restore)
      space.attachClients({ nodeName: options.nodeName, clientOf: (clientId) => registry.sessionsByClientId.ifAwake(clientId) })
      if (space.peers !== undefined) {
        registry.onSession = (clientId, exists) => this.onSession?.(tenant, clientId, exists)
        space.peers.onFenced = (beforeMs, isWillPublished) => registry.wills.endMissed(beforeMs, isWillPublished)
        space.peers.onExclusiveLost = (filter) => registry.exclusiveLost(filter)
      }
      space.log.hold(store)
      space.log.recorder = store
      const uncount = Effect.sync(() => context.counters.unreleased.close())
      yield* Effect.onError(restoreSessions(context, registry, opened, this.restoreParked), () => uncount)
      if (this.isClosed) yield* uncount
      space.log.growth.listen(() => this.isClosed || store.saveIfCheap(space.log))
      const { nodeName, softwareVersion: version } = options
      const sys = new SysTopics(space, { nodeName, version, uptimeMs: () => clocks.uptimeMs() - this.startedMs }, nowMs, registry)
      const tellEvents = ({ sysIntervalMs }: MqttOptions) => {
        registry.events = sysIntervalMs === 0 ? noClientEvents : sys
        if (sysIntervalMs === 0) sys.clear()
      }
      const clients = { connections: () => registry.connectedCount, subscriptions: () => space.routes.subscriptionCount }
      if (!this.isClosed) account.clientCounts.add(clients)
      let isRetired = false
      const made: OpenTenant = {
        tenant,
        space,
        registry,
        account,
        mayWaitForRate,
        uncountClients: () => void account.clientCounts.delete(clients),
        // A login may have found the tenant just before it was retired.
        isClosed: () => this.isClosed || isRetired,
        counters: context.counters,
        slow,
        sys,
        store,
        retire: () => {
          isRetired = true
        },
        configure: (now) => {
          const before = context.options
          context.options = now
          slow.configure(now.slowSubscribers)
          tellEvents(now)
          if (sameData(before.clientRate, now.clientRate)) return
          registry.visitAll(({ client }) => client?.followRate(), undefined, true)
        }
      }
      tellEvents(options)
      this.tenantsByName.set(tenant, made)
      // They may have changed while it was restored.
      if (this.options !== options) made.configure(this.options)
      return made
    })
  }
}
