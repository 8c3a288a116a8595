/**
 * `ShardGroups` for a node of a cluster: groups are replicated, fail over, and move on command.
 *
 * The roles with which the node has registered say what it does: it owns groups only as a `broker`, and stores none if it `isStoreless`.
 *
 * Provide `layer` below the protocols, and put `started` above them: groups are activated once all controllers are registered.
 */
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Semaphore from "effect/Semaphore"
import { acceptOwner } from "@effectmq/journal/replica/acceptOwner"
import { acceptRepair } from "@effectmq/journal/repair/acceptRepair"
import { Replica } from "@effectmq/journal/replica/Replica"
import { probe } from "@effectmq/journal/remote/ShardServer"
import { Controller, randomId } from "@effectmq/metadata/Controller"
import { isOnProbation } from "@effectmq/metadata/core/cluster/probation"
import { groupOf, groupsOf, isAlive, isImplicit, isOffline, preferredOwnerOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { hostGroupOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import { loadingGroupsGauge } from "@effectmq/metrics/StoredGauges"
import type { Options } from "@effectmq/schemas/config/Live"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { journalChannel } from "@effectmq/schemas/journal/JournalMessage"
import { remoteShardsChannel } from "@effectmq/schemas/journal/RemoteShards"
import { repairChannel } from "@effectmq/schemas/journal/RepairMessage"
import { endpointOfNode, sharedLinksChannel } from "@effectmq/schemas/rpc/GroupLink"
import { makeOnePerTurn } from "@effectmq/runtime/scheduler/turns"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import { ClusterContext } from "./ClusterContext.js"
import { isSettled } from "./placement/core/Layout.js"
import type { Registration } from "./groups/Activation.js"
import { type BalanceOptions, makeBalancer } from "./placement/Balancer.js"
import { claimStored } from "./placement/claimStored.js"
import { commitMeter } from "./groups/commitMeter.js"
import { GroupLinks } from "./links/GroupLinks.js"
import { groupMeters, registerGroupMeters } from "./groups/GroupMeters.js"
import { makeOwnershipHost } from "./ownership/GroupOwnership.js"
import { joinGroups } from "./nodes/joinGroups.js"
import { LocalGroup, storesOn } from "./groups/LocalGroup.js"
import { namespace } from "./engines/namespace.js"
import { announceReturn, announceStop } from "./nodes/plannedStop.js"
import { ProgressDeadline } from "./groups/ProgressDeadline.js"
import { placePartitions, reconcileGroups } from "./placement/Reconciler.js"
import { RemoteGroups } from "./groups/RemoteGroups.js"
import { repairGroups } from "./groups/repairGroups.js"
import { replicaView } from "./groups/replicaView.js"
import { watchQuorum } from "./nodes/StepDown.js"
import type { PrimaryEpochHost } from "./groups/PrimaryEpoch.js"
import { onPlacementChange, Wakeup } from "./Wakeup.js"
import { type GroupController, ShardGroups, type ShardGroupsService } from "./ShardGroups.js"
import type { SharedStores } from "./sharedStores/SharedStores.js"

export type { BalanceOptions }

export interface MovingGroupsOptions {
  readonly nodeId: number
  /** Replicas are spread over hosts, then racks. */
  readonly host: string
  readonly rack?: string | undefined
  /** The node whose disk this process shares. */
  readonly processOf?: number | undefined
  /** With `processOf`: this process gives its groups to the other processes of its node. */
  readonly isRetiring?: boolean | undefined
  /**
   * The number of replicas of each shard group, if this node starts a new cluster. Default 3. With more than one, the node waits for a
   * second node.
   */
  readonly replicas?: number | undefined
  /** The number of shard groups that the cluster creates for this node, if it is a broker. Default 2. */
  readonly groups?: number | undefined
  /** How long a node can stay fenced before its replicas are rebuilt on a spare node. Default 5 minutes. */
  readonly rebuildAfterMs?: number | undefined
  /** How long a stop waits for groups that are still writing their state. Default 45 s. */
  readonly stopTimeoutMs?: number | undefined
  /** The engines whose store all nodes use. */
  readonly stores?: SharedStores | undefined
  readonly balance?: Options<BalanceOptions> | undefined
}

const againMs = 50
const stopLookMs = 250
/** How long the start waits for other nodes, and the stop for groups that write nothing. */
const settleMsMax = 10_000

const make = (options: MovingGroupsOptions) =>
  Effect.gen(function* () {
    const budget = yield* MemoryBudget
    const { groups = 2, nodeId, processOf, rack, rebuildAfterMs = 300_000, replicas = 3, stores } = options
    const metadata = yield* Metadata
    const engines = yield* ShardEngines
    const logEngine = yield* engines.engine("file")
    const { relay, transport } = yield* ClusterContext
    const runtime = yield* Effect.context<never>()
    const services = yield* Effect.context<Metadata | Controller | ShardEngines>()
    const run = <A, E>(effect: Effect.Effect<A, E>): Promise<A> =>
      Effect.runPromiseExitWith(runtime)(effect).then((exit) =>
        exit._tag === "Success" ? exit.value : Promise.reject(Cause.squash(exit.cause))
      )

    const incarnation = randomId()
    const registrations: Array<Registration> = []
    const locals = new Map<number, LocalGroup>()
    const running = yield* FiberSet.make<void>()
    const fork = yield* FiberSet.runtime(running)<never>()
    let phase: "starting" | "running" | "stopping" = "starting"
    const isBroker = () => metadata.image().nodesById.get(String(nodeId))?.roles.includes("broker") !== false
    if (metadata.health !== undefined) metadata.health.commitMeter = commitMeter(locals)
    const turns = new Map<number, Semaphore.Semaphore>()
    const balancer = yield* makeBalancer(nodeId, transport, options.balance)
    const host: PrimaryEpochHost = {
      nodeId,
      meterOf: balancer.meterOf,
      turnToClose: makeOnePerTurn("cluster.moving-groups"),
      closingWrites: { count: 0 },
      stopTimeoutMs: options.stopTimeoutMs ?? 45_000,
      turnOf: (groupId) => turns.getOrInsertComputed(groupId, () => Semaphore.makeUnsafe(1)),
      metadata,
      controller: yield* Controller,
      meters: groupMeters(yield* Meters),
      links: new GroupLinks(nodeId, metadata, transport, Effect.runForkWith(runtime)),
      ownership: yield* makeOwnershipHost(metadata),
      stores,
      registrations,
      active: [],
      isStopping: () => phase === "stopping",
      connect: (channel) => async (other, acceptor) => {
        const address = metadata.image().nodesById.get(String(other))?.rpcAddress
        if (address === undefined || transport === undefined || !isAlive(metadata.image(), other))
          throw new Error(`node ${other} is offline`)
        return run(transport.connect({ nodeId: other, address }, channel, acceptor))
      }
    }
    const remoteGroups = new RemoteGroups({
      ...host,
      run,
      takesGroups: () => phase === "running" && isBroker(),
      takeDiscardRequest: (name) => logEngine.takeDiscardRequest?.(name) === true,
      fork: (effect) => void fork(Effect.interruptible(effect))
    })

    const isReachable = (other: number) =>
      new Promise<boolean>((resolve) => {
        const asking = probe(other, (readiness) => resolve(readiness !== undefined))
        host
          .connect(remoteShardsChannel)(other, asking)
          .catch(() => resolve(false))
      })

    const localGroupOf = (groupId: number): LocalGroup => {
      const tier = logEngine.sharedTier?.ofGroup({
        groupId,
        engine: namespace(logEngine, groupId, nodeId),
        incarnationOf: (id) => replica.incarnationOf(id),
        openAll: () => replica.shards.openings.openAll()
      })
      const inGroup = (engine: ShardEngineService) =>
        tier !== undefined && engine.name === logEngine.name ? tier.engine : namespace(engine, groupId, nodeId)
      const local = engines.all.filter(({ isShared }) => isShared !== true).map(inGroup)
      let said = ""
      const warn = (message: string) => {
        if (message !== said) void run(Effect.annotateLogs(Effect.logWarning(message), { group: groupId }))
        said = message
      }
      const volatileEngines = local.filter(({ name }) => name === "memory")
      const replica: Replica = new Replica({
        budget,
        groupId,
        engines: local.filter((one) => !volatileEngines.includes(one)),
        volatileEngines,
        logEngine: inGroup(logEngine),
        run,
        warn
      })
      return new LocalGroup(groupId, replica, host, incarnation, tier)
    }

    const follow = (image: Image): void => {
      for (const local of locals.values()) local.follow()
      remoteGroups.follow()
      host.links.closeStale()
      relay?.retain((other) => isAlive(image, other))
      for (const { groupId } of phase === "running" ? groupsOf(image) : []) {
        if (locals.has(groupId)) continue
        const local = localGroupOf(groupId)
        locals.set(groupId, local)
        fork(Effect.annotateLogs(Effect.interruptible(local.run), { group: groupId }))
      }
    }

    const replicaFor = async (groupId: number, epoch: number, primary: number) => {
      const isNamed = (image: Image) => {
        const group = groupOf(image, groupId)
        return group?.epoch === epoch && group.primary === primary && storesOn(group, nodeId)
      }
      if (phase === "starting") return undefined
      return isNamed(metadata.image()) || isNamed(await run(metadata.sync)) ? locals.get(groupId)?.replica : undefined
    }

    const replicaSharedWith = (groupId: number, other: number) => {
      const group = groupOf(metadata.image(), groupId)
      return group !== undefined && storesOn(group, other) ? locals.get(groupId)?.replica : undefined
    }

    const isPast = (groupId: number, epoch: number) => (groupOf(metadata.image(), groupId)?.epoch ?? 0) > epoch

    yield* Effect.addFinalizer(() =>
      Effect.promise(() => Promise.all(Array.from(locals.values(), ({ replica }) => replica.close())))
    )
    yield* onPlacementChange(metadata, follow)
    yield* reconcileGroups(rebuildAfterMs)
    yield* placePartitions(stores === undefined ? [] : yield* stores.enginesOf(nodeId))
    if (transport !== undefined) {
      yield* Effect.addFinalizer(() => Effect.sync(() => host.links.stop()))
      yield* transport.accept(sharedLinksChannel, host.links.acceptShared)
      yield* transport.accept(remoteShardsChannel, remoteGroups.accept)
      yield* transport.accept(repairChannel, (link) => acceptRepair(replicaSharedWith, link))
      yield* repairGroups(host, engines.all, locals)
      yield* transport.accept(journalChannel, (link) =>
        acceptOwner(
          {
            replicaFor,
            isPast,
            canOwn: (groupId) =>
              phase === "running" && !isOnProbation(metadata.image(), nodeId) && locals.get(groupId)?.hasFailed() === false
          },
          link
        )
      )
    }

    // On the host's timers, as the groups are: a test clock must not hold up the start.
    const until = (holds: (image: Image) => boolean) =>
      Effect.gen(function* () {
        while (!holds(metadata.image())) yield* new Wakeup().sleep(againMs)
      })
    const persist = <A, R>(effect: Effect.Effect<A, { readonly message: string }, R>) =>
      Effect.retry(
        Effect.tapError(effect, ({ message }) => Effect.logDebug(`shard groups are waiting: ${message}`)),
        Schedule.spaced(4 * againMs)
      )
    const begin = Effect.sync(() => {
      if (phase === "starting") phase = "running"
      follow(metadata.image())
    })
    const location = () => ({
      nodeId,
      host: options.host,
      groups: isBroker() ? groups : 0,
      replicas,
      ...(rack === undefined ? {} : { rack }),
      ...(processOf === undefined ? {} : { processOf, isDraining: options.isRetiring === true })
    })

    const takePart = Effect.gen(function* () {
      // Old metadata could name this node as the owner of a group that has left it.
      yield* persist(metadata.sync)
      yield* Effect.forkChild(announceReturn(nodeId, isReady))
      const hasShards = (yield* persist(namespace(logEngine, nodeId, nodeId).list)).length > 0
      yield* until((image) => image.nodesById.has(String(nodeId)) && (hasShards || replicas === 1 || sharesPartitions(image)))
      const hasData = hasShards || !sharesPartitions(metadata.image())
      if (hasData) yield* begin
      yield* until(sharesPartitions)
      if (!metadata.image().groupsById.has(String(nodeId))) yield* persist(claimStored(nodeId, hasData))
      // A node that is removed and added again while it runs joins again.
      for (;;) {
        if (!sharesPartitions(metadata.image())) yield* begin
        yield* until(sharesPartitions)
        yield* persist(joinGroups({ location: location(), incarnation, hasData: phase !== "starting" }))
        yield* begin
        const isAddedAgain = ({ locationsByNode, nodesById }: Image) =>
          nodesById.has(String(nodeId)) && !locationsByNode.has(String(nodeId))
        while (!isAddedAgain(metadata.image())) yield* Effect.sleep(20 * againMs)
      }
    })

    const isReady = (image: Image): boolean =>
      phase === "running" &&
      (!sharesPartitions(image) || !isBroker() || hostGroupOf(image, defaultTenant) !== undefined) &&
      groupsOf(image).every((group) => {
        if (isOffline(image, group)) return true
        const isServed = host.active.some(({ groupId, isServing }) => groupId === group.groupId && isServing)
        if (!storesOn(group, nodeId)) return isServed || preferredOwnerOf(group) !== nodeId || isOnProbation(image, nodeId)
        if (isImplicit(group) && sharesPartitions(image)) return false
        if (!isBroker()) return group.inSync.includes(nodeId)
        if (group.owner === nodeId && !isServed) return false
        const preferred = group.target[0] as number
        return (
          group.inSync.includes(nodeId) && (isSettled(group) || !isAlive(image, preferred) || isOnProbation(image, preferred))
        )
      })

    const beforeStop: Array<Effect.Effect<void>> = []
    const stop = Effect.gen(function* () {
      yield* Effect.all(beforeStop, { concurrency: "unbounded", discard: true })
      phase = "stopping"
      fork(Effect.interruptible(Effect.provide(announceStop(nodeId), services)))
      follow(metadata.image())
      const limits = { stallMsMax: settleMsMax, totalMsMax: host.stopTimeoutMs }
      const deadline = new ProgressDeadline(() => host.closingWrites.count, limits)
      const handedOver = Effect.timeoutOption(Effect.interruptible(FiberSet.awaitEmpty(running)), stopLookMs)
      while (Option.isNone(yield* handedOver) && !deadline.hasPassed());
      yield* FiberSet.clear(running)
    })

    const service: ShardGroupsService = {
      register: <A, E, R>(controller: GroupController<A, E, R>) =>
        Effect.map(Effect.context<R>(), (context) => {
          if (phase !== "starting") throw new Error("a controller must be registered below MovingGroups.started")
          const registration = { controller, context } as unknown as Registration
          registrations.push(registration)
          return {
            get: (groupId) => host.active.find((one) => one.groupId === groupId)?.values.get(registration) as A | undefined,
            all: () => host.active.map(({ values }) => values.get(registration) as A)
          }
        }),
      start: Effect.gen(function* () {
        yield* Effect.addFinalizer(() => stop)
        yield* Effect.forkScoped(Effect.provide(takePart, services))
        const untilMs = performance.now() + settleMsMax
        const isLoading = () => [...locals.values()].some(({ primaryEpoch }) => primaryEpoch?.isLoading === true)
        yield* Effect.interruptible(
          until((image) => isReady(image) || metadata.isStale() || (performance.now() > untilMs && !isLoading()))
        )
        if (!isBroker() || groupsOf(metadata.image()).length > 0 || metadata.isStale()) return
        yield* Effect.logWarning(
          "clients are refused until as many nodes with the role journal have started as cluster.replicas says"
        )
      }),
      endpoint: host.links.transportOf({ groupId: endpointOfNode(nodeId), epoch: 0, isLeaving: false, isOver: false }),
      beforeStop: (effect) => void beforeStop.push(effect),
      progress: () => [...locals.values()].flatMap(({ progress }) => progress ?? []),
      replicaOf: (groupId) => {
        const local = locals.get(groupId)
        return local && replicaView(local)
      },
      stepDown: yield* watchQuorum(metadata, nodeId, isReachable),
      balancer: balancer.service,
      pauseCommits: (nodeIds) =>
        Effect.gen(function* () {
          const pauses = [...locals.values()].flatMap(({ primaryEpoch }) => primaryEpoch?.pauseCommits(nodeIds) ?? [])
          return (yield* Effect.all(pauses, { concurrency: "unbounded" })).filter((paused) => paused !== undefined)
        }),
      incomplete: Effect.promise(async () => {
        const groupIds: Array<number> = []
        for (const { groupId, isNew, replicas } of groupsOf(metadata.image())) {
          if (isNew || replicas.length < 2 || !replicas.includes(nodeId)) continue
          const replica = locals.get(groupId)?.replica
          await replica?.loaded().catch(() => undefined)
          if (replica?.isWhole !== true) groupIds.push(groupId)
        }
        return groupIds
      })
    }
    const meters = yield* Meters
    registerGroupMeters(meters, metadata, service.progress)
    meters.gauge(loadingGroupsGauge, "Shard groups that this node owns and does not serve yet", () => {
      const owned = isBroker() ? groupsOf(metadata.image()).filter(({ owner }) => owner === nodeId) : []
      return owned.filter(({ groupId }) => !host.active.some((one) => one.groupId === groupId)).length
    })
    return service
  })

/** Needs the engine `file`, which stores the journals. */
export const layer = (
  options: MovingGroupsOptions
): Layer.Layer<ShardGroups, StorageError, Metadata | Controller | ShardEngines | Meters> =>
  Layer.effect(ShardGroups, make(options))

export const started: Layer.Layer<never, never, ShardGroups> = Layer.effectDiscard(
  Effect.flatMap(ShardGroups, ({ start }) => start)
)
