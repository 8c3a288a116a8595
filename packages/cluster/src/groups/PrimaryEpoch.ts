/**
 * One epoch in which this node is a group's primary: recovers it, activates it here or on its owner, brings its replicas to their target, and hands it over.
 *
 * Invariant: `replicas` changes in the metadata only after a new entry was committed by the old and the new set together. Both sets go on
 * counting until the metadata show a later revision, since a command that timed out may still be applied.
 */
import { msUntilTick } from "@effectmq/runtime/clock/Ticks"
import { Owner, type ReplicaProgress } from "@effectmq/journal/owner/Owner"
import type { Replica } from "@effectmq/journal/replica/Replica"
import { stamp } from "@effectmq/metadata/Controller"
import { isOnProbation } from "@effectmq/metadata/core/cluster/probation"
import { changed, groupOf, isAlive, isOffline, nextEpoch } from "@effectmq/metadata/core/placement/Groups"
import type { NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import type { GroupProgress } from "@effectmq/schemas/admin/ShardGroups"
import { journalChannel } from "@effectmq/schemas/journal/JournalMessage"
import { remoteShardsChannel } from "@effectmq/schemas/journal/RemoteShards"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { PausedGroup } from "@effectmq/schemas/rpc/BackupRpcs"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { GroupTier, TierLead } from "@effectmq/storage/ports/SharedTier"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { Scope } from "effect/Scope"
import { isSameSet, Layout } from "../placement/core/Layout.js"
import { isDirect, type OwnerStep, ownerStep } from "./core/ownerStep.js"
import { Activation, type ActivationHost } from "./Activation.js"
import { OwnerSearch } from "./OwnerSearch.js"
import { type LeaveHost, RemoteActivation } from "./RemoteActivation.js"
import type { Wakeup } from "../Wakeup.js"

export interface PrimaryEpochHost extends ActivationHost, LeaveHost {
  readonly connect: (channel: string) => (nodeId: number, acceptor: NodeLinkAcceptor) => Promise<unknown>
}

const lookMs = 100
/** A settled group is woken by every change that needs a step, so its timer is only a safeguard. */
const settledLookMs = 1_000
/** Then another replica tries: this node may be the one that cannot reach the others. */
const recoveryMsMax = 4_000
const barrierMsMax = 2_000
/** How long a departing group waits for other groups, which may be moving too. Without a successor, the whole cluster may be stopping. */
const moveWaitMsMax = 10_000
const stopWaitMsMax = 3_500
/** How long a paused journal waits for the replicas that are being backed up. */
const catchUpMsMax = 1_000
/** Then a majority of a new group's replicas will do: a node may be alive and still store nothing, as with a full disk. */
const newMsMax = 10_000

export const changeGroup = (
  { controller }: Pick<ActivationHost, "controller">,
  group: ShardGroup,
  changes: Partial<ShardGroup>
) =>
  Effect.flatMap(stamp, (stamped) =>
    controller.submit({ _tag: "ChangeGroups", ...stamped, groups: [changed(group, changes)], locations: [] })
  )

const attempt = <A>(task: () => Promise<A>): Effect.Effect<A, unknown> =>
  Effect.tryPromise({ try: task, catch: (cause) => cause })

const isJournalNode = ({ metadata, nodeId }: PrimaryEpochHost): boolean =>
  metadata.image().nodesById.get(String(nodeId))?.roles.includes("broker") === false

export class PrimaryEpoch {
  readonly activation: Activation | RemoteActivation
  private readonly search: OwnerSearch
  private readonly beganMs = performance.now()
  /** Absent while the group is written directly. */
  private owner: Owner | undefined
  private tierLead: TierLead<ShardEngineService> | undefined
  private serving: Fiber.Fiber<never, unknown> | undefined
  private proposed: { readonly revision: number; readonly replicas: ReadonlyArray<number> } | undefined

  constructor(
    private readonly first: ShardGroup,
    private readonly replica: Replica,
    private readonly host: PrimaryEpochHost,
    private readonly wakeup: Wakeup,
    private readonly hasFailed: () => boolean,
    private readonly tier?: GroupTier<ShardEngineService> | undefined
  ) {
    const { epoch, groupId, owner } = first
    const connect = host.connect(remoteShardsChannel)
    this.search = new OwnerSearch(connect, wakeup.wake)
    // A group that is written directly has one replica, so it cannot have gone on without this node.
    const readBarrier = () => this.owner?.readBarrier() ?? Promise.resolve(true)
    this.activation =
      owner === host.nodeId && !isJournalNode(host)
        ? new Activation(groupId, epoch, host, readBarrier)
        : new RemoteActivation(
            { groupId, epoch, run: replica.options.run, changed: wakeup.wake, readBarrier },
            (acceptor) => connect(owner, acceptor),
            host
          )
  }

  /** Its controllers are reading their state. */
  get isLoading(): boolean {
    const { activation, serving } = this
    return serving !== undefined && activation instanceof Activation && !activation.isServing && !activation.isLeaving
  }

  get progress(): GroupProgress {
    const { group = this.first, owner, replica } = this
    if (owner === undefined) return { groupId: group.groupId, followers: [] }
    const others = [...new Set([...group.replicas, ...group.target])].filter((nodeId) => nodeId !== group.primary)
    return {
      groupId: group.groupId,
      // The metrics read the progress often, and do not need this sum over all shards.
      get sizeBytes() {
        if (replica.shards.openings.hasUnopened) return undefined
        let bytes = 0
        for (const { shard } of replica.shards.held.values()) bytes += shard?.sizeBytes() ?? 0
        return bytes
      },
      problem: owner.problem,
      followers: others.map((nodeId) => {
        const { copiedBytes, lagBytes } = owner.progressOf(nodeId)
        return { nodeId, copiedBytes, lagBytes }
      })
    }
  }

  /** A group with fewer than three replicas waits for each of them, so its pace says nothing about its primary. */
  get commitPace(): Owner["commitPace"] {
    return (this.group?.replicas.length ?? 0) < 3 ? undefined : this.owner?.commitPace
  }

  /** Whether the other replicas could go on without this one. */
  get hasSuccessor(): boolean {
    const { group, owner } = this
    if (group === undefined || owner === undefined) return false
    return ownerStep(group, (nodeId) => this.progressOf(owner, nodeId), true) !== undefined
  }

  /** Commits an empty entry. Returns false if this group has no pace to measure. */
  sampleCommit(): boolean {
    const { activation, group, owner } = this
    if (owner?.isOpen !== true || !activation.isServing || (group?.replicas.length ?? 0) < 3) return false
    void owner.barrier()
    return true
  }

  isFollowedBy(nodeId: number): boolean {
    return this.owner?.progressOf(nodeId).isInSync === true
  }

  /** See `ShardGroupsService.pauseCommits`. Returns undefined if there is no open journal with a replica on one of these nodes. */
  pauseCommits(nodeIds: ReadonlyArray<number>): Effect.Effect<PausedGroup | undefined, never, Scope> {
    return Effect.gen({ self: this }, function* () {
      const { group, owner } = this
      const wanted = group?.replicas.filter((nodeId) => nodeIds.includes(nodeId)) ?? []
      if (group === undefined || owner?.isOpen !== true || wanted.length === 0) return undefined
      const { hasCommitted } = yield* Effect.acquireRelease(
        Effect.sync(() => owner.pauseCommits()),
        ({ resume }) => Effect.sync(resume)
      )
      const isCatchingUp = (nodeId: number) => !hasCommitted(nodeId) && owner.progressOf(nodeId).isInSync
      const untilMs = performance.now() + catchUpMsMax
      while (wanted.some(isCatchingUp) && performance.now() < untilMs) yield* Effect.sleep(2)
      return { groupId: group.groupId, epoch: group.epoch, caughtUp: wanted.filter(hasCommitted) }
    })
  }

  /** Called within each change of the metadata. */
  follow(): void {
    const { group, owner, proposed } = this
    if (group === undefined) {
      this.activation.end()
      owner?.close()
    } else
      owner?.configure(
        proposed?.revision === group.revision ? [group.replicas, proposed.replicas] : [group.replicas],
        group.target
      )
  }

  readonly run: Effect.Effect<void, unknown> = Effect.gen({ self: this }, function* () {
    const { first, replica } = this
    if (first.replicas.length === 1) yield* attempt(() => replica.dissolve())
    if (!isDirect(first) && !(yield* this.recover())) return
    yield* attempt(() => replica.ownVolatile(first.epoch))
    while (yield* this.step()) yield* this.wakeup.sleep(this.isSettled ? msUntilTick(settledLookMs) : lookMs)
    // A group that ends its journal is activated again in the same epoch.
    yield* this.deactivate(this.host.isStopping() ? undefined : first.epoch)
  }).pipe(Effect.ensuring(Effect.suspend(() => this.close())))

  /** undefined once the epoch is over. */
  private get group(): ShardGroup | undefined {
    const group = groupOf(this.host.metadata.image(), this.first.groupId)
    return group?.epoch === this.first.epoch ? group : undefined
  }

  /** The group is served where it should be, by healthy replicas, and the metadata say so. */
  private get isSettled(): boolean {
    const { activation, group, host, owner, replica } = this
    if (group === undefined || !activation.isServing || activation.isOver || host.metadata.isStale()) return false
    const { broker, inSync, isNew, isOpen, primary, replicas, target } = group
    const isPlaced = primary === target[0] && group.owner === (broker || primary) && isSameSet(replicas, target)
    if (!isPlaced || !isOpen || isNew || !isSameSet(inSync, replicas)) return false
    if (owner === undefined) return true
    const isWritable = owner.failure === undefined && replica.options.logEngine.fenced() === undefined
    return isWritable && replicas.every((nodeId) => owner.progressOf(nodeId).isInSync && isAlive(host.metadata.image(), nodeId))
  }

  /** Returns whether the group is open. */
  private recover(): Effect.Effect<boolean, unknown> {
    const { first, host, replica, wakeup } = this
    return Effect.gen({ self: this }, function* () {
      if (first.replicas.length === 1) yield* attempt(() => replica.found(first.epoch))
      const changed = () => {
        if (this.owner?.failure?.reason === "not-owner") this.activation.end()
        wakeup.wake()
      }
      const owner = (this.owner = new Owner({
        ...first,
        nodeId: host.nodeId,
        connect: host.connect(journalChannel),
        replica,
        changed
      }))
      this.follow()
      const untilMs = performance.now() + recoveryMsMax
      while (!owner.isOpen) {
        const { group } = this
        if (group === undefined || host.isStopping()) return false
        const { failure, recovery } = owner
        const isStuck = performance.now() > untilMs && (recovery.is === "waiting" || replica.fault !== undefined)
        const next =
          recovery.is === "behind" ? recovery.nodeId : isStuck || failure !== undefined ? this.successor(group) : undefined
        if (next !== undefined) yield* Effect.ignore(changeGroup(host, group, this.passedTo(group, next)))
        if (failure !== undefined) return failure.reason === "not-owner" ? false : yield* Effect.fail(failure)
        yield* wakeup.sleep(lookMs)
      }
      return true
    })
  }

  /** The next live replica in turn, which may be this one; undefined if none could do better. */
  private successor(group: ShardGroup): number | undefined {
    const image = this.host.metadata.image()
    if (isOffline(image, group) || this.host.metadata.isStale()) return undefined
    const alive = group.replicas.filter((nodeId) => isAlive(image, nodeId))
    return alive[(alive.indexOf(group.primary) + 1) % alive.length]
  }

  private passOn(group: ShardGroup): Effect.Effect<void> {
    const next = this.successor(group)
    return next === undefined ? Effect.void : Effect.ignore(changeGroup(this.host, group, this.passedTo(group, next)))
  }

  private passedTo(group: ShardGroup, primary: number): Partial<ShardGroup> {
    const { host } = this
    return new Layout(host.metadata.image()).passedTo(group, primary, host.isStopping() ? host.nodeId : undefined)
  }

  /** Returns whether the epoch goes on. */
  private step(): Effect.Effect<boolean, unknown> {
    return Effect.gen({ self: this }, function* () {
      const { activation, group, host, owner, serving } = this
      if (group === undefined || (activation.isOver && owner?.failure !== undefined)) return false
      if (serving !== undefined && serving.pollUnsafe() !== undefined) {
        // A controller has failed, perhaps for a reason that another replica does not have.
        if (group.replicas.length > 1) yield* this.passOn(group)
        return yield* Fiber.join(serving)
      }
      if (isDirect(group) !== (owner === undefined)) return false
      if (serving === undefined && !group.isNew) yield* this.activate()
      const isStopping = host.isStopping()
      // Clients go on reading until a new epoch can begin.
      if (owner?.failure !== undefined) yield* this.passOn(group)
      else if (!host.metadata.isStale()) {
        if (!isStopping && (yield* this.changeOwner(group))) return false
        const step = owner && this.nextStep(owner, group)
        if (owner && step?.is === "handOver") return yield* Effect.as(this.handOver(owner, group, step), false)
        if (owner && step?.is === "changeReplicas") yield* this.propose(owner, group, step.replicas, {})
        else yield* this.report(group, step?.is === "report" ? step.inSync : this.knownInSync(group))
      }
      return !isStopping
    })
  }

  private activate(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { activation, first, owner, replica } = this
      const { engines, volatileEngines } = replica.options
      const run = activation.run([...this.leadingTier(owner?.engines ?? engines), ...volatileEngines])
      // A fiber that is interrupted before its first step runs no finalizer, and the activation would never end.
      this.serving = yield* Effect.forkChild(run, { startImmediately: true })
      this.serving.addObserver(this.wakeup.wake)
      const line =
        activation instanceof Activation
          ? "this node owns a shard group"
          : `this node stores a shard group for node ${first.owner}`
      yield* Effect.annotateLogs(Effect.logInfo(line), { epoch: first.epoch })
    })
  }

  /** Starts the primary's work in the shared tier. Trims and removals must then pass through the engine that it returns. */
  private leadingTier(engines: ReadonlyArray<ShardEngineService>): ReadonlyArray<ShardEngineService> {
    const { owner, replica, tier } = this
    return engines.map((engine) => {
      if (tier === undefined || engine.name !== replica.options.logEngine.name) return engine
      this.tierLead = tier.lead({ engine, mayBegin: () => owner?.othersShareTier ?? true })
      return this.tierLead.engine
    })
  }

  private progressOf(owner: Owner, nodeId: number): ReplicaProgress & { readonly isOnProbation: boolean } {
    const { host } = this
    const image = host.metadata.image()
    const { canOwn, isInSync, ...progress } = owner.progressOf(nodeId)
    const mayHandOver = host.isStopping() || !this.hasFailed()
    return {
      ...progress,
      isInSync: isInSync && isAlive(image, nodeId),
      canOwn: canOwn && mayHandOver,
      isOnProbation: isOnProbation(image, nodeId)
    }
  }

  private nextStep(owner: Owner, group: ShardGroup): OwnerStep | undefined {
    const { host, replica } = this
    const image = host.metadata.image()
    const isStopping = host.isStopping()
    const progressOf = (nodeId: number) => this.progressOf(owner, nodeId)
    const { logEngine } = replica.options
    // A full disk may still take small writes, while it refuses the entry that the replica needs next.
    const isDiskUnusable =
      logEngine.fenced() !== undefined || (replica.fault !== undefined && logEngine.space?.isExhausted() === true)
    const mustLeave = isStopping || isDiskUnusable
    // A primary on probation goes on as usual while no better replica can take over.
    const leaving = isOnProbation(image, host.nodeId) ? ownerStep(group, progressOf, true) : undefined
    if (leaving?.is === "handOver" && !isOnProbation(image, leaving.to)) return leaving
    return ownerStep(group, progressOf, mustLeave, this.isOverdue(group))
  }

  /** A group that is written directly has nobody to keep up with, whatever an epoch with a journal has reported. */
  private knownInSync({ inSync, primary }: ShardGroup): ReadonlyArray<number> {
    return this.owner === undefined && !inSync.includes(primary) ? [primary] : inSync
  }

  private isOverdue({ isNew }: ShardGroup): boolean {
    return isNew && performance.now() - this.beganMs > newMsMax
  }

  private report(group: ShardGroup, inSync: ReadonlyArray<number>): Effect.Effect<void> {
    const { activation, host } = this
    const wanted = this.isOverdue(group) ? Math.floor(group.copies / 2) + 1 : group.copies
    const isNew = group.isNew && group.replicas.length < Math.min(wanted, new Layout(host.metadata.image()).expectedReplicas)
    const isOpen = group.isOpen || (!isNew && (activation instanceof Activation || activation.isServing))
    const isSame = isNew === group.isNew && isOpen === group.isOpen && inSync === group.inSync
    return isSame ? Effect.void : Effect.ignore(changeGroup(host, group, { isNew, isOpen, inSync }))
  }

  /** Returns whether the group has gone to another owner, or to the same in a new epoch. */
  private changeOwner(group: ShardGroup): Effect.Effect<boolean, Error> {
    return Effect.gen({ self: this }, function* () {
      const { activation, host, search } = this
      const image = host.metadata.image()
      const sinceMs = activation instanceof Activation ? undefined : activation.abandonedAtMs
      const next =
        sinceMs === undefined ? search.preferred(image, group) : search.replacement(image, group, performance.now() - sinceMs)
      if (next === undefined || (next === "cut-off" && group.replicas.length === 1)) return false
      if (next === "cut-off") return yield* Effect.andThen(this.passOn(group), Effect.fail(new Error("no broker can be reached")))
      yield* Effect.logInfo(`a shard group goes to broker ${next}`)
      if (sinceMs === undefined) yield* this.openForDeparture(group)
      yield* this.deactivate(group.epoch + 1)
      const now = this.group
      if (now !== undefined) yield* Effect.ignore(changeGroup(host, now, nextEpoch(now, now.primary, next)))
      return true
    })
  }

  private handOver(
    owner: Owner,
    group: ShardGroup,
    { replicas, to }: Extract<OwnerStep, { is: "handOver" }>
  ): Effect.Effect<void, unknown> {
    return Effect.gen({ self: this }, function* () {
      yield* Effect.logInfo(`a shard group moves to node ${to}`)
      if (this.replica.options.logEngine.fenced() !== undefined)
        return yield* Effect.asVoid(changeGroup(this.host, group, this.passedTo(group, to)))
      const move = Effect.gen({ self: this }, function* () {
        const opened = yield* this.openForDeparture(group)
        yield* this.deactivate(group.epoch + 1)
        yield* attempt(() => owner.sendVolatile(to))
        // A node on probation may need longer than a barrier waits. If the replicas stay the same, the group can move as in a failover.
        if (isOnProbation(this.host.metadata.image(), this.host.nodeId) && isSameSet(replicas, opened.replicas))
          yield* Effect.ignore(changeGroup(this.host, opened, this.passedTo(opened, to)))
        else yield* this.propose(owner, opened, replicas, this.passedTo(opened, to))
      })
      const lists = yield* Effect.forEach(this.replica.options.volatileEngines, ({ list }) => list)
      if (lists.every(({ length }) => length === 0)) return yield* move
      // Volatile shards exist only here, so the time limit of a stop must not end their transfer. Each of its steps fails if it stalls.
      // A child fiber would be interrupted together with this one.
      yield* Effect.uninterruptible(Effect.flatMap(Effect.forkDetach(move, { startImmediately: true }), Fiber.join))
    })
  }

  /** A group may move on before its first report. Its departure waits for messages to its queues, and those are sent only to an open group. */
  private openForDeparture(group: ShardGroup): Effect.Effect<ShardGroup> {
    if (group.isOpen || group.isNew) return Effect.succeed(group)
    return Effect.match(changeGroup(this.host, group, { isOpen: true }), {
      onSuccess: () => changed(group, { isOpen: true }),
      onFailure: () => group
    })
  }

  private propose(
    owner: Owner,
    group: ShardGroup,
    replicas: ReadonlyArray<number>,
    changes: Partial<ShardGroup>
  ): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const before = this.proposed
      // An earlier proposal on this revision may still be applied. A new revision ends it.
      if (before?.revision === group.revision) return yield* Effect.ignore(changeGroup(this.host, group, {}))
      this.proposed = { revision: group.revision, replicas }
      this.follow()
      const isCommitted = yield* this.barrier(owner)
      if (isCommitted) {
        // A successor that lacks the last entry would pass the group on.
        const lacks = () => changes.primary !== undefined && !owner.progressOf(changes.primary).hasAll
        for (let tries = 0; tries < 200 && lacks(); tries++) yield* Effect.sleep(5)
        const inSync = replicas.filter((nodeId) => owner.progressOf(nodeId).isInSync)
        yield* Effect.ignore(changeGroup(this.host, group, { replicas, inSync, ...changes }))
      } else this.proposed = undefined
      this.follow()
    })
  }

  private barrier(owner: Owner): Effect.Effect<boolean> {
    return Effect.orElseSucceed(
      Effect.timeout(
        Effect.promise(() => owner.barrier()),
        barrierMsMax
      ),
      () => false
    )
  }

  /** The controllers store what they know, if a quorum takes it. `nextEpoch` is as in `Departure`. */
  private deactivate(nextEpoch: number | undefined): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { activation, group, owner, serving } = this
      const canStore = () => {
        const reached = group?.replicas.filter((nodeId) => owner?.progressOf(nodeId).isInSync !== false) ?? []
        return reached.length * 2 > (group?.replicas.length ?? 0) && owner?.failure === undefined
      }
      if (serving !== undefined && activation instanceof Activation && canStore())
        yield* activation.depart(nextEpoch, nextEpoch === undefined ? stopWaitMsMax : moveWaitMsMax)
      if (!canStore()) activation.end()
      const isGraceful = !activation.isOver
      // Whatever waits for a write is to fail, or the controllers would not close.
      if (!isGraceful) owner?.close()
      if (serving !== undefined) yield* Fiber.interrupt(serving)
      if (isGraceful && owner !== undefined) yield* this.barrier(owner)
    })
  }

  /** The next epoch finds the shards at rest. */
  private close(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      this.activation.end()
      this.owner?.close()
      if (this.serving !== undefined) yield* Fiber.interrupt(this.serving)
      while (this.activation.gate.isWriting && !this.host.isStopping()) yield* Effect.sleep(2)
      if (this.tierLead !== undefined) yield* Effect.promise(this.tierLead.close)
    })
  }
}
