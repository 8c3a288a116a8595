/**
 * One epoch in which this node owns a group: recovers it, activates it, brings its replicas to their target, and hands it over.
 *
 * Invariant: `replicas` changes in the metadata only after a new entry was committed by the old and the new set together. Both sets go on
 * counting until the metadata show a later revision, since a command that timed out may still be applied.
 */
import { Owner } from "@effectmq/journal/Owner"
import type { Replica } from "@effectmq/journal/Replica"
import { stamp } from "@effectmq/metadata/Controller"
import { changed, groupOf, isAlive, isOffline, nextEpoch } from "@effectmq/metadata/core/Groups"
import type { NodeLinkAcceptor } from "@effectmq/network/NodeTransport"
import type { GroupProgress } from "@effectmq/schemas/admin/ShardGroups"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { isDirect, type OwnerStep, ownerStep } from "../core/ownerStep.js"
import { Activation, type ActivationHost } from "./Activation.js"
import type { Wakeup } from "./Wakeup.js"

export interface TenureHost extends ActivationHost {
  readonly connect: (nodeId: number, acceptor: NodeLinkAcceptor) => Promise<unknown>
  isStopping(): boolean
}

const lookMs = 100
/** Then another replica tries: this node may be the one that cannot reach the others. */
const recoveryMsMax = 4_000
const barrierMsMax = 2_000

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

export class Tenure {
  readonly activation: Activation
  /** Absent while the group is written directly. */
  private owner: Owner | undefined
  private serving: Fiber.RuntimeFiber<never, unknown> | undefined
  private proposed: { readonly revision: number; readonly replicas: ReadonlyArray<number> } | undefined

  constructor(
    private readonly first: ShardGroup,
    private readonly replica: Replica,
    private readonly host: TenureHost,
    private readonly wakeup: Wakeup,
    private readonly hasFailed: () => boolean
  ) {
    this.activation = new Activation(first.groupId, first.epoch, host)
  }

  /** Its controllers are reading their state. */
  get isLoading(): boolean {
    return this.serving !== undefined && !this.activation.isServing && !this.activation.isLeaving
  }

