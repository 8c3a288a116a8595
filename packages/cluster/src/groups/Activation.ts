/**
 * The controllers of one group while this node owns it, with the services that they see.
 */
import type * as Semaphore from "effect/Semaphore"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { Controller, type ControllerService } from "@effectmq/metadata/Controller"
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import { groupOf, isReplicated } from "@effectmq/metadata/core/placement/Groups"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { Meters, type MetersService } from "@effectmq/metrics/Meters"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Scope from "effect/Scope"
import type { TrafficMeter } from "../placement/core/TrafficMeter.js"
import type { Ownership } from "../ownership/Ownership.js"
import type { ActiveGroup, GroupController, PartitionState } from "../ShardGroups.js"
import type { SharedStores } from "../sharedStores/SharedStores.js"
import { GroupHandover, makeUntil } from "./GroupHandover.js"
import type { GroupLinks, LinkOwner } from "../links/GroupLinks.js"
import { GroupOwnership, type OwnershipHost } from "../ownership/GroupOwnership.js"
import { followMoves } from "../moves/followMoves.js"
import { followOwners } from "../sharedStores/sharedPartitions.js"
import { WriteGate } from "../engines/WriteGate.js"

export interface Registration {
  readonly controller: GroupController<unknown, unknown, never>
  /** Of the layer that registered it. */
  readonly context: Context.Context<never>
}

export interface ActivationHost {
  readonly metadata: MetadataService
  readonly controller: ControllerService
  readonly meters: Effect.Effect<MetersService, never, Scope.Scope>
  readonly links: GroupLinks
  readonly ownership: OwnershipHost
  readonly stores: SharedStores | undefined
  readonly registrations: ReadonlyArray<Registration>
  /** The first group first. */
  readonly active: Array<Activation>
  readonly nodeId: number
  /** Lets one activation of the group run at a time. */
  turnOf(groupId: number): Semaphore.Semaphore
  /** Closing a group takes tens of milliseconds, so groups that end together begin to close in different turns of the event loop. */
  readonly turnToClose: Effect.Effect<void>
  /** Counts the appends that groups have stored while they closed. A stop waits while it grows. */
  readonly closingWrites: { count: number }
  meterOf(groupId: number): TrafficMeter
  isStopping(): boolean
}

const lost = new MetadataUnavailable({ reason: "closed", message: "the shard group has moved to another node" })

const deletes = (command: MetadataCommand): boolean =>
  command._tag === "DeleteTopic" || (command._tag === "ChangeAmqp" && command.deleted.length > 0)

export class Activation implements ActiveGroup, LinkOwner {
  readonly values = new Map<Registration, unknown>()
  readonly gate = new WriteGate()
  readonly carried = new Map<string, PartitionState>()
  readonly handover: GroupHandover = new GroupHandover(this)
  isServing = false
  isLeaving = false
  /** Lost, or closed. */
  isOver = false
  readonly isDedicated: boolean
  readonly ownership: Ownership
  private services = Context.empty()
  private readonly leaveListeners: Array<() => void> = []
  private readonly deferred: Array<Effect.Effect<void, never, Scope.Scope>> = []

  constructor(
    readonly groupId: number,
    readonly epoch: number,
    private readonly host: ActivationHost,
    askReplicas: () => Promise<boolean>
  ) {
    const hasOneReplica = () => !isReplicated(host.metadata.image(), groupId)
    this.ownership = new GroupOwnership({ groupId, isLost: () => this.isOver, askReplicas, hasOneReplica }, host.ownership)
    this.isDedicated = groupOf(host.metadata.image(), groupId)?.isDedicated === true
  }

  isLost(): boolean {
    return this.isOver
  }

  isFirst(): boolean {
    return this.host.active[0] === this
  }

  onLeave(listener: () => void): void {
    this.leaveListeners.push(listener)
  }

  afterActivation(effect: Effect.Effect<void, never, Scope.Scope>): Effect.Effect<void, never, Scope.Scope> {
    return Effect.map(Effect.context<Scope.Scope>(), (context) => void this.deferred.push(Effect.provide(effect, context)))
  }

  provide<I, S>(tag: Context.Key<I, S>, service: S): void {
    this.services = Context.add(this.services, tag, service)
  }

  carry(name: string, state: PartitionState): void {
    this.carried.set(name, state)
  }

