/**
 * The `Ownership` of one activation of a shard group.
 *
 * There are two proofs, and either is sufficient. A successor must have a majority of the replicas refuse this epoch, so their confirmation shows
 * that there is none. A successor also needs a new epoch in the metadata, so a linearizable read of the metadata shows the same. The replicas
 * are asked first, which keeps the load off the metadata leader and works while there is no leader.
 */
import { catchUp, isCutOff } from "@effectmq/metadata/views/catchUp"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { Doubt, doubtMs, observeMs } from "./core/Doubt.js"
import type { Confirmed, Ownership, OwnershipWaiter } from "./Ownership.js"
import { stepDownMsMax } from "./WaitingReads.js"

/** The parts that all groups of a node share. */
export interface OwnershipHost {
  readonly doubt: Doubt
  /** Updates `doubt`. */
  observe(): void
  isLongCutOff?(): boolean
  /** Resolves with true once the node has applied every change of the metadata that was acknowledged before the call. */
  catchUp(): Promise<boolean>
}

export interface OwnedGroup {
  readonly groupId: number
  /** This must become true within the change of the metadata that ends the epoch. */
  isLost(): boolean
  /** Resolves with true if a majority of the replicas still follows this epoch. */
  askReplicas(): Promise<boolean>
  /** Such a group has no successor, but goes offline when its node is fenced. Only the metadata can tell that. */
  hasOneReplica?(): boolean
}

/** How long a proof allows deliveries, and how long a waiter rests after a failed proof. */
const leaseMs = 250

export const makeOwnershipHost = (metadata: MetadataService): Effect.Effect<OwnershipHost, never, Scope> =>
  Effect.gen(function* () {
    const run = Effect.runPromiseWith(yield* Effect.context<never>())
    const doubt = new Doubt(performance.now())
    const observe = () => doubt.observe(performance.now(), metadata.isStale(), metadata.mayBeFenced())
    let cutOffTicks = 0
    const ticker = new Ticker(observeMs, () => {
      cutOffTicks = isCutOff(metadata) ? cutOffTicks + 1 : 0
      observe()
    })
    const isLongCutOff = () => cutOffTicks * observeMs >= stepDownMsMax
    yield* Effect.addFinalizer(() => Effect.sync(() => ticker.stop()))
    return { doubt, observe, isLongCutOff, catchUp: () => run(Effect.isSuccess(catchUp(metadata))).catch(() => false) }
  })

/** Runs one proof at a time. A caller never joins a proof that has begun, because its answers may be older than the call. */
class SharedProof {
  private waiting: Array<Confirmed> = []
  private isRunning = false

  constructor(private readonly prove: () => Promise<StorageError | undefined>) {}

  request(done: Confirmed): void {
    this.waiting.push(done)
    if (this.isRunning) return
    this.isRunning = true
    queueMicrotask(this.run)
  }

  private readonly run = (): void => {
    const callers = this.waiting
    this.waiting = []
    this.isRunning = callers.length > 0
    if (!this.isRunning) return
    void this.prove().then((error) => {
      queueMicrotask(this.run)
      for (const done of callers) done(error)
    })
  }
}

export class GroupOwnership implements Ownership {
  private readonly proof = new SharedProof(async () =>
    this.outcomeOf((await this.group.askReplicas()) || (await this.host.catchUp()))
  )
  private readonly metadataProof = new SharedProof(async () => this.outcomeOf(await this.host.catchUp()))
  private readonly waiters = new Set<OwnershipWaiter>()
  private leaseEndMs = Number.NEGATIVE_INFINITY
  private isRenewing = false
  /** The value of `Doubt.count` before the last successful read of the metadata. */
  private caughtUpAtCount: number
  /** Until then, that read also stands in for heartbeats that go unanswered. */
  private caughtUpUntilMs = Number.NEGATIVE_INFINITY
  private isCatchingUp = false

  constructor(
    private readonly group: OwnedGroup,
    private readonly host: OwnershipHost
  ) {
    this.caughtUpAtCount = host.doubt.count
  }

  confirm(done: Confirmed): void {
    this.proof.request(done)
  }

  confirmByMetadata(done: Confirmed): void {
    this.metadataProof.request(done)
  }

  isInDoubt(): boolean {
    return this.host.doubt.isActive(performance.now())
  }

  isLongCutOff(): boolean {
    return this.host.isLongCutOff?.() === true
  }

  allows(waiter: OwnershipWaiter): boolean {
    const nowMs = performance.now()
    if (nowMs < this.leaseEndMs || !this.host.doubt.isActive(nowMs)) return true
    this.waiters.add(waiter)
    if (!this.isRenewing) this.renewLease()
    return false
  }

  hasCaughtUp(waiter: OwnershipWaiter): boolean {
    this.host.observe()
    const { count, isCutOff } = this.host.doubt
    if (count === this.caughtUpAtCount) {
      const nowMs = performance.now()
      if (!this.host.doubt.isUnheard(nowMs) || nowMs < this.caughtUpUntilMs) return true
      if (this.group.hasOneReplica?.() !== true) return this.allows(waiter)
    }
    if (isCutOff || this.isCatchingUp) return false
    this.isCatchingUp = true
    this.confirmByMetadata((error) => {
      this.isCatchingUp = false
      if (error !== undefined) return
      this.caughtUpAtCount = count
      this.caughtUpUntilMs = performance.now() + leaseMs
      waiter.wake()
    })
    return false
  }

  private outcomeOf(isProven: boolean): StorageError | undefined {
    const { groupId } = this.group
    if (this.group.isLost())
      return definiteError({ reason: "not-owner", message: `this node no longer owns shard group ${groupId}` })
    if (isProven) return undefined
    return definiteError({ reason: "not-owner", message: `no majority confirms that this node owns shard group ${groupId}` })
  }

  private renewLease(isRepeat = false): void {
    const beganAtMs = performance.now()
    this.isRenewing = true
    this.confirm((error) => {
      if (this.group.isLost()) return
      if (error !== undefined) return void setTimeout(this.wakeWaiters, leaseMs)
      // A pause or a partition may have held the answer back during a failover. One repetition is enough, so that a slow group still delivers.
      if (!isRepeat && performance.now() - beganAtMs > doubtMs) return this.renewLease(true)
      this.leaseEndMs = performance.now() + leaseMs
      this.wakeWaiters()
    })
  }

  private readonly wakeWaiters = (): void => {
    const waiters = [...this.waiters]
    this.waiters.clear()
    this.isRenewing = false
    for (const waiter of waiters) waiter.wake()
  }
}