  get progress(): GroupProgress {
    const { group = this.first, owner, replica } = this
    if (owner === undefined) return { groupId: group.groupId, followers: [] }
    const others = [...new Set([...group.replicas, ...group.target])].filter((nodeId) => nodeId !== group.owner)
    return {
      groupId: group.groupId,
      sizeBytes: [...replica.shards.held.values()].reduce((sum, { shard }) => sum + shard.sizeBytes(), 0),
      problem: owner.problem,
      followers: others.map((nodeId) => {
        const { copiedBytes, lagBytes } = owner.progressOf(nodeId)
        return { nodeId, copiedBytes, lagBytes }
      })
    }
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

  readonly run: Effect.Effect<void, unknown> = Effect.gen(this, function* () {
    const { first, replica } = this
    if (first.replicas.length === 1) yield* attempt(() => replica.dissolve())
    if (!isDirect(first) && !(yield* this.recover())) return
    if (replica.volatileEpoch < first.epoch) yield* attempt(() => replica.volatile.clear())
    replica.volatileEpoch = first.epoch + 1
    const { engines, volatileEngines } = replica.options
    this.serving = yield* Effect.fork(this.activation.run([...(this.owner?.engines ?? engines), ...volatileEngines]))
    yield* Effect.logInfo("this node owns a shard group").pipe(Effect.annotateLogs({ epoch: first.epoch }))
    while (yield* this.step(this.serving)) yield* this.wakeup.sleep(lookMs)
    yield* this.deactivate()
  }).pipe(Effect.ensuring(Effect.suspend(() => this.close())))

  /** undefined once the epoch is over. */
  private get group(): ShardGroup | undefined {
    const group = groupOf(this.host.metadata.image(), this.first.groupId)
    return group?.epoch === this.first.epoch ? group : undefined
  }

  /** Returns whether the group is open. */
  private recover(): Effect.Effect<boolean, unknown> {
    const { first, host, replica, wakeup } = this
    return Effect.gen(this, function* () {
      if (first.replicas.length === 1) yield* attempt(() => replica.found(first.epoch))
      const changed = () => {
        if (this.owner?.failure?.reason === "not-owner") this.activation.end()
        wakeup.wake()
      }
      const owner = (this.owner = new Owner({ ...first, nodeId: host.nodeId, connect: host.connect, replica, changed }))
      this.follow()
      const untilMs = performance.now() + recoveryMsMax
      while (!owner.isOpen) {
        const { group } = this
        if (group === undefined || host.isStopping()) return false
        const { failure, recovery } = owner
        const isStuck = performance.now() > untilMs && (recovery.is === "waiting" || replica.fault !== undefined)
        const next =
          recovery.is === "behind" ? recovery.nodeId : isStuck || failure !== undefined ? this.successor(group) : undefined
        if (next !== undefined) yield* Effect.ignore(changeGroup(host, group, nextEpoch(group, next)))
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
    return alive[(alive.indexOf(group.owner) + 1) % alive.length]
  }

  private passOn(group: ShardGroup): Effect.Effect<void> {
    const next = this.successor(group)
    return next === undefined ? Effect.void : Effect.ignore(changeGroup(this.host, group, nextEpoch(group, next)))
  }

  /** Returns whether the tenure goes on. */
  private step(serving: Fiber.RuntimeFiber<never, unknown>): Effect.Effect<boolean, unknown> {
    return Effect.gen(this, function* () {
      const { activation, group, host, owner, replica } = this
      if (group === undefined || (activation.isOver && owner?.failure !== undefined)) return false
      if (serving.unsafePoll() !== null) {
        // A controller has failed, perhaps for a reason that another replica does not have.
        if (group.replicas.length > 1) yield* this.passOn(group)
        return yield* Fiber.join(serving)
      }
      if (isDirect(group) !== (owner === undefined)) return false
      const isStopping = host.isStopping()
      if (owner === undefined) {
        if (!group.isOpen) yield* Effect.ignore(changeGroup(host, group, { isOpen: true }))
      } else if (owner.failure !== undefined) {
        // Clients go on reading until a new epoch can begin.
        yield* this.passOn(group)
      } else if (!host.metadata.isStale()) {
        const progressOf = (nodeId: number) => {
          const { canOwn, isInSync, ...rest } = owner.progressOf(nodeId)
          return {
            ...rest,
            isInSync: isInSync && isAlive(host.metadata.image(), nodeId),
            canOwn: canOwn && (isStopping || !this.hasFailed())
          }
        }
        const step = ownerStep(group, progressOf, isStopping || replica.options.logEngine.fenced() !== undefined)
        if (step?.is === "handOver") return yield* Effect.as(this.handOver(owner, group, step), false)
        if (step?.is === "changeReplicas") yield* this.propose(owner, group, step.replicas, {})
        if (step?.is === "report") yield* Effect.ignore(changeGroup(host, group, { isOpen: true, inSync: step.inSync }))
      }
      return !isStopping
    })
  }

  private handOver(
    owner: Owner,
    group: ShardGroup,
    { replicas, to }: Extract<OwnerStep, { is: "handOver" }>
  ): Effect.Effect<void, unknown> {
    return Effect.gen(this, function* () {
      yield* Effect.logInfo(`a shard group moves to node ${to}`)
      if (this.replica.options.logEngine.fenced() !== undefined)
        return yield* Effect.asVoid(changeGroup(this.host, group, nextEpoch(group, to)))
      yield* this.deactivate()
      yield* attempt(() => owner.sendVolatile(to))
      yield* this.propose(owner, group, replicas, nextEpoch(group, to))
    })
  }

  private propose(
    owner: Owner,
    group: ShardGroup,
    replicas: ReadonlyArray<number>,
    changes: Partial<ShardGroup>
  ): Effect.Effect<void> {
    return Effect.gen(this, function* () {
      const before = this.proposed
      // An earlier proposal on this revision may still be applied. A new revision ends it.
      if (before?.revision === group.revision) return yield* Effect.ignore(changeGroup(this.host, group, {}))
      this.proposed = { revision: group.revision, replicas }
      this.follow()
      const isCommitted = yield* this.barrier(owner)
      if (isCommitted) {
        // A successor that lacks the last entry would pass the group on.
        const lacks = () => changes.owner !== undefined && !owner.progressOf(changes.owner).hasAll
        for (let tries = 0; tries < 200 && lacks(); tries++) yield* Effect.sleep(5)
        const inSync = replicas.filter((nodeId) => owner.progressOf(nodeId).isInSync)
        yield* Effect.ignore(changeGroup(this.host, group, { isOpen: true, replicas, inSync, ...changes }))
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

  /** The controllers store what they know, if a quorum takes it. */
  private deactivate(): Effect.Effect<void> {
    return Effect.gen(this, function* () {
      const { activation, group, owner, serving } = this
      const reached = group?.replicas.filter((nodeId) => owner?.progressOf(nodeId).isInSync !== false) ?? []
      if (reached.length * 2 <= (group?.replicas.length ?? 0) || owner?.failure !== undefined) activation.end()
      const isGraceful = !activation.isOver
      // Whatever waits for a write is to fail, or the controllers would not close.
      if (!isGraceful) owner?.close()
      if (serving !== undefined) yield* Fiber.interrupt(serving)
      if (isGraceful && owner !== undefined) yield* this.barrier(owner)
    })
  }

  /** The next tenure finds the shards at rest. */
  private close(): Effect.Effect<void> {
    return Effect.gen(this, function* () {
      this.activation.end()
      this.owner?.close()
      if (this.serving !== undefined) yield* Fiber.interrupt(this.serving)
      while (this.activation.gate.isWriting && !this.host.isStopping()) yield* Effect.sleep(2)
    })
  }
}