  /** Serves until it is interrupted. */
  run(local: ReadonlyArray<ShardEngineService>): Effect.Effect<never, unknown> {
    const { gate, groupId, host } = this
    return Effect.gen({ self: this }, function* () {
      // Writers append at the end of the tick in which their finalizers ran.
      yield* Effect.addFinalizer(() =>
        Effect.andThen(
          Effect.repeat(nextTurnOf("cluster.activation"), { times: 1 }),
          Effect.sync(() => this.end())
        )
      )
      const shared = host.stores === undefined ? [] : yield* host.stores.enginesOf(groupId)
      const engines = [...local, ...shared.map(({ service }) => service)].map((engine) => gate.guard(engine))
      yield* this.handover.receive(engines)
      yield* Effect.addFinalizer(() => this.handover.store)
      this.provide(ShardEngines.ShardEngines, ShardEngines.make(engines, yield* FiberSet.makeRuntime<never>()))
      this.provide(NodeTransport, host.links.transportOf(this))
      this.provide(Meters, yield* host.meters)
      this.provide(Scope.Scope, yield* Effect.scope)
      this.provideMetadata()
      const own = this.services as Context.Context<Metadata | Controller | NodeTransport | ShardEngines.ShardEngines>
      for (const engine of shared) yield* Effect.provide(followOwners(engine, groupId, gate), own)
      // The event loop may turn between two controllers, both when they start and when their finalizers run.
      const pause = makePause("cluster.activation")
      const pauseAtClose = Scope.addFinalizer(yield* Effect.scope, pause)
      for (const one of host.registrations) {
        yield* pause
        this.values.set(one, yield* Effect.provide(one.controller(this), Context.merge(one.context, this.services)))
        yield* pauseAtClose
      }
      if (!this.isLeaving) host.active.push(this)
      const rankOf = (one: Activation) => (one.groupId === host.nodeId ? 0 : one.isDedicated ? 2 : 1)
      host.active.sort((left, right) => rankOf(left) - rankOf(right))
      for (const effect of this.deferred.splice(0)) yield* effect
      // A controller may have replaced the engines.
      yield* Effect.provide(followMoves(this), this.services as typeof own)
      // What the controllers have read to restore their state is not traffic of clients.
      const meter = host.meterOf(groupId)
      gate.onTraffic = (bytes) => meter.add(bytes, performance.now())
      this.isServing = true
      return yield* Effect.never
    }).pipe(Effect.ensuring(Effect.map(host.turnToClose, () => this.leave())), Effect.scoped, host.turnOf(groupId).withPermits(1))
  }

  /** Precedes the interruption of `run` in a planned move. `nextEpoch` is undefined if no activation follows soon. */
  depart(nextEpoch: number | undefined, waitMsMax: number, deadlineMs = Number.POSITIVE_INFINITY): Effect.Effect<void> {
    const { handover, host } = this
    const until = makeUntil(waitMsMax, () => {
      // This wait has its own limit, so a stop must not take it for a stall.
      host.closingWrites.count++
      return !this.isOver && !host.metadata.isStale() && performance.now() < deadlineMs
    })
    return Effect.gen({ self: this }, function* () {
      // A group that moves on at once must first restore the clients that it has been handed.
      if (nextEpoch !== undefined) yield* until(() => this.isServing || this.isLeaving || !handover.mayHaveReceived)
      if (!this.isServing || this.isLeaving) return
      yield* handover.depart({
        nextEpoch,
        isNodeStopping: host.isStopping(),
        isFinalized: isFinalized(host.metadata.image()),
        until,
        deadlineMs
      })
    })
  }

  /** At once: no client, peer or engine hears of this activation again. */
  end(): void {
    if (this.isOver) return
    this.isOver = true
    this.gate.close()
    this.host.links.closeStale()
    this.leave()
  }

  private leave(): void {
    const { active, closingWrites } = this.host
    this.isLeaving = true
    this.gate.onStored = () => closingWrites.count++
    if (active.includes(this)) active.splice(active.indexOf(this), 1)
    for (const listener of this.leaveListeners.splice(0).reverse()) listener()
  }

  /**
   * An owner that was paused may find a queue expired that clients use elsewhere. So it asks the leader before it deletes anything.
   * Its deletion of a queue also names the epoch, because the command may reach the leader after a successor has reopened the queue.
   */
  private provideMetadata(): void {
    const { controller, metadata } = this.host
    const whileOwned = Effect.suspend(() => (this.isOver ? Effect.fail(lost) : Effect.void))
    const sync = Effect.tap(metadata.sync, whileOwned)
    this.provide(Metadata, { ...metadata, sync, isStale: () => this.isOver || metadata.isStale() })
    const decidedBy = { groupId: this.groupId, epoch: this.epoch }
    this.provide(Controller, {
      leadership: () => undefined,
      submit: (command) =>
        deletes(command)
          ? Effect.andThen(sync, controller.submit(command._tag === "ChangeAmqp" ? { ...command, decidedBy } : command))
          : Effect.andThen(whileOwned, controller.submit(command))
    })
  }
}
